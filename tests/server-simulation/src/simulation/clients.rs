//! The clients that run beside the workload of `histories`: one that writes at each member, to
//! measure how long that takes; holders of locks, which only keep their sessions until they die; and
//! a monitor. They also start the [`applications`].

use super::applications;
use super::coverage::{self, Feature};
use super::ensemble::Ensemble;
use super::plan::Plan;
use super::timeline;
use harness::random::{self, Rng, RngExt as _};
use harness::wire::{Encoder, code, create_mode, op, xid};
use harness::{Client, Connect, Session};
use histories::reconfigurer::Members as _;
use parking_lot::Mutex;
use simulated_linux::{Process, now};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;

/// The node whose data the writers set.
pub(super) const WRITTEN: &str = "/written";
/// The parent of the locks.
pub(super) const LOCKS: &str = "/locks";

/// A write on an established connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    pub(super) member: usize,
    pub(super) sent_at: Duration,
    /// When the reply arrived or the connection ended.
    pub(super) ended_at: Duration,
    /// `None` unless it succeeded.
    pub(super) zxid: Option<i64>,
}

/// A session with an ephemeral node.
#[derive(Clone)]
pub(super) struct Lock {
    pub(super) session: Session,
    pub(super) process: Process,
    /// When its client sent the last packet that a member answered.
    pub(super) renewed_at: Duration,
    /// When the client last received a connect response, which restarts the timeout.
    pub(super) resumed_at: Duration,
    /// When a member answered that the session has expired.
    pub(super) refused_at: Option<Duration>,
    /// Each member that the client has connected to or tried to, and until when it used that connection.
    pub(super) members: Vec<(SocketAddr, Duration)>,
}

impl Lock {
    fn move_to(&mut self, member: SocketAddr) {
        self.members.last_mut().into_iter().for_each(|(_, left_at)| *left_at = now());
        self.members.push((member, Duration::MAX));
    }
}

/// What the clients have seen so far.
#[derive(Default)]
pub(super) struct Records {
    /// In the order of their ends.
    pub(super) writes: Vec<Write>,
    pub(super) locks: Vec<Lock>,
    processes: Vec<Process>,
}

#[derive(Clone)]
pub(super) struct Clients {
    plan: Plan,
    members: Vec<SocketAddr>,
    pub(super) records: Arc<Mutex<Records>>,
}

impl Clients {
    pub(super) fn start(plan: &Plan, ensemble: &Ensemble) -> Self {
        let (members, host) = (ensemble.client_addresses(), ensemble.clients);
        let clients = Clients { plan: plan.clone(), members, records: Arc::default() };
        for member in 0..clients.members.len() {
            let writer = clients.clone();
            let process = host.spawn(move || writer.keep_writing(member));
            clients.records.lock().processes.push(process);
        }
        let monitor = clients.clone();
        let monitor = host.spawn(move || monitor.keep_asking());
        let holders = clients.clone();
        let starter = host.spawn(move || {
            let mut random = random::for_part(holders.plan.seed, 10);
            loop {
                let (holder, own) = (holders.clone(), random.fork());
                let process = host.spawn(move || holder.hold_lock(own));
                holders.records.lock().processes.push(process);
                // A holder lives for about 20 ticks.
                sleep(
                    holders.plan.tick * random.u32(..400) / 10 / holders.plan.lock_holders as u32,
                );
            }
        });
        clients.records.lock().processes.extend([monitor, starter]);

        let applications = applications::start(plan, ensemble);
        clients.records.lock().processes.extend(applications);
        clients
    }

    /// Their sessions expire afterwards.
    pub(super) fn kill(&self) {
        self.records.lock().processes.drain(..).for_each(Process::kill);
    }

    /// Asks as probes and operators do. No answer may crash a member or delay its clients.
    fn keep_asking(&self) {
        let mut random = random::for_part(self.plan.seed, 11);
        loop {
            let mut member = random.pick(&self.members);
            let request = if random.bool() {
                random
                    .pick(&["stat", "cons", "dump", "wchs", "wchc", "dirs", "conf", "isro"])
                    .to_owned()
            } else {
                member.set_port(8080);
                let path =
                    random.pick(&["/member", "/member", "/ready", "/live", "/commands/observers"]);
                format!("GET {path} HTTP/1.0\r\n\r\n")
            };
            let _any_answer = harness::four_letter_word(member, &request, self.plan.tick);
            sleep(self.plan.tick * random.u32(..4));
        }
    }

    fn keep_writing(&self, member: usize) {
        let mut random = random::for_part(self.plan.seed, 20 + member as u64);
        let mut request = Connect::new_session(self.plan.tick * 20);
        loop {
            match Client::connect_timeout(self.members[member], &request, self.plan.tick) {
                Ok(client) if client.session.id == 0 => {
                    request = Connect::new_session(self.plan.tick * 20)
                }
                Ok(client) => {
                    request = Connect::resume(&client.session);
                    let _connection_ended = self.write_on(client, member, &mut random);
                }
                Err(_) => {}
            }
            sleep(self.plan.write_interval() / 2);
        }
    }

