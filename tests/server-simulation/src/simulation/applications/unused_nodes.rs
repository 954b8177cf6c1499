//! Containers and TTL nodes. Every leader deletes them once they are unused, and none does earlier.

use super::connection::{Connection, Step, unexpected, violation};
use super::driver::Behaviour;
use super::findings::{self, Expected};
use crate::simulation::coverage::{self, Feature};
use harness::random::{Rng, RngExt as _};
use harness::wire::{Encoder, code, create_mode, op};
use simulated_linux::now;
use std::time::Duration;

pub(super) const CONTAINERS: &str = "/containers";
pub(super) const TTL_NODES: &str = "/ttl-nodes";

/// Creates containers and empties them. It reuses some, while the leader may be deleting them.
#[derive(Default)]
pub(super) struct ContainerUser {
    created: u32,
    /// The container that the last step has emptied.
    emptied: Option<String>,
}

impl ContainerUser {
    fn reuse(connection: &mut Connection, container: &str) -> Step {
        let child = format!("{container}/second");
        match connection.create(&child, create_mode::PERSISTENT)? {
            code::OK => findings::expect(&child, Expected::Node("its create was acknowledged")),
            code::NO_NODE => coverage::count(Feature::ContainerDeleted),
            code::NOT_READ_ONLY => {}
            error => return unexpected("a create", &child, error),
        }
        Ok(())
    }

    /// Returns false if a shortage has refused the node.
    fn create(connection: &mut Connection, path: &str, mode: i32) -> Step<bool> {
        match connection.create(path, mode)? {
            code::OK => Ok(true),
            code::NOT_READ_ONLY => Ok(false),
            error => unexpected("a create", path, error),
        }
    }
}

impl Behaviour for ContainerUser {
    fn step(&mut self, connection: &mut Connection, random: &mut Rng) -> Step {
        if let Some(container) = self.emptied.take() {
            if random.bool() {
                return Self::reuse(connection, &container);
            }
            findings::expect(&container, Expected::NoNode("its last child was deleted"));
        }

        self.created += 1;
        let container = format!("{CONTAINERS}/{}", self.created);
        if !Self::create(connection, &container, create_mode::CONTAINER)? {
            return Ok(());
        }
        if random.chance(15) {
            findings::expect(&container, Expected::Node("it never had a child"));
            return Ok(());
        }

        let child = format!("{container}/first");
        if Self::create(connection, &child, create_mode::PERSISTENT)? {
            match connection.delete(&child)? {
                code::OK => self.emptied = Some(container),
                error => return unexpected("a delete", &child, error),
            }
        }
        Ok(())
    }
}

/// Has one TTL node at a time, and renews it now and then until it is too late.
pub(super) struct TtlUser {
    tick: Duration,
    created: u32,
    node: Option<TtlNode>,
}

struct TtlNode {
    path: String,
    ttl: Duration,
    /// When the last acknowledged change was sent.
    changed_at: Duration,
}

impl TtlUser {
    pub(super) fn new(tick: Duration) -> Self {
        TtlUser { tick, created: 0, node: None }
    }

    fn create(&mut self, connection: &mut Connection, random: &mut Rng) -> Step {
        self.created += 1;
        let path = format!("{TTL_NODES}/{}", self.created);
        let (ttl, changed_at) = (self.tick * random.u32(1..=4), now());
        findings::expect(&path, Expected::NoNode("its TTL has passed"));

        let mut body = Encoder::default();
        body.string(&path).string("").open_acl().int(create_mode::PERSISTENT_WITH_TTL);
        match connection.ask(op::CREATE_TTL, body.long(ttl.as_millis() as i64))?.error {
            code::OK => self.node = Some(TtlNode { path, ttl, changed_at }),
            code::NOT_READ_ONLY => {}
            error => return unexpected("a create", &path, error),
        }
        Ok(())
    }
}

impl Behaviour for TtlUser {
    fn step(&mut self, connection: &mut Connection, random: &mut Rng) -> Step {
        let Some(TtlNode { path, ttl, changed_at }) = &mut self.node else {
            return self.create(connection, random);
        };

        let (renews, sent_at) = (random.chance(30), now());
        let reply = if renews {
            connection.touch(path)?
        } else {
            connection.ask(op::EXISTS, Encoder::default().string(path).boolean(false))?
        };

        match reply.error {
            code::OK if renews => *changed_at = sent_at,
            code::OK => {}
            code::NOT_READ_ONLY if renews => {}
            code::NO_NODE if now() < *changed_at + *ttl => {
                return violation(format!(
                    "{path} is gone, although it changed at {changed_at:?} and has a TTL of {ttl:?}"
                ));
            }
            code::NO_NODE => {
                coverage::count(Feature::TtlNodeExpired);
                self.node = None;
            }
            error => return unexpected("a request", path, error),
        }
        Ok(())
    }
}
