//! Many sessions that end at once.

use super::Connections;
use super::trial::Trial;
use crate::client::{ReconnectingClient, open_session};
use crate::ensemble::clients_except;
use harness::wire::{Encoder, create_mode, op, xid};
use harness::{Client, Outcome};
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

const SESSIONS: usize = 19_500;
/// Threads that open them.
const THREADS: usize = 50;
const SESSION_TIMEOUT: Duration = Duration::from_secs(8);
const PING_INTERVAL: Duration = Duration::from_secs(2);
/// Ephemeral nodes of the one session that has many.
const NODES: usize = 100_000;

pub(crate) fn expire_together(trial: &mut Trial) -> Outcome<Connections> {
    let mut sessions = open_all(&clients_except(&trial.ensemble, None))?;
    trial.measure()?;
    ping(&mut sessions);
    // Disconnects without closing the sessions.
    drop(sessions);
    wait_for_the_end(trial);
    Ok(Connections::new())
}

pub(crate) fn close_together(trial: &mut Trial) -> Outcome<Connections> {
    let mut sessions = open_all(&clients_except(&trial.ensemble, None))?;
    trial.measure()?;
    for session in &mut sessions {
        // The count of ephemeral nodes shows whether it was closed.
        let _sent = session.send(op::CLOSE_SESSION, &[]);
    }
    wait_for_the_end(trial);
    Ok(sessions)
}

pub(crate) fn lose_their_member(trial: &mut Trial) -> Outcome<Connections> {
    let member = trial.follower_index();
    let mut sessions = open_all(&[trial.follower().client])?;
    trial.measure_without(Some(member))?;
    ping(&mut sessions);
    trial.ensemble.members[member].kill();
    trial.ensemble.members[member].start()?;
    drop(sessions);
    wait_for_the_end(trial);
    Ok(Connections::new())
}

pub(crate) fn close_with_many_nodes(trial: &mut Trial) -> Outcome<Connections> {
    let mut client = ReconnectingClient::new(trial.follower().client);
    client.create("/hostile", b"")?;
    client.create_children("/hostile", NODES, b"", create_mode::EPHEMERAL)?;
    trial.measure()?;
    client.ask_ok(op::CLOSE_SESSION, &Encoder::default())?;
    wait_for_the_end(trial);
    Ok(Connections::new())
}

/// Waits until the leader has no ephemeral nodes.
fn wait_for_the_end(trial: &Trial) {
    let count = || trial.leader().metric("zk_ephemerals_count");
    while trial.may_continue() && count() != Ok(0) {
        std::thread::sleep(Duration::from_millis(250));
    }
}

/// Opens sessions at these members, each with an ephemeral node.
fn open_all(members: &[SocketAddr]) -> Outcome<Connections> {
    let opened = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..THREADS)
            .map(|thread| {
                let member = members[thread % members.len()];
                scope.spawn(move || open_some(thread, member))
            })
            .collect();
        threads
            .into_iter()
            .map(|thread| thread.join().map_err(|_| "a client panicked".to_owned())?)
            .collect::<Outcome<Vec<_>>>()
    })?;
    let mut sessions: Connections = opened.into_iter().flatten().collect();
    ping(&mut sessions);
    Ok(sessions)
}

/// Opens a thread's share of the sessions and keeps them open meanwhile.
fn open_some(thread: usize, member: SocketAddr) -> Outcome<Connections> {
    let mut sessions = Connections::new();
    let mut pinged = Instant::now();
    for number in 0..SESSIONS / THREADS {
        let session = open_with_ephemeral(member, &format!("/hostile-{thread}-{number}"));
        sessions.push(session.map_err(|error| format!("can't open a session: {error}"))?);
        if pinged.elapsed() > PING_INTERVAL {
            ping(&mut sessions);
            pinged = Instant::now();
        }
    }
    Ok(sessions)
}

fn open_with_ephemeral(member: SocketAddr, path: &str) -> io::Result<Client> {
    let mut client = open_session(member, SESSION_TIMEOUT)?;
    client.create(path, b"", create_mode::EPHEMERAL)?;
    Ok(client)
}

fn ping(sessions: &mut [Client]) {
    for session in sessions {
        // The count of ephemeral nodes shows whether it has expired.
        let _sent = session.send_as(xid::PING, op::PING, &[]);
    }
}
