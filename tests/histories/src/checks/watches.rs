//! A client receives a watch's event before any reply that reflects the change, and events in the
//! order of their changes.

use super::writes::Writes;
use crate::history::{
    ClientHistory, Event, History, OpResult, Operation, Register, Request, Violation,
};
use std::collections::BTreeMap;

/// A packet that a client received.
enum Received<'a> {
    Reply(&'a Operation),
    Event(&'a Event),
}

/// Checks every watch.
pub fn check(history: &History, writes: &Writes<'_>) -> Vec<Violation> {
    let clients = history.clients.iter();
    clients.flat_map(|client| check_client(client, writes)).collect()
}

fn check_client(client: &ClientHistory, writes: &Writes<'_>) -> Vec<Violation> {
    let mut received: BTreeMap<u64, Received<'_>> = BTreeMap::new();
    for operation in &client.operations {
        if let Some(completion) = &operation.completion {
            received.insert(completion.position, Received::Reply(operation));
        }
    }
    for event in &client.events {
        received.insert(event.position, Received::Event(event));
    }
    let mut violations = Vec::new();
    let (mut current_session, mut last_event_zxid) = (0, 0);
    // Each watch with the zxid of the reply to the read that set it.
    let mut watches: BTreeMap<Register, i64> = BTreeMap::new();
    for packet in received.values() {
        let session = match packet {
            Received::Reply(operation) => operation.session,
            Received::Event(event) => event.session,
        };
        if session != current_session {
            (current_session, last_event_zxid) = (session, 0);
            watches.clear();
        }
        match packet {
            Received::Event(event) => {
                if (1..last_event_zxid).contains(&event.zxid) {
                    let text = format!("{event:?} follows an event of {last_event_zxid:x}");
                    violations.push(Violation::new(event.member, text));
                }
                last_event_zxid = last_event_zxid.max(event.zxid);
                let register = Register::from_path(&event.path);
                let set_at = register.and_then(|register| watches.remove(&register));
                // Events that setWatches triggers have no zxid.
                if let Some(set_at) = set_at
                    && event.zxid > 0
                    && event.zxid <= set_at
                {
                    let text = format!(
                        "a watch set at {set_at:x} was triggered by an earlier change: {event:?}"
                    );
                    violations.push(Violation::new(event.member, text));
                }
            }
            Received::Reply(operation) => {
                let zxid = operation.response().map_or(0, |(zxid, _)| zxid);
                for (register, set_at) in &watches {
                    let changed = writes.next_change(*register, *set_at);
                    if let Some(changed) = changed.filter(|changed| *changed <= zxid) {
                        violations.push(operation.violation(&format!(
                            "the watch on {register:?}, set at {set_at:x}, has not reported the \
                             change at {changed:x}"
                        )));
                    }
                }
                if let Request::Registers { watch: true, .. } = operation.request {
                    for (register, result) in operation.reads() {
                        if let OpResult::Value(..) = result {
                            watches.entry(register).or_insert(zxid);
                        }
                    }
                }
            }
        }
    }
    violations
}
