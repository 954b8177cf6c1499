//! Simulates the rule of [`SessionTracker`] with everything that delays or loses reports: a leader,
//! two followers, an observer of the first one, and clients that ping, fall silent, move and
//! request other timeouts. Members answer clients by the rules of the frontend and of the engine's lease.

use super::*;
use std::collections::{HashMap, VecDeque};

const TICK_MS: i64 = 1000;
const SYNC_MS: i64 = 5 * TICK_MS;
const STEP_MS: i64 = 10;
const DELAY_MAX_MS: i64 = 50;
const LEADER: usize = 0;
const MEMBERS: usize = 4;
/// The member that each member learns from.
const MASTERS: [usize; MEMBERS] = [LEADER, LEADER, LEADER, 1];
const CLIENTS: usize = 12;
const SEEDS: u64 = 60;

struct Random(u64);

impl Random {
    fn below(&mut self, end: i64) -> i64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        i64::try_from(self.0 >> 33).unwrap() % end
    }

    fn once_in(&mut self, times: i64) -> bool {
        self.below(times) == 0
    }
}

enum ToMaster {
    Report(i64, Vec<(SessionId, i32)>),
    /// A client wants to resume its session at another member.
    Revalidate(usize, SessionId, i32),
}

enum FromMaster {
    Ping(i64),
    Revalidated(usize, SessionId, i32),
}

/// Messages in order, each with its time of arrival.
struct Queue<M>(VecDeque<(i64, M)>);

impl<M> Queue<M> {
    fn send(&mut self, at_ms: i64, message: M) {
        let last_ms = self.0.back().map_or(0, |(at_ms, _)| *at_ms);
        self.0.push_back((at_ms.max(last_ms), message));
    }

    fn next(&mut self, now_ms: i64) -> Option<M> {
        let (_, message) = self.0.pop_front_if(|(at_ms, _)| *at_ms <= now_ms)?;
        Some(message)
    }
}

struct Member {
    to_master: Queue<ToMaster>,
    from_master: Queue<FromMaster>,
    /// Sessions that were active since the last report.
    active_sessions: HashMap<SessionId, i32>,
    observer_sessions: ObserverSessions<usize>,
    /// When it last received a message of its master, and its master one of it.
    last_received_ms: i64,
    master_last_received_ms: i64,
    stalled_until_ms: i64,
    /// Its messages and those to it are lost.
    is_partitioned: bool,
    /// Its master has closed the connection.
    is_disconnected: bool,
    /// It has stopped, and restarts then.
    restarts_ms: Option<i64>,
}

