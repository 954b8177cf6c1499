//! With the default timing, a half-broken member makes a lock end neither early nor late.

use harness::wire::{Encoder, code, create_mode, op};
use harness::{Client, Connect, Context as _, Outcome, PATIENCE, Program, wait_for};
use histories::ensemble::Ensemble;
use histories::environment::Environment;
use std::io;
use std::thread::sleep;
use std::time::{Duration, Instant};

const TICK: Duration = Duration::from_secs(2);
/// A dead client's nodes go within its timeout and this time.
const EXPIRY_DELAY: Duration = Duration::from_secs(4);
/// A member that is cut off may keep its clients for this long.
const SYNC_LIMIT: Duration = Duration::from_secs(10);
const SHORT_TIMEOUT: Duration = Duration::from_secs(4);
const LOCK: &str = "/lock";
const POLL: Duration = Duration::from_millis(100);
const RESPONSE_LIMIT: Duration = Duration::from_secs(5);
/// For the delays of a busy machine.
const MARGIN: Duration = Duration::from_secs(8);

/// A client with the lock fails, at a follower or after it `has_moved` from there. That follower
/// restarts more often than the session's timeout.
pub(crate) fn restarting_follower(environment: &Environment, has_moved: bool) -> Outcome<String> {
    const TIMEOUT: Duration = Duration::from_secs(10);
    const RESTART_INTERVAL: Duration = Duration::from_secs(8);
    let mut ensemble = Ensemble::start_with_tick(environment, "SSS", TICK)?;
    let leader = ensemble.leader()?;
    let follower = (leader + 1) % 3;
    let mut holder = lock_at(&ensemble, follower, TIMEOUT)?;
    if has_moved {
        let resume = Connect::resume(&holder.session);
        holder = connect(&ensemble, (leader + 2) % 3, &resume).context("the session's move")?;
    }
    let last_packet = Instant::now();
    confirm_lock(&mut holder).context("the holder")?;
    drop(holder);
    let (mut rival, mut restarts) = (Rival { member: leader, client: None }, 0);
    while !rival.try_lock(&ensemble) {
        if last_packet.elapsed() > TIMEOUT + EXPIRY_DELAY + MARGIN {
            let (waited, files) = (last_packet.elapsed(), ensemble.explain("restarting-follower"));
            return Err(format!("the lock is still held after {waited:.1?}\n{files}"));
        }
        if last_packet.elapsed() >= RESTART_INTERVAL * restarts {
            ensemble.members[follower].kill();
            ensemble.start_member(follower)?;
            restarts += 1;
        }
        sleep(POLL);
    }
    let waited = last_packet.elapsed();
    let report = format!("the lock was free after {waited:.1?} and {restarts} restarts");
    if waited < TIMEOUT { Err(report) } else { Ok(report) }
}

/// A firewall resets only the leader's side of a follower's connection.
pub(crate) fn reset_at_leader(environment: &Environment) -> Outcome<String> {
    let mut ensemble = Ensemble::start_with_tick(environment, "SSS", TICK)?;
    let leader = ensemble.leader()?;
    let follower = (leader + 1) % 3;
    contend(&mut ensemble, [follower, leader], SHORT_TIMEOUT, |ensemble| {
        ensemble
            .network
            .reset_one_side(&ensemble.partition(|from, to| (from, to) == (leader, follower)))
    })
}

/// Three of five members lose their leader at once, and elect another one. The old leader and its
/// last follower notice nothing.
pub(crate) fn follower_of_old_leader(environment: &Environment) -> Outcome<String> {
    let mut ensemble = Ensemble::start_with_tick(environment, "SSSSS", TICK)?;
    let leader = ensemble.leader()?;
    let follower = (leader + 1) % 5;
    let stays = |member| member == leader || member == follower;
    contend(&mut ensemble, [follower, (leader + 2) % 5], SHORT_TIMEOUT, |ensemble| {
        ensemble.network.reset_one_side(&ensemble.partition(|from, to| !stays(from) && stays(to)))
    })
}

/// A follower is cut off, and the others return to the last release. Their leader knows no lease of the holder's
/// session, which would span 5 s more than that leader presumes.
pub(crate) fn cut_off_during_return(environment: &Environment) -> Outcome<String> {
    let last_release = Program::Ours(Environment::last_release()?);
    let mut ensemble = Ensemble::start_with_tick(environment, "SSS", TICK)?;
    let leader = ensemble.leader()?;
    let (follower, others) = ((leader + 1) % 3, [leader, (leader + 2) % 3]);
    contend(&mut ensemble, [follower, leader], Duration::from_secs(15), |ensemble| {
        let partition = ensemble.partition(|from, to| from == follower || to == follower);
        ensemble.network.set_faults(&partition, 0)?;
        others.into_iter().for_each(|member| ensemble.members[member].kill());
        others.into_iter().try_for_each(|member| {
            ensemble.members[member].program = last_release.clone();
            ensemble.start_member(member)
        })
    })
}

