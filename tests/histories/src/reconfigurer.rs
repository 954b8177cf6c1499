//! Adds and removes members and voters while the nemesis injects faults.
//!
//! A reconfig is sent before a fault and its reply read after it, so that faults hit every phase of
//! a reconfig.

use crate::ensemble::{Ensemble, server_line};
use harness::random::{self, Rng, RngExt as _};
use harness::wire::{Decoder, Encoder, code, op};
use harness::{Client, Connect, Outcome, PATIENCE, wait_for};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

/// How long a member may take to respond.
const RESPONSE_LIMIT: Duration = Duration::from_secs(2);
/// No reconfig leaves fewer voters.
const VOTERS_MIN: usize = 2;

/// The members of a real or a simulated ensemble. The one at index 0 has the id 1.
pub trait Members {
    /// Where clients connect to each member.
    fn client_addresses(&self) -> Vec<SocketAddr>;
    /// The indexes of the members that run and are not paused.
    fn running(&self) -> Vec<usize>;
    /// The first running member that leads, if there is one.
    fn current_leader(&self) -> Option<usize>;
}

impl Members for Ensemble {
    fn client_addresses(&self) -> Vec<SocketAddr> {
        Ensemble::client_addresses(self)
    }

    fn running(&self) -> Vec<usize> {
        Ensemble::running(self)
    }

    fn current_leader(&self) -> Option<usize> {
        Ensemble::current_leader(self)
    }
}

/// A member's role in the configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConfiguredRole {
    Participant,
    Observer,
    /// The server runs, but the configuration does not contain it.
    Removed,
}

/// The roles of the members that the configuration contains, by id.
type Roles = BTreeMap<usize, ConfiguredRole>;

#[derive(Clone, Debug, Default)]
struct Reconfig {
    joining: Vec<(usize, ConfiguredRole)>,
    leaving: Vec<usize>,
}

impl Reconfig {
    fn body(&self) -> Vec<u8> {
        let joining = self.joining.iter().map(|(id, role)| match role {
            ConfiguredRole::Observer => server_line(*id, "observer"),
            _ => server_line(*id, "participant"),
        });
        let leaving = self.leaving.iter().map(ToString::to_string);
        let mut body = Encoder::default();
        for list in [joining.collect::<Vec<_>>(), leaving.collect::<Vec<_>>()] {
            if list.is_empty() {
                body.null();
            } else {
                body.string(&list.join(","));
            }
        }
        // No list of new members, and any version of the configuration.
        body.null().long(-1);
        body.0
    }
}

/// How many reconfigs had which outcome.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReconfigCounts {
    /// Done.
    pub succeeded: u32,
    /// Refused: the new voters are not in sync, or another reconfig is in progress.
    pub failed: u32,
    /// Without a reply.
    pub indeterminate: u32,
}

/// Sends random reconfigs.
#[derive(Debug)]
pub struct Reconfigurer {
    random: Rng,
    /// The connection on which a reconfig was sent whose reply has not been read.
    pending: Option<Client>,
    counts: ReconfigCounts,
}

impl Reconfigurer {
    /// A source of reconfigs that `seed` determines.
    pub fn new(seed: u64) -> Self {
        Reconfigurer {
            random: random::for_part(seed, 2),
            pending: None,
            counts: ReconfigCounts::default(),
        }
    }

    /// Sends a reconfig without waiting for the reply. Does nothing if no member serves.
    pub fn send(&mut self, ensemble: &impl Members) {
        if let Some((mut client, roles)) = self.read_roles(ensemble) {
            let reconfig = self.generate(ensemble, &roles);
            let sent = client.send(op::RECONFIG, &reconfig.body());
            self.pending = sent.is_ok().then_some(client);
        }
    }

    /// Reads the reply to the last reconfig.
    pub fn receive(&mut self) {
        if let Some(mut client) = self.pending.take() {
            match client.receive() {
                Ok(reply) if reply.error == code::OK => self.counts.succeeded += 1,
                Ok(_) => self.counts.failed += 1,
                Err(_) => self.counts.indeterminate += 1,
            }
        }
    }

