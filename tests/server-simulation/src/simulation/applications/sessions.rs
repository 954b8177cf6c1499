//! Sessions that the ensemble does not know: local ones, and those of read-only mode.

use super::connection::{Connection, Step, unexpected, violation};
use super::driver::Behaviour;
use super::findings::{self, Expected};
use crate::simulation::coverage::{self, Feature};
use harness::random::{Rng, RngExt as _};
use harness::wire::{Encoder, code, create_mode, op};
use harness::{Client, Connect};
use std::net::SocketAddr;
use std::time::Duration;

pub(super) const LOCAL: &str = "/local";
pub(super) const READ_ONLY: &str = "/read-only";

/// Never creates an ephemeral node, so its sessions stay local. Their writes are as durable as any,
/// but no other member accepts the session.
pub(super) struct LocalClient {
    members: Vec<SocketAddr>,
    tick: Duration,
    created: u32,
}

impl LocalClient {
    pub(super) fn new(members: Vec<SocketAddr>, tick: Duration) -> Self {
        LocalClient { members, tick, created: 0 }
    }

    fn resume_elsewhere(&self, own: &Client, random: &mut Rng) -> Step {
        let other = random.pick(&self.members);
        if own.stream.peer_addr().ok().is_none_or(|member| member == other) {
            return Ok(());
        }

        match Client::connect_timeout(other, &Connect::resume(&own.session), self.tick) {
            Ok(refused) if refused.session.id == 0 => {
                coverage::count(Feature::LocalSessionRefusedElsewhere)
            }
            Ok(_) => {
                return violation(format!("{other} has resumed another member's local session"));
            }
            // That member does not serve.
            Err(_) => {}
        }
        Ok(())
    }
}

impl Behaviour for LocalClient {
    fn step(&mut self, connection: &mut Connection, random: &mut Rng) -> Step {
        self.created += 1;
        let path = format!("{LOCAL}/{}", self.created);
        match connection.create(&path, create_mode::PERSISTENT)? {
            code::OK => findings::expect(&path, Expected::Node("its create was acknowledged")),
            code::NOT_READ_ONLY => {
                findings::expect(&path, Expected::NoNode("its create was refused"))
            }
            error => return unexpected("a create", &path, error),
        }

        if random.chance(20) {
            self.resume_elsewhere(&connection.client, random)?;
        }
        Ok(())
    }
}

/// Also connects to a member without a quorum. That member answers reads and refuses writes, and does
/// not pass them on to its next leader.
#[derive(Default)]
pub(super) struct ReadOnlyClient {
    refused: u32,
}

impl Behaviour for ReadOnlyClient {
    fn accepts_read_only_mode(&self) -> bool {
        true
    }

    fn step(&mut self, connection: &mut Connection, _: &mut Rng) -> Step {
        // Any member has the root, even one that has lost most of its files.
        connection.demand(
            "an exists",
            "/",
            op::EXISTS,
            Encoder::default().string("/").boolean(false),
        )?;
        if !connection.client.is_read_only {
            return Ok(());
        }

        self.refused += 1;
        let path = format!("{READ_ONLY}/{}", self.refused);
        findings::expect(&path, Expected::NoNode("it was sent to a member in read-only mode"));
        match connection.create(&path, create_mode::PERSISTENT)? {
            code::NOT_READ_ONLY => coverage::count(Feature::WriteRefusedInReadOnlyMode),
            error => return unexpected("in read-only mode, a create", &path, error),
        }
        Ok(())
    }
}