/// A leader without a quorum can't end a session, so it must not say that it has.
pub(crate) fn cut_off_leader(environment: &Environment) -> Outcome<String> {
    let ensemble = Ensemble::start_with_tick(environment, "SSS", TICK)?;
    if reports_expiry_without_quorum(&ensemble, ensemble.leader()?)? {
        return Err(format!(
            "the leader reported an expiry\n{}",
            ensemble.explain("cut-off-leader")
        ));
    }
    Ok("the leader reported no expiry".to_owned())
}

/// The control of [`cut_off_leader`]. It shows why a mixed ensemble can have the nodes of an expired session.
pub(crate) fn cut_off_apache_leader(environment: &Environment) -> Outcome<String> {
    let ensemble = Ensemble::start_with_tick(environment, "JJJ", TICK)?;
    let leader = ensemble.leader()?;
    if !reports_expiry_without_quorum(&ensemble, leader)? {
        return Err("Apache's leader reported no expiry: correct the book".to_owned());
    }

    let successor = ensemble.leader_except(leader)?;
    let mut reader = wait_for("a session", PATIENCE, || {
        connect(&ensemble, successor, &Connect::default()).ok()
    })?;
    confirm_lock(&mut reader).context("the next leader")?;
    Ok("the leader reported an expiry, and its successor still had the lock".to_owned())
}

/// Cuts the leader off, and resumes a session with the lock there after its timeout, but before `syncLimit`.
fn reports_expiry_without_quorum(ensemble: &Ensemble, leader: usize) -> Outcome<bool> {
    const TIMEOUT: Duration = Duration::from_secs(4);
    let resume = Connect::resume(&lock_at(ensemble, leader, TIMEOUT)?.session);
    ensemble
        .network
        .set_faults(&ensemble.partition(|from, to| from == leader || to == leader), 0)?;

    // Apache's leader rounds a session's end up to the next tick.
    sleep(TIMEOUT + TICK + TICK / 2);
    Ok(connect(ensemble, leader, &resume).is_ok_and(|client| client.session.id == 0))
}

/// Injects a fault while a client has the lock. Another client must get the lock only after the
/// first one has stopped relying on it.
fn contend(
    ensemble: &mut Ensemble,
    [holders_member, rivals_member]: [usize; 2],
    timeout: Duration,
    inject: impl FnOnce(&mut Ensemble) -> Outcome,
) -> Outcome<String> {
    let mut holder = Some(lock_at(ensemble, holders_member, timeout)?);
    let mut rival = Rival { member: rivals_member, client: None };
    let started = Instant::now();
    inject(ensemble)?;
    let (mut confirmed, mut taken) = (Duration::ZERO, None);
    let taken = loop {
        let sent = started.elapsed();
        match holder.as_mut().map(confirm_lock) {
            Some(Ok(())) => confirmed = sent,
            _ => holder = None,
        }
        taken = taken.or_else(|| rival.try_lock(ensemble).then(|| started.elapsed()));
        if let (None, Some(taken)) = (&holder, taken) {
            break taken;
        }
        if sent > confirmed.min(SYNC_LIMIT) + timeout + EXPIRY_DELAY + MARGIN {
            let files = ensemble.explain("contended-lock");
            return Err(format!("the lock has not passed on after {sent:.1?}\n{files}"));
        }
        sleep(POLL);
    };
    let report = format!(
        "the holder was answered until {confirmed:.1?} with a timeout of {timeout:?}, \
         and the next client got the lock at {taken:.1?}"
    );
    if taken < confirmed + timeout { Err(report) } else { Ok(report) }
}

/// A client that wants the lock.
struct Rival {
    member: usize,
    client: Option<Client>,
}

impl Rival {
    /// Opens a new session whenever it has lost its connection.
    fn try_lock(&mut self, ensemble: &Ensemble) -> bool {
        let open = || connect(ensemble, self.member, &Connect::default()).ok();
        let Some(mut client) = self.client.take().or_else(open) else {
            return false;
        };
        let created = client.create(LOCK, b"", create_mode::EPHEMERAL);
        self.client = created.is_ok().then_some(client);
        matches!(created, Ok(code::OK))
    }
}

fn connect(ensemble: &Ensemble, member: usize, request: &Connect) -> io::Result<Client> {
    Client::connect_timeout(ensemble.members[member].client, request, RESPONSE_LIMIT)
}

fn lock_at(ensemble: &Ensemble, member: usize, timeout: Duration) -> Outcome<Client> {
    let mut client =
        connect(ensemble, member, &Connect::new_session(timeout)).context("the holder")?;
    match client.create(LOCK, b"", create_mode::EPHEMERAL).context("the holder")? {
        code::OK => Ok(client),
        error => Err(format!("can't take the lock: error {error}")),
    }
}

/// Fails unless the member answers that the lock exists.
fn confirm_lock(client: &mut Client) -> io::Result<()> {
    match client.ask(op::EXISTS, &Encoder::default().string(LOCK).boolean(false).0)?.error {
        code::OK => Ok(()),
        error => Err(io::Error::other(format!("the lock is missing: error {error}"))),
    }
}
