//! Ensembles whose members run in network namespaces.

use crate::environment::Environment;
use crate::network::{CLIENTS, Host, Network, Partition};
use harness::{Outcome, PATIENCE, Server, scratch, wait_for};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

/// tickTime. Small, so that timeouts take little of a test's time.
pub const TICK: Duration = Duration::from_millis(200);
/// syncLimit: a learner disconnects after this silence.
pub const SYNC_LIMIT: Duration = Duration::from_millis(200 * 5);
/// The timeout of the clients' sessions.
pub const SESSION_TIMEOUT: Duration = Duration::from_millis(3_000);
/// A delay for [`Ensemble::set_disk_delay`] that lasts until the next call.
pub const HUNG: Duration = Duration::from_hours(1);

/// The client port of every member; each member has its own address.
const CLIENT_PORT: u16 = 2181;
/// How long a four-letter word may take. Members that a fault has hit do not respond.
const RESPONSE_LIMIT: Duration = Duration::from_millis(500);

/// The members, their network and their directory.
#[derive(Debug)]
pub struct Ensemble {
    /// The members; the first one has the id 1.
    pub members: Vec<Server>,
    /// The network that joins them.
    pub network: Network,
    /// Members with a zeroed sector. If it is in a log that their start does not need, it remains.
    pub(crate) zeroed: BTreeSet<usize>,
    /// Members that SIGSTOP has stopped.
    paused: BTreeSet<usize>,
    dir: TempDir,
    keep: Option<PathBuf>,
}

impl Ensemble {
    /// Starts an ensemble and waits until all members serve. Each letter of `layout` is a member:
    /// `S` runs this project's server, `J` Java's.
    pub fn start(environment: &Environment, layout: &str) -> Outcome<Self> {
        Self::start_with_tick(environment, layout, TICK)
    }

    /// The same with another tickTime.
    pub fn start_with_tick(
        environment: &Environment,
        layout: &str,
        tick: Duration,
    ) -> Outcome<Self> {
        let network = Network::new(layout.len())?;
        let dir = scratch().map_err(|error| format!("can't create a directory: {error}"))?;
        let config = config(environment, layout, tick);
        let mut members = Vec::new();
        for (index, letter) in layout.chars().enumerate() {
            let id = index + 1;
            let home = dir.path().join(format!("member-{id}"));
            let program = environment.programs.by_letter(letter)?;
            let client = (network.address(index), CLIENT_PORT).into();
            let mut member = Server::new(id, program, home, client);
            member.wrapper = wrapper(&network, &member);
            member.variables = vec![
                ("LD_PRELOAD".into(), environment.slow_disk.clone().into()),
                ("SLOW_DISK".into(), disk_delay_file(&member).into()),
            ];
            if let Some(level) = &environment.log_level
                && !member.is_java()
            {
                member.options = vec!["--log-level".into(), level.clone()];
            }
            let data = member.dir.join("data");
            let config = config.replace("DIR", &member.dir.display().to_string());
            fs::create_dir_all(&data)
                .and_then(|()| fs::write(data.join("myid"), format!("{id}\n")))
                .and_then(|()| fs::write(member.dir.join("zoo.cfg.original"), config))
                .map_err(|error| format!("can't write the configuration of {member}: {error}"))?;
            members.push(member);
        }
        let mut ensemble = Ensemble {
            members,
            network,
            zeroed: BTreeSet::new(),
            paused: BTreeSet::new(),
            dir,
            keep: environment.keep.clone(),
        };
        ensemble.write_all_hosts()?;
        ensemble.start_all()?;
        ensemble.wait_until_all_serve()?;
        Ok(ensemble)
    }

    /// The directory of all members.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Where clients connect to each member.
    pub fn client_addresses(&self) -> Vec<SocketAddr> {
        self.members.iter().map(|member| member.client).collect()
    }

    /// Sets how long each fsync of a member takes.
    pub fn set_disk_delay(&self, member: usize, delay: Duration) -> Outcome {
        let file = disk_delay_file(&self.members[member]);
        // Atomically, because an empty file would end the fsyncs that wait.
        let temp = file.with_extension("tmp");
        fs::write(&temp, delay.as_millis().to_string())
            .and_then(|()| fs::rename(&temp, &file))
            .map_err(|error| format!("{}: {error}", file.display()))
    }

    /// Restarts all members with `delay` in each direction between them. Their connections then pass a
    /// proxy on the clients' host.
    pub fn restart_at_distance(&mut self, delay: Duration) -> Outcome {
        let relays = harness::Delay::default();
        relays.set(delay);
        for (listener, target) in self.network.intercept_members()? {
            relays.relay(listener, target);
        }
        self.restart_with(&format!(
            "quorum.allowedAddresses={}\n",
            self.network.address_of(CLIENTS)
        ))
    }

