//! Sessions on the server's own [`Leases`]. A session must not end while its client relies on it.
//!
//! Connections follow the frontend's two rules: they answer only within both leases, and nothing after a
//! silence of a whole timeout. They outlast every election.

use super::network::{End, Packet};
use super::simulation::{Simulation, server_id, trace};
use std::collections::BTreeMap;
use std::num::NonZeroU64;
use zk_leases::{Activity, Context, Leases, Output, Settings};
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::{ConnId, SessionId, Zxid};
use zk_zab::wire::{self, FromLeader, FromLearner, Ping, ProcessId};
use zk_zab::{Input, LeaderMessage, LearnerConn};

/// How often clients and members do their periodic work.
const STEP_MS: u64 = 20;

/// A client and its session, whose id is its index. Times are the simulation's.
#[derive(Default)]
pub(crate) struct Client {
    pub(crate) timeout_ms: u64,
    /// Between two packets.
    pub(crate) interval_ms: u64,
    pub(crate) is_dead: bool,
    pub(crate) member: usize,
    conn: Option<ConnId>,
    sent_at: u64,
    is_waiting: bool,
    /// When it sent the last packet that was answered.
    pub(crate) renewed_at: Option<u64>,
    pub(crate) longest_wait_ms: u64,
    pub(crate) ended_at: Option<u64>,
}

/// Times are the member's.
pub(crate) struct Connection {
    client: usize,
    read_at_ms: i64,
    lease_end_ms: i64,
    is_active: bool,
    has_packet: bool,
}

/// A member's part.
pub(crate) struct Frontend {
    leases: Leases,
    connections: BTreeMap<ConnId, Connection>,
    waiting: Vec<ConnId>,
    next_own_report: u64,
}

#[derive(Default)]
pub(crate) struct Sessions {
    pub(crate) clients: Vec<Client>,
    /// Members of the last release, which neither send nor read the newer fields.
    pub(crate) old_members: Vec<usize>,
    pub(crate) answers: u64,
    /// The transactions that end a session.
    closes: BTreeMap<Zxid, usize>,
    last_id: u64,
}

impl Sessions {
    pub(crate) fn add_client(&mut self, member: usize, timeout_ms: u64, interval_ms: u64) {
        self.clients.push(Client { member, timeout_ms, interval_ms, ..Client::default() });
    }

    fn next_id(&mut self) -> NonZeroU64 {
        self.last_id += 1;
        NonZeroU64::new(self.last_id).expect("a positive number")
    }
}

impl Simulation {
    pub(crate) fn has_sessions(&self) -> bool {
        !self.sessions.clients.is_empty()
    }

    pub(crate) fn start_frontend(&mut self, id: usize) {
        let settings = Settings {
            me: server_id(id),
            process: ProcessId(self.sessions.next_id()),
            tick_ms: self.params.tick_ms as i32,
            sync_limit_ms: (self.params.tick_ms * self.params.sync_limit) as i64,
        };
        let (leases, connections, waiting) = (Leases::new(settings), BTreeMap::new(), Vec::new());
        let rate = self.random.between(996, 1004);
        let member = &mut self.members[id];
        member.frontend = Some(Frontend { leases, connections, waiting, next_own_report: 0 });
        member.clock.jump(self.now, 0, rate);
        self.schedule_work(id);
    }

    fn schedule_work(&mut self, id: usize) {
        let incarnation = self.members[id].incarnation;
        self.schedule(self.now + STEP_MS, id, move |sim| {
            if sim.members[id].incarnation == incarnation {
                sim.schedule_work(id);
                sim.work(id);
            }
        });
    }

