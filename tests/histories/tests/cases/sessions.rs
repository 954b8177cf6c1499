//! Sessions that move to another member.

use harness::wire::{Decoder, Encoder, code, create_mode, op};
use harness::{Client, Connect, Outcome, Session};
use histories::ensemble::{Ensemble, SESSION_TIMEOUT};
use histories::environment::Environment;
use std::io;
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

/// How often the delayed write may fail to reach the leader.
const ATTEMPTS: usize = 12;
/// The node that it writes to.
const PATH: &str = "/contended";
const RESPONSE_LIMIT: Duration = Duration::from_secs(5);
/// Writes that are delayed until their session returns. Apache's leader checks them in another
/// thread than the one that moves the session, and needs a while for so many.
const DELAYED_WRITES: i64 = 100;

/// A partition delays a write between a follower and the leader. Its session moves to another
/// member and writes there. The leader must refuse the first write, or it would undo the second.
pub(crate) fn delayed_write(environment: &Environment) -> Outcome<String> {
    let ensemble = Ensemble::start(environment, "SSS")?;
    expect_refusal(&ensemble, delay_write)
}

/// The same, but the session returns to the first member before the delayed writes arrive.
pub(crate) fn returning_session(environment: &Environment) -> Outcome<String> {
    let ensemble = Ensemble::start(environment, "SSS")?;
    expect_refusal(&ensemble, delay_writes_until_return)
}

/// Apache's leader only checks which member has the session now, so it can apply such writes.
pub(crate) fn returning_session_at_apache(environment: &Environment) -> Outcome<String> {
    let ensemble = Ensemble::start(environment, "JJJ")?;
    // It refuses them if it has checked all of them before it reads the session's return.
    for _ in 0..ATTEMPTS {
        if let Delayed::Done(value) = repeat_until_received(&ensemble, delay_writes_until_return)? {
            return Ok(format!("'{value}' replaced the later write 'newer'"));
        }
    }
    Err(format!("Apache's leader refused the writes {ATTEMPTS} times: correct the book"))
}

/// Delays writes on their way to the leader with this index.
type Attempt = fn(&Ensemble, usize) -> io::Result<Delayed>;

fn expect_refusal(ensemble: &Ensemble, attempt: Attempt) -> Outcome<String> {
    if let Delayed::Done(value) = repeat_until_received(ensemble, attempt)? {
        let files = ensemble.explain("delayed-write");
        return Err(format!("'{value}' replaced the later write 'newer'\n{files}"));
    }
    Ok("the leader refused what was delayed".to_owned())
}

/// Returns the first outcome other than [`Delayed::Lost`].
fn repeat_until_received(ensemble: &Ensemble, attempt: Attempt) -> Outcome<Delayed> {
    for _ in 0..ATTEMPTS {
        ensemble.wait_until_all_serve()?;
        // On a busy machine a connection may be lost during an attempt.
        match attempt(ensemble, ensemble.leader()?) {
            Ok(Delayed::Lost) | Err(_) => ensemble.network.heal()?,
            Ok(outcome) => return Ok(outcome),
        }
    }
    Err(format!("the write never reached the leader in {ATTEMPTS} attempts"))
}

/// The outcome of the delayed write.
enum Delayed {
    /// The leader refused it.
    Refused,
    /// It never reached the leader.
    Lost,
    /// It took effect and left this value.
    Done(String),
}