    /// Kills all members, adds `lines` to their zoo.cfg, and waits until they serve again.
    pub fn restart_with(&mut self, lines: &str) -> Outcome {
        for member in &mut self.members {
            member.kill();
            let path = member.dir.join("zoo.cfg.original");
            fs::read_to_string(&path)
                .and_then(|config| fs::write(&path, config + lines))
                .map_err(|error| format!("{}: {error}", path.display()))?;
        }
        self.start_all()?;
        self.wait_until_all_serve()
    }

    /// Changes a member's address, but no hosts file: a name server, too, returns stale addresses
    /// for a while.
    pub fn move_member(&mut self, member: usize, host: Host) -> Outcome {
        self.network.move_to(member, host)?;
        let address = self.network.address(member);
        self.members[member].client.set_ip(address.into());
        Ok(())
    }

    /// Writes the present addresses of all members to the hosts files of all members.
    pub fn write_all_hosts(&self) -> Outcome {
        (0..self.members.len()).try_for_each(|member| self.write_hosts(member))
    }

    /// Writes the present addresses of all members to the hosts file of one member.
    pub fn write_hosts(&self, member: usize) -> Outcome {
        let mut text = "127.0.0.1 localhost\n".to_owned();
        for other in &self.members {
            text += &format!("{} member{}\n", other.client.ip(), other.id);
        }
        // In place, since the mounts of running members refer to the inode.
        fs::write(hosts_file(&self.members[member]), text)
            .map_err(|error| format!("can't write a hosts file: {error}"))
    }

    /// Makes the names of all members resolve to an address at which no member listens.
    pub fn write_wrong_hosts(&self) -> Outcome {
        let lines = self.members.iter().map(|member| format!("127.0.0.2 member{}\n", member.id));
        let text = lines.collect::<String>();
        self.members
            .iter()
            .try_for_each(|member| fs::write(hosts_file(member), &text))
            .map_err(|error| format!("can't write a hosts file: {error}"))
    }

    /// Starts a member that is stopped.
    pub fn start_member(&mut self, index: usize) -> Outcome {
        let member = &mut self.members[index];
        // The server rewrites zoo.cfg on a reconfig, but the operator's pods always start with the
        // original.
        fs::copy(member.dir.join("zoo.cfg.original"), member.dir.join("zoo.cfg"))
            .map_err(|error| format!("can't write the configuration of {member}: {error}"))?;
        self.paused.remove(&index);
        member.start()
    }

    /// Starts the members that are stopped and resumes those that are paused. Fails if one of our
    /// members has ended by itself.
    pub fn start_all(&mut self) -> Outcome {
        for index in 0..self.members.len() {
            let member = &mut self.members[index];
            // Apache's 3.9.5 sometimes exits when it loses its leader under load, also among its own kind.
            if member.is_java() && member.check().is_err() {
                println!("{member} has ended by itself, and starts again");
                member.kill();
                repair_current_epoch(member)?;
            }
            member.check()?;
            if !self.members[index].is_running() {
                self.start_member(index)?;
            } else if self.paused.remove(&index) {
                self.members[index].resume()?;
            }
        }
        Ok(())
    }

    /// Waits until all members serve, and meanwhile restarts those of Apache that exit.
    pub fn recover(&mut self) -> Outcome {
        wait_for("all members to serve", PATIENCE, || match self.start_all() {
            Ok(()) => self.do_all_serve().then_some(Ok(())),
            Err(error) => Some(Err(error)),
        })?
    }

    /// Sends SIGSTOP to a member. [`Ensemble::start_all`] resumes it.
    pub fn pause(&mut self, member: usize) -> Outcome {
        self.paused.insert(member);
        let member = &mut self.members[member];
        match member.pause() {
            // As in `start_all`, which starts it again.
            Err(error) if member.is_java() => {
                println!("{member} has ended by itself before its pause: {error}");
                member.kill();
                Ok(())
            }
            outcome => outcome,
        }
    }

    /// The indexes of the members that run and are not paused.
    pub fn running(&self) -> Vec<usize> {
        (0..self.members.len())
            .filter(|index| self.members[*index].is_running() && !self.paused.contains(index))
            .collect()
    }

    /// `leader` or `follower`, or `None` if the member does not serve.
    pub fn mode(&self, member: usize) -> Option<String> {
        harness::mode(self.members[member].client, RESPONSE_LIMIT)
    }

    /// The first running member that leads, if there is one.
    pub fn current_leader(&self) -> Option<usize> {
        self.first_leader(self.running())
    }

    fn first_leader(&self, members: Vec<usize>) -> Option<usize> {
        let mut members = members.into_iter();
        members.find(|member| self.mode(*member).as_deref() == Some("leader"))
    }

    /// Waits for a leader.
    pub fn leader(&self) -> Outcome<usize> {
        wait_for("a leader", PATIENCE, || self.current_leader())
    }

    /// Waits for a leader other than `former`.
    pub fn leader_except(&self, former: usize) -> Outcome<usize> {
        wait_for("a new leader", PATIENCE, || {
            let mut others = self.running();
            others.retain(|member| *member != former);
            self.first_leader(others)
        })
    }