    /// Lets the clients send, from now on. One without an answer after two thirds of its timeout moves on.
    pub(crate) fn run_clients(&mut self) {
        for index in 0..self.sessions.clients.len() {
            let client = &mut self.sessions.clients[index];
            let waited_ms = self.now - client.sent_at;
            if client.is_waiting && waited_ms > client.timeout_ms * 2 / 3 {
                (client.member, client.conn) = ((client.member + 1) % self.members.len(), None);
                client.is_waiting = false;
            }
            if !client.is_dead && !client.is_waiting && waited_ms >= client.interval_ms {
                (client.sent_at, client.is_waiting) = (self.now, true);
                let (member, conn) = (client.member, client.conn);
                let new = ConnId(self.sessions.next_id().get());
                self.sessions.clients[index].conn.get_or_insert(new);
                self.schedule(self.now, member, move |sim| {
                    sim.read(member, index, conn.unwrap_or(new))
                });
            }
        }
        self.schedule(self.now + STEP_MS, None, Self::run_clients);
    }

    fn local_ms(&self, id: usize) -> i64 {
        self.members[id].clock.at(self.now).0 as i64
    }

    fn read(&mut self, id: usize, client: usize, conn: ConnId) {
        let (now_ms, timeout_ms) = (self.local_ms(id), self.sessions.clients[client].timeout_ms);
        let Some(frontend) = &mut self.members[id].frontend else { return };
        let new = Connection {
            client,
            read_at_ms: now_ms,
            lease_end_ms: 0,
            is_active: true,
            has_packet: true,
        };
        let connection = frontend.connections.entry(conn).or_insert(new);
        if now_ms < connection.read_at_ms + timeout_ms as i64 {
            (connection.read_at_ms, connection.is_active, connection.has_packet) =
                (now_ms, true, true);
            self.answer_or_wait(id, conn);
        }
    }

    fn answer_or_wait(&mut self, id: usize, conn: ConnId) {
        let frontend = self.members[id].frontend.as_mut().expect("the member is running");
        let connection = frontend.connections.get_mut(&conn).expect("connections stay");
        if !connection.has_packet {
            return;
        }
        if connection.read_at_ms >= connection.lease_end_ms.min(frontend.leases.own_end_ms()) {
            return frontend.waiting.push(conn);
        }

        connection.has_packet = false;
        let (index, client) = (connection.client, &mut self.sessions.clients[connection.client]);
        if client.conn == Some(conn) {
            (client.is_waiting, client.renewed_at) = (false, Some(client.sent_at));
            client.longest_wait_ms = client.longest_wait_ms.max(self.now - client.sent_at);
            self.sessions.answers += 1;
            trace!(self, "{id} answers session {index}");
            self.check_not_early(index);
        }
    }

    fn check_not_early(&self, index: usize) {
        let Client { renewed_at, ended_at, timeout_ms, .. } = self.sessions.clients[index];
        if let Some((renewed_at, ended_at)) = renewed_at.zip(ended_at) {
            assert!(
                ended_at >= renewed_at + timeout_ms,
                "session {index} of {timeout_ms} ms ended at {ended_at}, but was renewed at {renewed_at}"
            );
        }
    }

    /// The connections that `select` takes.
    fn activity(
        &mut self,
        id: usize,
        mut select: impl FnMut(ConnId, &mut Connection) -> bool,
    ) -> Vec<Activity> {
        let connections = self.members[id].frontend.iter_mut().flat_map(|one| &mut one.connections);
        let active = connections.filter_map(|(conn, connection)| {
            let (session, at_ms) = (SessionId(connection.client as i64), connection.read_at_ms);
            let timeout_ms = self.sessions.clients[connection.client].timeout_ms as i32;
            select(*conn, connection).then_some(Activity {
                conn: *conn,
                session,
                timeout_ms,
                at_ms,
            })
        });
        active.collect()
    }

    fn take_activity(&mut self, id: usize) -> Vec<Activity> {
        self.activity(id, |_, connection| std::mem::take(&mut connection.is_active))
    }