fn delay_write(ensemble: &Ensemble, leader: usize) -> io::Result<Delayed> {
    let (cut_off, connected) = ((leader + 1) % 3, (leader + 2) % 3);
    let mut old = open(ensemble.members[cut_off].client, None)?;
    let created = old.create(PATH, b"", create_mode::PERSISTENT)?;
    if !matches!(created, code::OK | code::NODE_EXISTS) {
        return Ok(Delayed::Lost);
    }
    drop_packets(ensemble, cut_off, leader)?;
    let xid = old.send(op::SET_DATA, &set("older"))?;
    let mut new = open(ensemble.members[connected].client, Some(&old.session))?;
    // Both writes have the same xid, as with clients that start from 1 on each connection.
    new.last_xid = xid - 1;
    let written = new.ask(op::SET_DATA, &set("newer"))?;
    ensemble.network.heal().map_err(io::Error::other)?;
    if written.error != code::OK {
        return Ok(Delayed::Lost);
    }
    // The move has closed the old connection, so the refusal shows only in the zxids: a refused
    // write takes one.
    let healed = Instant::now();
    let mut last = written.zxid;
    while healed.elapsed() < RESPONSE_LIMIT {
        // Fails, since the node exists, and takes a zxid, too.
        let mut create = Encoder::default();
        create.string(PATH).buffer(b"").open_acl().int(create_mode::PERSISTENT);
        let failed = new.ask(op::CREATE, &create.0)?;
        let value = read_value(&mut new)?;
        if value != "newer" {
            return Ok(Delayed::Done(value));
        }
        if failed.zxid == last + 2 {
            new.close()?;
            return Ok(Delayed::Refused);
        }
        last = failed.zxid;
    }
    Ok(Delayed::Lost)
}

fn delay_writes_until_return(ensemble: &Ensemble, leader: usize) -> io::Result<Delayed> {
    let (cut_off, connected) = ((leader + 1) % 3, (leader + 2) % 3);
    let address = |member: usize| ensemble.members[member].client;
    let mut reader = open(address(leader), None)?;
    reader.create(PATH, b"", create_mode::PERSISTENT)?;
    let mut old = open(address(cut_off), None)?;
    let session = old.session.clone();

    drop_packets(ensemble, cut_off, leader)?;
    for _ in 0..DELAYED_WRITES {
        old.send(op::SET_DATA, &set("older"))?;
    }
    let written = open(address(connected), Some(&session))?.ask(op::SET_DATA, &set("newer"))?;
    if written.error != code::OK {
        return Ok(Delayed::Lost);
    }

    // The follower asks the leader for the session behind the writes, on the same connection.
    let cut_off_address = address(cut_off);
    let returning = thread::spawn(move || open(cut_off_address, Some(&session)));
    thread::sleep(Duration::from_millis(100));
    ensemble.network.heal().map_err(io::Error::other)?;
    returning.join().map_err(|_| io::Error::other("the client panicked"))??;

    // This write is ordered after the delayed ones. A refused write takes a zxid, too.
    let last = reader.ask(op::DELETE, &Encoder::default().string("/missing").int(-1).0)?;
    let value = read_value(&mut reader)?;
    let is_same_epoch = last.zxid >> 32 == written.zxid >> 32;
    Ok(if value != "newer" {
        Delayed::Done(value)
    } else if is_same_epoch && last.zxid - written.zxid > DELAYED_WRITES {
        Delayed::Refused
    } else {
        Delayed::Lost
    })
}

/// Drops the packets from one member to another, but not those in the other direction.
fn drop_packets(ensemble: &Ensemble, sender: usize, receiver: usize) -> io::Result<()> {
    let partition = ensemble.partition(|from, to| from == sender && to == receiver);
    ensemble.network.set_faults(&partition, 0).map_err(io::Error::other)
}

fn read_value(client: &mut Client) -> io::Result<String> {
    let reply = client.ask(op::GET_DATA, &Encoder::default().string(PATH).boolean(false).0)?;
    Decoder(&reply.body).string()
}

fn set(value: &str) -> Vec<u8> {
    let mut body = Encoder::default();
    body.string(PATH).buffer(value.as_bytes()).int(-1);
    body.0
}

/// Opens a session or resumes one.
fn open(member: SocketAddr, session: Option<&Session>) -> io::Result<Client> {
    let request = session.map_or_else(|| Connect::new_session(SESSION_TIMEOUT), Connect::resume);
    let client = Client::connect_timeout(member, &request, RESPONSE_LIMIT)?;
    if client.session.id == 0 {
        return Err(io::Error::other("the server refused the session"));
    }
    Ok(client)
}