    /// Waits until all members serve and exactly one of them leads.
    pub fn wait_until_all_serve(&self) -> Outcome {
        wait_for("all members to serve", PATIENCE, || self.do_all_serve().then_some(()))
    }

    fn do_all_serve(&self) -> bool {
        let modes = (0..self.members.len()).map(|member| self.mode(member));
        let Some(modes) = modes.collect::<Option<Vec<_>>>() else {
            return false;
        };
        modes.iter().filter(|mode| *mode == "leader").count() == 1
    }

    /// A partition between members. `is_dropped` says whether packets from one member to another
    /// are dropped. Clients reach all members.
    pub fn partition(&self, is_dropped: impl Fn(usize, usize) -> bool) -> Partition {
        let members = 0..self.members.len();
        let pairs = members.clone().flat_map(|from| members.clone().map(move |to| (from, to)));
        pairs
            .filter(|(from, to)| from != to && is_dropped(*from, *to))
            .map(|(from, to)| (self.network.host(from), self.network.host(to)))
            .collect()
    }

    /// Describes a failed run: the ends of the members' logs and, if `HISTORIES_KEEP` is set, where
    /// a copy of all files is.
    pub fn explain(&self, name: &str) -> String {
        let logs = self.members.iter().map(|member| member.log_tail(15) + "\n");
        let mut text = logs.collect::<String>();
        if let Some(keep) = &self.keep {
            let copy = keep.join(name);
            let copied = std::fs::create_dir_all(keep).and_then(|()| {
                let mut copying = Command::new("cp");
                copying.arg("-a").args([self.dir(), &copy]).status()
            });
            text += &format!("--- all files are in {} ({copied:?})\n", copy.display());
        }
        text
    }
}

/// Does what an administrator must do if Apache's server refuses to start because its log has a
/// later epoch than `currentEpoch`: writes that epoch to the file.
///
/// A kill during synchronization causes this. The repair is safe, because a member logs a
/// transaction of the new epoch only after the whole history of that epoch's leader.
fn repair_current_epoch(member: &Server) -> Outcome {
    // The message and the stack trace after it are the end of the process's output.
    let log = member.log_tail(10);
    let Some((_, rest)) = log.rsplit_once("is older than the last zxid, ") else {
        return Ok(());
    };
    let digits = rest.lines().next().unwrap_or_default();
    let zxid: i64 = digits.parse().map_err(|_| format!("{member} names no zxid: {log}"))?;

    let epoch = zxid >> 32;
    println!("{member} can't start, so its currentEpoch is set to {epoch}");
    fs::write(member.dir.join("data/version-2/currentEpoch"), epoch.to_string())
        .map_err(|error| format!("can't write the currentEpoch of {member}: {error}"))
}

/// The `zoo.cfg` of all members; `DIR` stands for a member's directory.
fn config(environment: &Environment, layout: &str, tick: Duration) -> String {
    // Small log files: a debug build is slow to search their preallocated space.
    let mut config = format!(
        "tickTime={}\ninitLimit=15\nsyncLimit=5\ndataDir=DIR/data\nsnapCount={}\n\
         preAllocSize=64\nadmin.enableServer=false\nstandaloneEnabled=false\n\
         maxClientCnxns=0\n4lw.commands.whitelist=*\n",
        tick.as_millis(),
        environment.snap_count(),
    );
    if !environment.is_measurement() {
        // Otherwise no learner with a log would get a snapshot.
        config += "snapshotSizeFactor=0.33\n";
    }
    for id in 1..=layout.len() {
        config += &server_line(id, "participant");
        config.push('\n');
    }
    // Java rejects a zoo.cfg with both a list of servers and a dynamicConfigFile.
    if !layout.contains('J') {
        config += "reconfigEnabled=true\nskipACL=yes\ndynamicConfigFile=DIR/data/zoo.cfg.dynamic\n";
    }
    config
}

/// A member's entry in the list of servers.
pub fn server_line(id: usize, role: &str) -> String {
    format!("server.{id}=member{id}:2888:3888:{role};{CLIENT_PORT}")
}

/// The command that starts a program in a member's network namespace, with the member's hosts file.
/// The kernel kills the program when the thread that started it ends.
fn wrapper(network: &Network, member: &Server) -> Vec<OsString> {
    let mut wrapper = ["setpriv", "--pdeathsig", "KILL"].map(OsString::from).to_vec();
    wrapper.extend(network.nsenter(member.id - 1).map(OsString::from));
    wrapper.extend(["unshare", "--mount", "sh", "-c"].map(OsString::from));
    wrapper.push("mount --bind \"$0\" /etc/hosts && exec \"$@\"".into());
    wrapper.push(hosts_file(member).into());
    wrapper
}

fn hosts_file(member: &Server) -> PathBuf {
    member.dir.join("hosts")
}

fn disk_delay_file(member: &Server) -> PathBuf {
    member.dir.join("disk-delay-ms")
}