impl Member {
    fn new(now_ms: i64) -> Self {
        Member {
            to_master: Queue(VecDeque::new()),
            from_master: Queue(VecDeque::new()),
            active_sessions: HashMap::new(),
            observer_sessions: ObserverSessions::default(),
            last_received_ms: now_ms,
            master_last_received_ms: now_ms,
            stalled_until_ms: 0,
            is_partitioned: false,
            is_disconnected: false,
            restarts_ms: None,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Location {
    Disconnected,
    At(usize),
    /// At a replaced leader that does not know it.
    AtOldLeader {
        until_ms: i64,
    },
}

struct Client {
    session: SessionId,
    created_timeout_ms: i32,
    timeout_ms: i32,
    /// Requested when it connects.
    requested_timeout_ms: i32,
    location: Location,
    /// When it sent the last packet that was answered.
    answered_ms: i64,
    /// When its session would expire by the timeout that it last requested, answered or not.
    requested_expiry_ms: i64,
    /// It sends nothing any more.
    dead: bool,
}

struct World {
    now_ms: i64,
    random: Random,
    faults: bool,
    /// Only one fault at a time: before the next one, all members have recovered.
    next_fault_ms: i64,
    tracker: SessionTracker,
    members: Vec<Member>,
    clients: Vec<Client>,
    next_session: i64,
    expired_count: usize,
}

fn id(member: usize) -> ServerId {
    ServerId(member as i64)
}

impl World {
    fn new(seed: u64) -> Self {
        let mut world = World {
            now_ms: 0,
            random: Random(seed),
            faults: !seed.is_multiple_of(3),
            next_fault_ms: 0,
            tracker: SessionTracker::new(1000),
            members: (0..MEMBERS).map(|_| Member::new(0)).collect(),
            clients: Vec::new(),
            next_session: 0,
            expired_count: 0,
        };
        for _ in 0..CLIENTS {
            let client = world.new_client();
            world.clients.push(client);
        }
        world
    }

    fn arrival(&mut self) -> i64 {
        self.now_ms + 1 + self.random.below(DELAY_MAX_MS)
    }

    fn any_timeout(&mut self) -> i32 {
        2000 + i32::try_from(self.random.below(6000)).unwrap()
    }

    fn new_client(&mut self) -> Client {
        self.next_session += 1;
        let session = SessionId(self.next_session);
        let timeout_ms = self.any_timeout();
        self.tracker.add(session, timeout_ms, self.now_ms);
        self.tracker.set_owner(session, id(LEADER));
        Client {
            session,
            created_timeout_ms: timeout_ms,
            timeout_ms,
            requested_timeout_ms: timeout_ms,
            location: Location::At(LEADER),
            answered_ms: self.now_ms,
            requested_expiry_ms: 0,
            dead: false,
        }
    }

    fn run(&mut self) {
        while self.now_ms < 100 * TICK_MS {
            self.now_ms += STEP_MS;
            if self.faults {
                self.inject_fault();
            }
            for client in 0..CLIENTS {
                self.step_client(client);
            }
            for member in (1..MEMBERS).rev() {
                self.step_member(member);
            }
            self.step_leader();
        }
    }

    fn step_client(&mut self, number: usize) {
        let now_ms = self.now_ms;
        let client = &mut self.clients[number];
        if client.dead {
            return;
        }
        let silent_ms = now_ms - client.answered_ms;
        match client.location {
            Location::Disconnected if self.random.once_in(30) => {
                let member = usize::try_from(self.random.below(4)).unwrap();
                self.connect_client(number, member);
            }
            Location::Disconnected => {}
            _ if self.random.once_in(2000) => client.dead = true,
            _ if self.random.once_in(1000) => {
                client.location = Location::Disconnected;
                // Another program resumes the session, once the first one's packets are reported.
                if self.random.once_in(2) && silent_ms > TICK_MS {
                    let wanted_ms = self.any_timeout();
                    self.clients[number].requested_timeout_ms = wanted_ms;
                }
            }
            _ if !self.random.once_in(100) => {}
            // The frontend closes the connection instead of answering.
            _ if silent_ms >= i64::from(client.timeout_ms) => {
                client.location = Location::Disconnected
            }
            Location::At(member) => {
                let at = &mut self.members[member];
                // The engine's lease.
                if member != LEADER && now_ms >= at.last_received_ms + SYNC_MS {
                    client.location = Location::Disconnected;
                    return;
                }
                client.answered_ms = now_ms;
                at.active_sessions.insert(client.session, client.timeout_ms);
            }
            Location::AtOldLeader { until_ms } if now_ms < until_ms => client.answered_ms = now_ms,
            Location::AtOldLeader { .. } => client.location = Location::Disconnected,
        }
    }

    /// A client connects to a member to resume its session.
    fn connect_client(&mut self, number: usize, member: usize) {
        let client = &mut self.clients[number];
        let (session, timeout_ms) = (client.session, client.requested_timeout_ms);
        // From now on it may get the timeout that it requests.
        client.timeout_ms = client.timeout_ms.min(timeout_ms);
        client.requested_expiry_ms = self.now_ms + i64::from(timeout_ms);
        let at = &self.members[member];
        let asks =
            at.restarts_ms.is_none() && !at.is_partitioned && at.stalled_until_ms <= self.now_ms;
        if member == LEADER {
            self.revalidate(number, session, timeout_ms, LEADER);
        } else if asks {
            let at_ms = self.arrival();
            let up = &mut self.members[member].to_master;
            up.send(at_ms, ToMaster::Revalidate(number, session, timeout_ms));
        }
    }

    fn revalidate(&mut self, number: usize, session: SessionId, timeout_ms: i32, owner: usize) {
        let valid = self.tracker.touch(session, timeout_ms, self.now_ms)
            && self.tracker.set_owner(session, id(owner));
        if !valid {
            return;
        }
        if owner == LEADER {
            self.resume_session(number, session, timeout_ms, LEADER);
        } else {
            self.send_to(owner, FromMaster::Revalidated(number, session, timeout_ms));
        }
    }

    fn send_to(&mut self, member: usize, message: FromMaster) {
        let at_ms = self.arrival();
        let member = &mut self.members[member];
        if !member.is_partitioned && !member.is_disconnected {
            member.from_master.send(at_ms, message);
        }
    }

    /// The client resumes its session, at most with the timeout that it was created with: a new
    /// leader knows no other.
    fn resume_session(
        &mut self,
        number: usize,
        session: SessionId,
        timeout_ms: i32,
        member: usize,
    ) {
        let now_ms = self.now_ms;
        let client = &mut self.clients[number];
        if client.session == session && client.location == Location::Disconnected && !client.dead {
            client.location = Location::At(member);
            client.timeout_ms = timeout_ms.min(client.created_timeout_ms);
            client.answered_ms = now_ms;
            let active = &mut self.members[member].active_sessions;
            active.insert(session, client.timeout_ms);
        }
    }

    fn step_member(&mut self, member: usize) {
        let now_ms = self.now_ms;
        if let Some(back_ms) = self.members[member].restarts_ms {
            if now_ms >= back_ms && self.members[MASTERS[member]].restarts_ms.is_none() {
                self.members[member] = Member::new(now_ms);
            }
            return;
        }
        if self.members[MASTERS[member]].restarts_ms.is_some() {
            self.stop_member(member);
            return;
        }
        if now_ms < self.members[member].stalled_until_ms {
            return;
        }
        let at = &self.members[member];
        if now_ms >= at.last_received_ms + SYNC_MS || (at.is_disconnected && !at.is_partitioned) {
            self.stop_member(member);
            return;
        }
        while let Some(message) = self.members[member].from_master.next(now_ms) {
            self.members[member].last_received_ms = now_ms;
            match message {
                FromMaster::Ping(ping) => {
                    self.members[member].observer_sessions.set_last_ping(ping);
                    self.ping_learners(member, ping);
                    let active = self.members[member].active_sessions.drain().collect();
                    self.report(member, active);
                }
                FromMaster::Revalidated(number, session, timeout_ms) => {
                    let is_here = self.clients[number].location == Location::Disconnected;
                    let observer = member + 2;
                    let through = observer < MEMBERS && self.random.once_in(2);
                    if is_here && through && self.members[observer].restarts_ms.is_none() {
                        let observer_sessions = &mut self.members[member].observer_sessions;
                        observer_sessions.add_session(observer, session, timeout_ms);
                        self.send_to(
                            observer,
                            FromMaster::Revalidated(number, session, timeout_ms),
                        );
                    } else if is_here {
                        self.resume_session(number, session, timeout_ms, member);
                    }
                }
            }
        }
        for observer in (1..MEMBERS).filter(|other| MASTERS[*other] == member) {
            if self.disconnect_if_silent(observer) {
                self.members[member].observer_sessions.remove_observer(observer, 0);
            }
            while let Some(message) = self.receive_from(observer) {
                match message {
                    ToMaster::Report(ping, touched) => {
                        self.members[member].observer_sessions.report(observer, ping, touched);
                        self.report(member, Vec::new());
                    }
                    // In this simulation, observers ask through their masters.
                    ToMaster::Revalidate(..) => {}
                }
            }
        }
    }

    fn ping_learners(&mut self, master: usize, ping: i64) {
        for observer in (1..MEMBERS).filter(|other| MASTERS[*other] == master) {
            self.send_to(observer, FromMaster::Ping(ping));
        }
    }

    fn report(&mut self, member: usize, mut touched: Vec<(SessionId, i32)>) {
        let at_ms = self.arrival();
        let member = &mut self.members[member];
        let (ping, relayed) = member.observer_sessions.take_report();
        touched.extend(relayed);
        if !member.is_partitioned && !member.is_disconnected {
            member.to_master.send(at_ms, ToMaster::Report(ping, touched));
        }
    }

    fn receive_from(&mut self, member: usize) -> Option<ToMaster> {
        let member = &mut self.members[member];
        let message = member.to_master.next(self.now_ms)?;
        member.master_last_received_ms = self.now_ms;
        Some(message)
    }

    /// Closes the connection of a member that was silent for too long. Returns whether it did.
    fn disconnect_if_silent(&mut self, member: usize) -> bool {
        let member = &mut self.members[member];
        let silent = self.now_ms > member.master_last_received_ms + SYNC_MS;
        if member.is_disconnected || !silent {
            return false;
        }
        member.is_disconnected = true;
        member.to_master.0.clear();
        member.from_master.0.clear();
        true
    }

    /// A member stops serving and loses its clients.
    fn stop_member(&mut self, member: usize) {
        for client in &mut self.clients {
            if client.location == Location::At(member) {
                client.location = Location::Disconnected;
            }
        }
        // Its learners notice by its silence.
        self.members[member].restarts_ms = Some(self.now_ms + 2 * SYNC_MS);
    }

    fn step_leader(&mut self) {
        let now_ms = self.now_ms;
        if now_ms < self.members[LEADER].stalled_until_ms {
            return;
        }
        for member in (1..MEMBERS).filter(|member| MASTERS[*member] == LEADER) {
            if self.disconnect_if_silent(member) {
                self.tracker.extend_sessions_of_lost_member(id(member), now_ms);
            }
            while let Some(message) = self.receive_from(member) {
                match message {
                    ToMaster::Report(ping, touched) => {
                        self.tracker.report(id(member), ping, touched, now_ms);
                    }
                    ToMaster::Revalidate(number, session, timeout_ms) => {
                        self.revalidate(number, session, timeout_ms, member);
                    }
                }
            }
        }
        let is_round = now_ms % (TICK_MS / 2) == 0;
        if is_round {
            self.ping_learners(LEADER, now_ms);
        }
        if is_round || self.tracker.next_check_ms().is_some_and(|at_ms| at_ms <= now_ms) {
            let active: Vec<_> = self.members[LEADER].active_sessions.drain().collect();
            self.tracker.report(id(LEADER), now_ms, active, now_ms);
        }
        for session in self.tracker.expired(now_ms) {
            if self.tracker.close_if_expired(session, now_ms) {
                self.expire_session(session);
            }
        }
    }

    fn expire_session(&mut self, session: SessionId) {
        let ended = |client: &Client| client.session == session;
        let number = self.clients.iter().position(ended).unwrap();
        let client = &self.clients[number];
        let early_ms = client.answered_ms + i64::from(client.timeout_ms) - self.now_ms;
        assert!(early_ms <= 0, "session {session} ended {early_ms} ms early");
        let late_ms = (-early_ms).min(self.now_ms - client.requested_expiry_ms);
        assert!(self.faults || late_ms <= 2 * TICK_MS, "session {session} ended {late_ms} ms late");
        self.tracker.remove(session);
        self.clients[number] = self.new_client();
        self.expired_count += 1;
    }

    fn inject_fault(&mut self) {
        if self.now_ms < self.next_fault_ms || !self.random.once_in(300) {
            return;
        }
        self.next_fault_ms = self.now_ms + 5 * SYNC_MS;
        let member = 1 + usize::try_from(self.random.below(3)).unwrap();
        match self.random.below(14) {
            // Its engine is paused, but its clients are answered.
            0..5 => {
                let until_ms = self.now_ms + self.random.below(2 * SYNC_MS);
                self.members[member].stalled_until_ms = until_ms;
            }
            5..8 => self.members[member].is_partitioned = true,
            // It is killed, and its master notices the closed connection.
            8..11 => {
                self.stop_member(member);
                self.members[member].master_last_received_ms = 0;
            }
            11..13 => {
                let stood_still_ms = self.random.below(SYNC_MS);
                let leader = &mut self.members[LEADER];
                leader.stalled_until_ms = self.now_ms + stood_still_ms;
                self.tracker.postpone(stood_still_ms);
            }
            _ => self.change_leader(),
        }
    }

    /// Another member becomes the leader. Clients of the old leader don't know.
    fn change_leader(&mut self) {
        let until_ms = self.now_ms + SYNC_MS;
        self.tracker = SessionTracker::new(1000);
        for client in &mut self.clients {
            let timeout_ms = client.created_timeout_ms;
            self.tracker.add(client.session, timeout_ms, until_ms);
            client.location = match client.location {
                Location::At(LEADER) => Location::AtOldLeader { until_ms },
                Location::At(_) => Location::Disconnected,
                elsewhere => elsewhere,
            };
        }
        let now_ms = self.now_ms;
        self.members = (0..MEMBERS).map(|_| Member::new(now_ms)).collect();
    }
}

#[test]
fn no_session_ends_before_its_timeout_nor_long_after_it() {
    let mut ends = 0;
    for seed in 0..SEEDS {
        let run = std::panic::catch_unwind(|| {
            let mut world = World::new(seed);
            world.run();
            world.expired_count
        });
        ends += run.unwrap_or_else(|_| panic!("replay with seed {seed}"));
    }
    assert!(ends > 500, "only {ends} sessions ended");
}
