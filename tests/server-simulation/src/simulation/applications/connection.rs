//! The requests of the applications. A connection has one request in flight at a time.

use harness::wire::{Decoder, Encoder, code, create_mode, op, xid};
use harness::{Client, Reply, Stat};
use std::io;

/// Why a client does not continue on its connection.
pub(super) enum Stop {
    /// The connection or the session has ended. The last request may or may not take effect.
    Disconnected,
    /// A reply breaks a promise.
    Violation(String),
}

pub(super) type Step<T = ()> = Result<T, Stop>;

pub(super) fn violation<T>(text: String) -> Step<T> {
    Err(Stop::Violation(text))
}

/// The violation of a reply whose error code the request can't cause.
pub(super) fn unexpected<T>(request: &str, path: &str, error: i32) -> Step<T> {
    violation(format!("{request} of {path} had the error {error}"))
}

/// Reads a reply's body. A malformed one is a violation.
pub(super) fn decode<T>(
    reply: &Reply,
    read: impl FnOnce(&mut Decoder<'_>) -> io::Result<T>,
) -> Step<T> {
    read(&mut Decoder(&reply.body)).or_else(|error| violation(format!("{error}: {reply:?}")))
}

/// A watch event.
#[derive(Debug)]
pub(super) struct Event {
    /// One of [`harness::wire::event_type`].
    pub(super) kind: i32,
    pub(super) path: String,
}

pub(super) struct Connection {
    pub(super) client: Client,
    /// The last transaction that the client has seen, also on earlier connections.
    pub(super) last_zxid: i64,
    /// Those that have arrived before the last reply.
    events: Vec<Event>,
}

impl Connection {
    pub(super) fn new(client: Client, last_zxid: i64) -> Self {
        Connection { client, last_zxid, events: Vec::new() }
    }

    pub(super) fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    pub(super) fn ask(&mut self, op: i32, body: &Encoder) -> Step<Reply> {
        self.client.last_xid += 1;
        self.ask_as(self.client.last_xid, op, body)
    }

    /// For the requests that have a fixed xid.
    pub(super) fn ask_as(&mut self, xid: i32, op: i32, body: &Encoder) -> Step<Reply> {
        self.client.send_as(xid, op, &body.0).or(Err(Stop::Disconnected))?;
        let reply = self.receive_reply()?;

        if reply.xid != xid {
            return violation(format!("the request {xid} of the type {op} got {reply:?}"));
        }
        if matches!(reply.error, code::SESSION_EXPIRED | code::SESSION_MOVED) {
            return Err(Stop::Disconnected);
        }
        self.last_zxid = self.last_zxid.max(reply.zxid);
        Ok(reply)
    }

    fn receive_reply(&mut self) -> Step<Reply> {
        loop {
            let reply = self.client.receive().or(Err(Stop::Disconnected))?;
            if reply.xid != xid::EVENT {
                return Ok(reply);
            }
            let event = decode(&reply, |body| {
                let (kind, _state) = (body.int()?, body.int()?);
                Ok(Event { kind, path: body.string()? })
            })?;
            self.events.push(event);
        }
    }

    /// For a request that must succeed. `name` and `path` describe it.
    pub(super) fn demand(
        &mut self,
        name: &str,
        path: &str,
        op: i32,
        body: &Encoder,
    ) -> Step<Reply> {
        let reply = self.ask(op, body)?;
        match reply.error {
            code::OK => Ok(reply),
            error => unexpected(name, path, error),
        }
    }

    /// Creates a persistent node, which must succeed.
    pub(super) fn create_new(&mut self, path: &str, data: &str) -> Step {
        let mut body = Encoder::default();
        body.string(path).string(data).open_acl().int(create_mode::PERSISTENT);
        self.demand("a create", path, op::CREATE, &body).map(drop)
    }

    /// Creates an empty node with an open ACL. Returns the error code.
    pub(super) fn create(&mut self, path: &str, mode: i32) -> Step<i32> {
        let op = if mode == create_mode::CONTAINER { op::CREATE_CONTAINER } else { op::CREATE };
        let reply =
            self.ask(op, Encoder::default().string(path).string("").open_acl().int(mode))?;
        Ok(reply.error)
    }

    /// Returns the error code.
    pub(super) fn delete(&mut self, path: &str) -> Step<i32> {
        Ok(self.ask(op::DELETE, Encoder::default().string(path).int(-1))?.error)
    }

    /// Sets empty data. A shortage refuses that, because the data does not shrink.
    pub(super) fn touch(&mut self, path: &str) -> Step<Reply> {
        self.ask(op::SET_DATA, Encoder::default().string(path).string("").int(-1))
    }

    /// The stat of a node that must exist.
    pub(super) fn stat(&mut self, path: &str) -> Step<Stat> {
        let mut body = Encoder::default();
        let reply = self.demand("an exists", path, op::EXISTS, body.string(path).boolean(false))?;
        decode(&reply, |body| body.stat())
    }

    /// The data of a node that must exist.
    pub(super) fn text(&mut self, path: &str) -> Step<String> {
        let mut body = Encoder::default();
        let reply =
            self.demand("a getData", path, op::GET_DATA, body.string(path).boolean(false))?;
        decode(&reply, |body| body.string())
    }
}
