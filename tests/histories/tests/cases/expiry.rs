//! Without faults, each session expires soon after its timeout has passed since the last packet
//! that a server responded to.

use harness::random::Rng;
use harness::wire::{op, xid};
use harness::{Client, Connect, Outcome, PATIENCE, wait_for};
use histories::checks::expiry::{check, read_expiries};
use histories::ensemble::Ensemble;
use histories::environment::Environment;
use histories::history::{ClientHistory, History, nanos, unix_ms};
use std::io;
use std::time::{Duration, Instant};

/// Long compared with the delays of a busy machine.
const TICK: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(2);
const SESSIONS: usize = 90;
/// The clients stop pinging one after the other within this time.
const LENGTH: Duration = Duration::from_secs(3);

struct IdleClient {
    connection: Client,
    last_ping_at: Duration,
    /// Whether it disconnects after its last ping.
    disconnects: bool,
}

/// Clients at all members ping in a random order, and stop one after the other.
pub(crate) fn run(environment: &Environment) -> Outcome<String> {
    let ensemble = Ensemble::start_with_tick(environment, "SSS", TICK)?;
    let mut random = Rng::with_seed(5);
    let mut history = History {
        clients: vec![ClientHistory::default()],
        started_ms: unix_ms(),
        has_apache: false,
    };
    let started = Instant::now();
    let renewed_at = &mut history.clients[0].renewed_at;
    let mut clients = Vec::new();
    // A timeout may begin as late as the response, also that to a connect request.
    let mut slowest_response = Duration::ZERO;
    for number in 0..SESSIONS {
        let sent_at = started.elapsed();
        let address = ensemble.members[number % 3].client;
        let connection = Client::connect_timeout(address, &Connect::new_session(TIMEOUT), PATIENCE)
            .map_err(|error| format!("can't open a session: {error}"))?;
        slowest_response = slowest_response.max(started.elapsed().saturating_sub(sent_at));
        renewed_at.insert(connection.session.id, nanos(sent_at));
        clients.push(IdleClient {
            connection,
            last_ping_at: LENGTH.mul_f64(random.u64(0..=1000) as f64 / 1000.0),
            disconnects: !number.is_multiple_of(4),
        });
    }
    let opened = started.elapsed();
    let mut silent = Vec::new();
    while !clients.is_empty() {
        let index = random.usize(..clients.len());
        let client = &mut clients[index];
        let session = client.connection.session.id;
        let sent_at = started.elapsed();
        if let Err(error) = ping(&mut client.connection) {
            // On a busy machine a client may ping too late. The check below shows whether its
            // session expired too early.
            let silence = nanos(started.elapsed()).saturating_sub(renewed_at[&session]);
            if silence < nanos(TIMEOUT) {
                return Err(format!("no response to a ping: {error}"));
            }
            clients.swap_remove(index);
            continue;
        }
        slowest_response = slowest_response.max(started.elapsed().saturating_sub(sent_at));
        renewed_at.insert(session, nanos(sent_at));
        if sent_at >= opened + client.last_ping_at {
            let client = clients.swap_remove(index);
            silent.extend((!client.disconnects).then_some(client.connection));
        }
    }
    let expiries = wait_for("all sessions to expire", PATIENCE, || {
        let expiries = read_expiries(&environment.programs.server, &ensemble).ok()?;
        (expiries.len() >= SESSIONS).then_some(expiries)
    })?;
    drop(silent);
    let delay_max = TICK * 2 + slowest_response;
    let violations = check(&history, &expiries, TIMEOUT, Some(delay_max));
    if violations.is_empty() {
        Ok(format!("{SESSIONS} sessions expired in time"))
    } else {
        let files = ensemble.explain("expiry");
        Err(format!("{}\n{files}", violations.join("\n")))
    }
}

fn ping(client: &mut Client) -> io::Result<()> {
    client.send_as(xid::PING, op::PING, &[])?;
    client.receive().map(drop)
}
