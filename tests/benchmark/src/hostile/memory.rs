//! Data that members keep in memory for their clients.

use super::Connections;
use super::requests::CHILDREN;
use super::trial::Trial;
use crate::client::{LONG_TIMEOUT, ReconnectingClient, open_session};
use harness::wire::{Encoder, create_mode, op};
use harness::{Outcome, request};
use std::io::Write;
use std::time::Duration;

/// Nearly the longest request: jute.maxbuffer's default is 1,048,575.
const LONG: usize = 1_000_000;
const IDENTITIES: usize = 1_000;
/// Sessions with watches.
const WATCHERS: usize = 8;
/// Watches of each of these sessions.
const WATCHES: usize = 100;
/// Connections that never read.
const SILENT: usize = 200;
/// Replies or events for each of these connections.
const UNREAD: usize = 100;
/// How long the server may take to process their requests.
const SETTLE: Duration = Duration::from_secs(5);

/// Adds identities with long names. Each write sends all of them to the leader.
pub(crate) fn add_long_identities(trial: &mut Trial) -> Outcome<Connections> {
    let mut client = ReconnectingClient::new(trial.follower().client);
    let mut credentials = vec![b'x'; LONG];
    trial.measure()?;
    for identity in 0..IDENTITIES {
        if trial.may_continue() {
            let user = format!("{identity}:");
            credentials[LONG - user.len()..].copy_from_slice(user.as_bytes());
            let mut body = Encoder::default();
            body.int(0).string("digest").buffer(&credentials);
            let _reply = client.ask(op::AUTH, &body);
        }
    }
    for _ in 0..3 {
        let mut body = Encoder::default();
        body.string("/").buffer(b"").int(-1);
        let _reply = client.ask(op::SET_DATA, &body);
    }
    Ok(client.connection.into_iter().collect())
}

pub(crate) fn watch_long_paths(trial: &mut Trial) -> Outcome<Connections> {
    let filler = "x".repeat(LONG);
    let mut connections = Connections::new();
    trial.measure()?;
    for session in 0..WATCHERS {
        let mut client = ReconnectingClient::new(trial.leader().client);
        for watch in 0..WATCHES {
            if trial.may_continue() {
                let path = format!("/{session}-{watch}-{filler}");
                let mut body = Encoder::default();
                let _reply = client.ask(op::EXISTS, body.string(&path).boolean(true));
            }
        }
        connections.extend(client.connection);
    }
    Ok(connections)
}

pub(crate) fn leave_data_unread(trial: &mut Trial) -> Outcome<Connections> {
    ReconnectingClient::new(trial.leader().client).create("/hostile", &vec![b'x'; LONG])?;
    trial.measure()?;
    leave_replies_unread(trial, op::GET_DATA)
}

pub(crate) fn leave_lists_unread(trial: &mut Trial) -> Outcome<Connections> {
    let mut client = ReconnectingClient::new(trial.leader().client);
    client.create("/hostile", b"")?;
    client.create_children("/hostile", CHILDREN, b"", create_mode::PERSISTENT)?;
    trial.measure()?;
    leave_replies_unread(trial, op::GET_CHILDREN)
}

fn leave_replies_unread(trial: &Trial, op: i32) -> Outcome<Connections> {
    let mut body = Encoder::default();
    body.string("/hostile").boolean(false);
    let requests = (1..).take(UNREAD).map(|xid| request(xid, op, &body.0));
    let connections = send_without_reading(trial, &requests.collect::<Vec<_>>().concat())?;
    trial.sleep(SETTLE);
    Ok(connections)
}

/// Creates and deletes a node with a long name, which sends events to all connections.
pub(crate) fn leave_events_unread(trial: &mut Trial) -> Outcome<Connections> {
    /// Source: `AddWatchMode.java`.
    const PERSISTENT_RECURSIVE: i32 = 1;
    let mut client = ReconnectingClient::new(trial.leader().client);
    client.create("/hostile", b"")?;
    trial.measure()?;
    let mut body = Encoder::default();
    body.string("/hostile").int(PERSISTENT_RECURSIVE);
    let connections = send_without_reading(trial, &request(1, op::ADD_WATCH, &body.0))?;
    let path = format!("/hostile/{}", "x".repeat(LONG / 2));
    let mut delete = Encoder::default();
    delete.string(&path).int(-1);
    for _ in 0..UNREAD / 2 {
        if trial.may_continue() {
            // A reply may come too late. Only the cost for the others matters.
            let _created = client.create(&path, b"");
            let _deleted = client.ask(op::DELETE, &delete);
        }
    }
    trial.sleep(SETTLE);
    Ok(connections)
}

/// Sends requests on each of [`SILENT`] connections and reads no replies.
fn send_without_reading(trial: &Trial, requests: &[u8]) -> Outcome<Connections> {
    let mut connections = Connections::new();
    while connections.len() < SILENT && trial.may_continue() {
        let mut connection = open_session(trial.leader().client, LONG_TIMEOUT)
            .map_err(|error| format!("can't connect: {error}"))?;
        // The server may close the connection or stop reading from it.
        let _refused = connection.stream.write_all(requests);
        connections.push(connection);
    }
    Ok(connections)
}