    fn write_on(&self, mut client: Client, member: usize, random: &mut Rng) -> io::Result<()> {
        client.stream.set_read_timeout(Some(self.plan.sync_timeout() + self.plan.tick))?;
        loop {
            let bytes = if random.chance(10) { self.plan.write_bytes_max } else { 10 };
            let mut data = vec![0; random.usize(..=bytes)];
            random.fill(&mut data);
            let mut body = Encoder::default();
            body.string(WRITTEN).buffer(&data).int(-1);
            let sent_at = now();
            let reply = client.ask(op::SET_DATA, &body.0);
            let zxid =
                reply.as_ref().ok().filter(|reply| reply.error == code::OK).map(|reply| reply.zxid);
            self.records.lock().writes.push(Write { member, sent_at, ended_at: now(), zxid });
            reply?;
            sleep(self.plan.write_interval() * random.u32(..=100) / 100);
        }
    }

    /// Behaves as ZooKeeper's client libraries do, but also moves without a reason, and sometimes
    /// pings late.
    fn hold_lock(&self, mut random: Rng) {
        let timeout = self.plan.tick * random.pick(&[2, 2, 3, 5, 10, 20]);
        let (end, moves_percent) =
            (now() + self.plan.tick * random.u32(..40), random.pick(&[0, 20]));
        let Ok(AcquiredLock { index: lock, mut connection, zxid }) =
            self.acquire(timeout, &mut random)
        else {
            return;
        };
        let session = connection.session.clone();
        // Members do not grant the longer one.
        let timeout_ms = session.timeout_ms * random.pick(&[1, 1, 10]);
        let resume = Connect { last_zxid: zxid, timeout_ms, ..Connect::resume(&session) };
        let renew = |sent_at| self.records.lock().locks[lock].renewed_at = sent_at;
        while now() < end {
            sleep(timeout * random.pick(&[5, 33, 33, 33, 90]) / 100);
            let sent_at = now();
            let stays = !random.chance(moves_percent);
            if stays
                && connection.send_as(xid::PING, op::PING, &[]).is_ok()
                && connection.receive().is_ok_and(|reply| reply.error == code::OK)
            {
                renew(sent_at);
                continue;
            }
            // The old connection stays open until there is a new one.
            while now() < end {
                let (member, sent_at) = (random.pick(&self.members), now());
                self.records.lock().locks[lock].move_to(member);
                match Client::connect_timeout(member, &resume, timeout / 3) {
                    Ok(refused) if refused.session.id == 0 => {
                        return self.records.lock().locks[lock].refused_at = Some(now());
                    }
                    Ok(resumed) => {
                        timeline::record(format_args!(
                            "session {:#x} moved to {member}",
                            session.id
                        ));
                        connection = resumed;
                        self.records.lock().locks[lock].resumed_at = now();
                        renew(sent_at);
                        break;
                    }
                    Err(_) => sleep(self.plan.tick / 4),
                }
            }
        }
        timeline::record(format_args!("the client of session {:#x} dies", session.id));
        if random.bool() {
            // Its machine fails, so the connection stays open.
            sleep(Duration::from_hours(24));
        }
    }

    /// Opens a session, and creates its ephemeral node.
    fn acquire(&self, timeout: Duration, random: &mut Rng) -> io::Result<AcquiredLock> {
        let member = random.pick(&self.members);
        let mut client =
            Client::connect_timeout(member, &Connect::new_session(timeout), timeout / 3)?;
        let (session, renewed_at) = (client.session.clone(), now());
        let mut body = Encoder::default();
        body.string(&format!("{LOCKS}/{:x}", session.id)).buffer(b"").open_acl();
        let reply = client.ask(op::CREATE, &body.int(create_mode::EPHEMERAL).0)?;
        if reply.error != code::OK {
            return Err(io::Error::other("the lock was refused"));
        }
        if self.plan.workload.has_local_sessions {
            coverage::count(Feature::LocalSessionUpgraded);
        }
        let id = session.id;
        timeline::record(format_args!("session {id:#x} has a lock at {member} for {timeout:?}"));
        let locks = &mut self.records.lock().locks;
        locks.push(Lock {
            session,
            process: Process::current(),
            renewed_at,
            resumed_at: renewed_at,
            refused_at: None,
            members: vec![(member, Duration::MAX)],
        });
        Ok(AcquiredLock { index: locks.len() - 1, connection: client, zxid: reply.zxid })
    }
}

struct AcquiredLock {
    /// The position in the recorded locks.
    index: usize,
    connection: Client,
    /// The transaction that created the lock's node.
    zxid: i64,
}