    /// Makes all members voters again, and returns the outcomes of all reconfigs.
    ///
    /// One member joins at a time: the leader refuses voters that would leave the new configuration
    /// without a synced quorum, for example three observers at once in an ensemble of two voters.
    pub fn restore(mut self, ensemble: &impl Members) -> Outcome<ReconfigCounts> {
        wait_for("all members to be voters", PATIENCE, || {
            let (mut client, roles) = self.read_roles(ensemble)?;
            let mut members = 1..=ensemble.client_addresses().len();
            let Some(id) = members.find(|id| roles.get(id) != Some(&ConfiguredRole::Participant))
            else {
                return Some(());
            };
            let joining = vec![(id, ConfiguredRole::Participant)];
            let leaving = Vec::new();
            let body = Reconfig { joining, leaving }.body();
            self.pending = client.send(op::RECONFIG, &body).is_ok().then_some(client);
            self.receive();
            None
        })?;
        Ok(self.counts)
    }

    /// The configuration as a random running member has it, and a connection to that member.
    fn read_roles(&mut self, ensemble: &impl Members) -> Option<(Client, Roles)> {
        let mut running = ensemble.running();
        while !running.is_empty() {
            let member = running.swap_remove(self.random.usize(..running.len()));
            if let Ok(read) = read_roles(ensemble, member) {
                return Some(read);
            }
        }
        None
    }

    /// Generates a reconfig that leaves at least [`VOTERS_MIN`] voters.
    fn generate(&mut self, ensemble: &impl Members, roles: &Roles) -> Reconfig {
        let with_role = |wanted: ConfiguredRole| {
            (1..=ensemble.client_addresses().len())
                .filter(move |id| {
                    roles.get(id).copied().unwrap_or(ConfiguredRole::Removed) == wanted
                })
                .collect::<Vec<_>>()
        };
        let voters = with_role(ConfiguredRole::Participant);
        let others =
            [with_role(ConfiguredRole::Removed), with_role(ConfiguredRole::Observer)].concat();
        let mut reconfig = Reconfig::default();
        let grows = voters.len() <= VOTERS_MIN || self.random.chance(45);
        let shrinks = voters.len() > VOTERS_MIN && (!grows || self.random.chance(30));
        if (grows || !shrinks) && !others.is_empty() {
            let id = self.random.pick(&others);
            let role = if self.random.chance(75) {
                ConfiguredRole::Participant
            } else {
                ConfiguredRole::Observer
            };
            reconfig.joining.push((id, role));
        }
        if shrinks {
            let leader = ensemble.current_leader().map(|index| index + 1);
            let leader = leader.filter(|id| voters.contains(id) && self.random.chance(35));
            let id = leader.unwrap_or_else(|| self.random.pick(&voters));
            if self.random.chance(70) {
                reconfig.leaving.push(id);
            } else {
                reconfig.joining.push((id, ConfiguredRole::Observer));
            }
        }
        if reconfig.joining.is_empty() && reconfig.leaving.is_empty() {
            // All members are voters.
            let id = self.random.pick(&voters);
            reconfig.joining.push((id, ConfiguredRole::Observer));
        }
        reconfig
    }
}

fn read_roles(ensemble: &impl Members, member: usize) -> io::Result<(Client, Roles)> {
    let address = ensemble.client_addresses()[member];
    let mut client = Client::connect_timeout(address, &Connect::default(), RESPONSE_LIMIT)?;
    client.log_in_as_superuser()?;
    let mut path = Encoder::default();
    path.string("/zookeeper/config");
    let synced = client.ask(op::SYNC, &path.0)?;
    let config = client.ask(op::GET_DATA, &path.boolean(false).0)?;
    if synced.error != code::OK || config.error != code::OK {
        return Err(io::Error::other("can't read the configuration"));
    }
    let text = Decoder(&config.body).string()?;
    Ok((client, parse_roles(&text)))
}

/// Parses the lines `server.ID=HOST:PORT:PORT:ROLE;PORT` of a configuration.
fn parse_roles(text: &str) -> Roles {
    text.lines()
        .filter_map(|line| {
            let (id, server) = line.strip_prefix("server.")?.split_once('=')?;
            let role = if server.contains(":observer") {
                ConfiguredRole::Observer
            } else {
                ConfiguredRole::Participant
            };
            Some((id.parse().ok()?, role))
        })
        .collect()
}