    /// What the engine does after each batch of events.
    fn work(&mut self, id: usize) {
        let (now, now_ms, member) = (self.now, self.local_ms(id), &mut self.members[id]);
        let (Some(frontend), Some(zab)) = (&mut member.frontend, &member.zab) else { return };
        frontend.leases.pass_time(now_ms);
        if !member.serving {
            return;
        }
        let waiting = std::mem::take(&mut frontend.waiting);
        let reports_to_self = member.leading_epoch.is_some() && now >= frontend.next_own_report;
        if reports_to_self {
            frontend.next_own_report = now + zab.ping_interval_ms();
            let active = self.take_activity(id);
            self.step_leases(id, |leases, cx| leases.report_to_self(cx, now_ms, active));
        }
        if !waiting.is_empty() {
            let active = self.activity(id, |conn, _| waiting.contains(&conn));
            self.step_leases(id, |leases, cx| leases.report_waiting(cx, active));
        }

        if self.step_leases(id, |leases, cx| leases.needs_round(cx.zab)) == Some(true) {
            self.input(id, Input::Confirm);
        }
        self.step_leases(id, Leases::grant_confirmed);
        self.close_expired(id);
    }

    fn close_expired(&mut self, id: usize) {
        let expired =
            self.step_leases(id, |leases, cx| leases.tracker.expired(leases.clock.at(cx.now_ms)));
        for session in expired.unwrap_or_default() {
            let close = |leases: &mut Leases, cx: Context<'_>| {
                let zxid = cx.zab.next_zxid(0)?;
                leases.tracker.close_if_expired(session, leases.clock.at(cx.now_ms)).then_some(zxid)
            };
            if let Some(zxid) = self.step_leases(id, close).flatten() {
                trace!(self, "{id} closes session {} with {zxid}", session.0);
                self.sessions.closes.insert(zxid, session.0 as usize);
                self.propose_at(id);
            }
        }
    }

    /// Ends the session that this committed transaction closes, if any.
    pub(crate) fn end_session(&mut self, zxid: Zxid) {
        if let Some(index) = self.sessions.closes.remove(&zxid) {
            self.sessions.clients[index].ended_at.get_or_insert(self.now);
            self.check_not_early(index);
        }
    }

    pub(crate) fn start_term(&mut self, id: usize) {
        for zxid in Vec::from_iter(self.members[id].tree.iter().map(|txn| txn.zxid)) {
            self.end_session(zxid);
        }
        let open = self.sessions.clients.iter().zip(0..).filter(|(one, _)| one.ended_at.is_none());
        let open = Vec::from_iter(open.map(|(one, id)| (SessionId(id), one.timeout_ms as i32)));
        self.step_leases(id, |leases, cx| leases.start_term(cx, open.into_iter()));
    }

    pub(crate) fn end_leases(&mut self, id: usize) {
        let now_ms = self.local_ms(id);
        let Some(frontend) = &mut self.members[id].frontend else { return };
        frontend.leases.end_role(now_ms);
        for (conn, connection) in &mut frontend.connections {
            connection.lease_end_ms = connection.lease_end_ms.min(frontend.leases.own_end_ms());
            // A closed connection is reported only once.
            connection.is_active |= self.sessions.clients[connection.client].conn == Some(*conn);
        }
    }

    pub(crate) fn answer_ping(&mut self, id: usize, round: i64, wants_report: bool) {
        let active = wants_report.then(|| self.take_activity(id));
        self.step_leases(id, |leases, cx| leases.answer_ping(cx, round, active));
    }

    pub(crate) fn receive_heartbeat(&mut self, id: usize, heartbeat: wire::LeaderHeartbeat) {
        let ping = heartbeat.ping;
        self.input(id, Input::LeaderActive);
        self.step_leases(id, |leases, cx| leases.receive_heartbeat(cx, heartbeat));
        if let Some(Ping { round, wants_report }) = ping {
            self.input(
                id,
                Input::FromLeader { message: LeaderMessage::Ping { round, wants_report } },
            );
        }
    }

    pub(crate) fn receive_from_learner(
        &mut self,
        id: usize,
        conn: LearnerConn,
        message: FromLearner,
    ) {
        self.input(id, Input::LearnerActive { conn });
        let Some(from) = self.members[id].zab.as_ref().and_then(|zab| zab.learner_id(conn)) else {
            return;
        };
        let relays = self.members[id].leader.is_some();
        match message {
            FromLearner::Heartbeat(heartbeat) => {
                self.input(id, Input::PingAnswered { conn, round: heartbeat.round });
                self.step_leases(id, |leases, cx| match heartbeat.report {
                    Some(report) if relays => leases.relay_report(cx, conn, report),
                    Some(report) => leases.apply_report(cx, conn, from, report),
                    None => {}
                });
            }
            FromLearner::LeaseTable(table) if !relays => {
                self.step_leases(id, |leases, cx| leases.receive_table(cx, from, *table));
            }
            _ => {}
        }
    }

    /// Runs a step of a member's leases, and executes its outputs. `None` if the member has none.
    pub(crate) fn step_leases<T>(
        &mut self,
        id: usize,
        step: impl FnOnce(&mut Leases, Context<'_>) -> T,
    ) -> Option<T> {
        let (now_ms, member) = (self.local_ms(id), &mut self.members[id]);
        let (frontend, zab) = (member.frontend.as_mut()?, member.zab.as_ref()?);
        let cx = Context {
            zab,
            now_ms,
            has_apache_member: false,
            voters: Dialect::OWN,
            is_member_missing: false,
        };
        let result = step(&mut frontend.leases, cx);

        for output in std::mem::take(&mut frontend.leases.outputs) {
            self.execute_for_leases(id, output);
        }
        Some(result)
    }

    fn execute_for_leases(&mut self, id: usize, output: Output) {
        let member = &mut self.members[id];
        let (Some(frontend), Some(zab)) = (&mut member.frontend, &member.zab) else { return };
        match output {
            Output::ToLeader(mut message) => {
                let Some(conn) = member.leader_conn else { return };
                if self.has_old_end(conn) {
                    match &mut message {
                        FromLearner::Heartbeat(beat) => {
                            beat.report.iter_mut().for_each(|one| one.process = None)
                        }
                        FromLearner::LeaseTable(table) => {
                            table.leases.iter_mut().for_each(|one| one.holder = None)
                        }
                        _ => {}
                    }
                }
                self.send(conn, End::Leader, Packet::ForLeases(message));
            }
            Output::ToLearner(conn, FromLeader::Heartbeat(mut beat))
                if zab.learner_id(conn).is_some() =>
            {
                if self.has_old_end(conn) {
                    let (wire::Leases::All(leases) | wire::Leases::Renewed(leases)) =
                        &mut beat.leases;
                    leases.iter_mut().for_each(|one| one.holder = None);
                    beat.grants.iter_mut().for_each(|one| one.spans_ping = false);
                }
                self.send(conn, End::Learner, Packet::Heartbeat(beat));
            }
            Output::Granted(leases) => {
                for (conn, end_ms) in &leases {
                    let connection = frontend.connections.get_mut(conn).expect("connections stay");
                    connection.lease_end_ms = connection.lease_end_ms.max(*end_ms);
                }
                leases.into_iter().for_each(|(conn, _)| self.answer_or_wait(id, conn));
            }
            Output::Refused(conn) => {
                frontend
                    .connections
                    .entry(conn)
                    .and_modify(|connection| connection.is_active = true);
            }
            Output::ToLearner(..) | Output::Confirmed(_) | Output::Inherited(_) => {}
        }
    }

    fn has_old_end(&self, conn: LearnerConn) -> bool {
        let ends = self
            .network
            .connections
            .get(&conn)
            .map(|one| [End::Leader, End::Learner].map(|end| one[end].member));
        ends.into_iter().flatten().any(|member| self.sessions.old_members.contains(&member))
    }
}
