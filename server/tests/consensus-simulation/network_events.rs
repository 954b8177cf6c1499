//! How messages arrive, and how connections open, progress and end.

use super::disk::Tree;
use super::network::{End, Network, Packet};
use super::simulation::{Simulation, server_id};
use zk_leases::Leases;
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::Zxid;
use zk_protocol::server_list::Role;
use zk_zab::{Input, LeaderMessage, LearnerConn, LearnerMessage, Notification, ZabState};

impl Simulation {
    /// Whether each end takes the other for an Apache server: every proposal has its ACK and COMMIT. Such a
    /// member would promise less for sessions.
    pub(crate) fn is_like_apache(&self, conn: LearnerConn) -> bool {
        conn.0.is_multiple_of(3) && !self.has_sessions()
    }

    /// Sends an election notification. It replaces an earlier one that has not arrived.
    pub(crate) fn send_notification(&mut self, from: usize, to: usize, notification: Notification) {
        let replaced = self.network.notifications.insert((from, to), notification);
        if replaced.is_none() {
            let at = self.now + self.delay();
            self.schedule(at, to, move |sim| sim.deliver_notification(from, to));
        }
    }

    fn deliver_notification(&mut self, from: usize, to: usize) {
        if !self.network.notifications.contains_key(&(from, to)) {
            return;
        }
        let is_reachable = self.members[to].is_up() && !self.network.is_blocked(from, to);
        let is_lost = self.random.chance(self.params.notification_loss);
        if !is_reachable && !is_lost {
            // The server sends the latest notification once it is connected again.
            let retry = self.now + self.random.between(20, 200);
            return self.schedule(retry, to, move |sim| sim.deliver_notification(from, to));
        }
        let notification = self.network.notifications.remove(&(from, to));
        if is_lost {
            return;
        }
        let Some(notification) = notification else {
            return;
        };
        let from = server_id(from);
        if self.random.chance(self.params.notification_duplication) {
            let again = self.now + self.random.between(1, 1000);
            let notification = notification.clone();
            self.schedule(again, to, move |sim| {
                sim.input(to, Input::Notification { from, notification });
            });
        }
        self.input(to, Input::Notification { from, notification });
    }

    /// Sends a packet to one end of a connection.
    pub(crate) fn send(&mut self, conn: LearnerConn, to: End, packet: Packet) {
        self.send_after(0, conn, to, packet);
    }

    fn send_after(&mut self, ms: u64, conn: LearnerConn, to: End, mut packet: Packet) {
        if let Packet::FromLearner(LearnerMessage::Info { dialect, .. })
        | Packet::FromLeader(LeaderMessage::Info { dialect, .. }) = &mut packet
        {
            *dialect = if self.is_like_apache(conn) { Dialect::Apache35 } else { Dialect::OWN };
        }
        let mut at = self.now + ms + self.delay();
        if let Packet::Snapshot(_, tree, _) = &packet {
            at += self.transfer_ms(tree);
        }
        if let Some(connection) = self.network.connections.get_mut(&conn)
            && !connection.is_broken
            && let Some(arrival) = connection[to].push(at, packet)
        {
            let receiver = connection[to].member;
            self.schedule(arrival, receiver, move |sim| sim.deliver_packet(conn, to));
        }
    }

    /// How long it takes to send a snapshot.
    pub(crate) fn transfer_ms(&self, tree: &Tree) -> u64 {
        self.params.snapshot_ms + tree.len() as u64 / 4
    }

    /// Reports the progress of a snapshot or log transfer to both ends, until it ends at `end`.
    pub(crate) fn continue_transfer(&mut self, conn: LearnerConn, end: u64, zxid: Zxid) {
        let Some(connection) = self.network.connections.get(&conn) else {
            return;
        };
        let (leader, learner) = (connection[End::Leader].member, connection[End::Learner].member);
        if !connection[End::Leader].is_open || connection.is_broken {
            return;
        }
        if self.now >= end {
            return self.input(leader, Input::TransferSent { conn, zxid });
        }
        let interval = self.params.tick_ms / 2;
        let next = self.now + interval;
        let is_blocked = self.network.is_blocked(leader, learner);
        let (at, end) = if is_blocked { (next, end + interval) } else { (next.min(end), end) };
        self.schedule(at, leader, move |sim| sim.continue_transfer(conn, end, zxid));
        if is_blocked {
            return;
        }
        self.input(leader, Input::LearnerActive { conn });
        if self.members[learner].leader_conn == Some(conn) {
            self.input(learner, Input::LeaderActive);
        }
    }

    fn deliver_packet(&mut self, conn: LearnerConn, to: End) {
        let now = self.now;
        let Network { connections, blocked, .. } = &mut self.network;
        let Some(connection) = connections.get_mut(&conn) else {
            return;
        };
        let (sender, receiver) = (connection[to.other()].member, connection[to].member);
        let arrives = move |sim: &mut Simulation| sim.deliver_packet(conn, to);
        if blocked.contains(&(sender, receiver)) {
            // TCP retransmits until the network heals.
            return self.schedule(now + 50, receiver, arrives);
        }
        let is_sender_open = connection[to.other()].is_open;
        let is_tampered = connection.is_tampered;
        let endpoint = &mut connection[to];
        let is_open = endpoint.is_open;
        let packet = endpoint.pop(now);
        let next = endpoint.incoming.front().map(|(at, _)| (*at).max(now));
        endpoint.is_scheduled = next.is_some();
        if let Some(next) = next {
            self.schedule(next, receiver, arrives);
        }
        let Some(packet) = packet else {
            return;
        };
        if !is_open {
            // A running machine resets a connection that it has closed. A crashed one is silent.
            if self.members[receiver].is_up() && is_sender_open {
                let at = self.now + self.delay();
                self.disconnect_at(at, conn, to.other());
            }
            return;
        }
        match packet {
            Packet::FromLearner(message) => {
                self.input(receiver, Input::FromLearner { conn, message });
            }
            Packet::PingAnswer { round } => {
                self.input(receiver, Input::LearnerActive { conn });
                self.input(receiver, Input::PingAnswered { conn, round });
            }
            Packet::FromLeader(message) => {
                if let LeaderMessage::Proposals(batch) = &message {
                    self.counters.received_batches += u64::from(batch.count() > 1);
                }
                let names_dialect = matches!(message, LeaderMessage::Info { .. });
                self.receive_from_leader(receiver, Input::FromLeader { message }, is_tampered);
                if names_dialect {
                    self.step_leases(receiver, Leases::send_table);
                }
            }
            Packet::Heartbeat(heartbeat) => self.receive_heartbeat(receiver, *heartbeat),
            Packet::ForLeases(message) => self.receive_from_learner(receiver, conn, message),
            Packet::Snapshot(zxid, tree, config) => {
                self.members[receiver].received_tree = Some(tree);
                self.receive_from_leader(receiver, Input::Snapshot { zxid, config }, is_tampered);
            }
            Packet::Fin => self.disconnect(conn, to),
        }
    }

    /// One end learns at `time` that the connection has ended.
    pub(crate) fn disconnect_at(&mut self, time: u64, conn: LearnerConn, end: End) {
        if let Some(connection) = self.network.connections.get(&conn) {
            let member = connection[end].member;
            self.schedule(time, member, move |sim| sim.disconnect(conn, end));
        }
    }

    fn disconnect(&mut self, conn: LearnerConn, end: End) {
        let Some(connection) = self.network.connections.get(&conn) else {
            return;
        };
        let id = connection[end].member;
        if !connection[end].is_open {
            return;
        }
        self.close(conn, end);
        if end == End::Leader {
            self.input(id, Input::LearnerDisconnected { conn });
        } else if self.members[id].leader_conn == Some(conn) {
            self.members[id].leader_conn = None;
            self.input(id, Input::LeaderDisconnected);
        }
    }

    /// Closes one end. The other end notices after all packets in flight, or loses them.
    pub(crate) fn close(&mut self, conn: LearnerConn, end: End) {
        let is_reset = self.random.chance(30);
        let Some(connection) = self.network.connections.get_mut(&conn) else {
            return;
        };
        if !connection[end].is_open {
            return;
        }
        connection[end].is_open = false;
        let other = &mut connection[end.other()];
        if !other.is_open {
            self.network.connections.remove(&conn);
            return;
        }
        if is_reset {
            other.incoming.clear();
        }
        self.send(conn, end.other(), Packet::Fin);
    }

    /// Breaks a connection: the packets in flight are lost, and each end notices later or never.
    pub(crate) fn break_connection(&mut self, conn: LearnerConn) {
        let Some(connection) = self.network.connections.get_mut(&conn) else {
            return;
        };
        connection.is_broken = true;
        connection[End::Leader].incoming.clear();
        connection[End::Learner].incoming.clear();
        let unaware = self.random.between(0, 3);
        for end in [End::Leader, End::Learner] {
            let at = self.now + self.random.between(0, 300);
            if unaware != end as u64 {
                self.disconnect_at(at, conn, end);
            }
        }
    }

    /// Tries to connect a member to a leader, until `deadline`.
    pub(crate) fn connect(&mut self, id: usize, attempt: u64, leader: usize, deadline: u64) {
        if self.members[id].connect_attempt != attempt || !self.members[id].is_up() {
            return;
        }
        if let Some(leader) = self.reachable_leader(id, leader, deadline) {
            let conn = self.network.open(id, leader);
            self.members[id].leader_conn = Some(conn);
            self.watch_heartbeats(conn, false);
            if self.random.chance(self.params.stale_connections) {
                self.add_stale_connection(id);
            }
            if self.params.wanted_snapshots > 0 && self.random.chance(self.params.wanted_snapshots)
            {
                self.input(id, Input::SnapshotWanted);
            }
            self.input(id, Input::LeaderConnected);
        } else if self.now >= deadline {
            self.input(id, Input::LeaderUnreachable { is_refused: false });
        } else {
            let retry = self.now + self.random.between(10, 40);
            self.schedule(retry, id, move |sim| sim.connect(id, attempt, leader, deadline));
        }
    }

    /// Tells the leader's end if the learner's heartbeats have ended for good.
    fn watch_heartbeats(&mut self, conn: LearnerConn, was_dead: bool) {
        let Some(connection) = self.network.connections.get(&conn) else {
            return;
        };
        let leader = connection[End::Leader].member;
        if self.is_like_apache(conn) || !connection[End::Leader].is_open {
            return;
        }
        if was_dead {
            return self.input(leader, Input::LearnerSilent { conn });
        }

        let is_dead = connection.is_broken || !connection[End::Learner].is_open;
        let at = self.now + self.params.tick_ms * self.params.sync_limit;
        self.schedule(at, leader, move |sim| sim.watch_heartbeats(conn, is_dead));
    }

    /// The member that accepts the connection. In the first half of the time, an observer usually
    /// tries only observer masters.
    fn reachable_leader(&mut self, id: usize, leader: usize, deadline: u64) -> Option<usize> {
        if self.params.observer_masters && self.is_observer(id) && self.random.chance(80) {
            let masters = (0..self.members.len())
                .filter(|other| self.is_observer_master(*other) && self.can_connect(id, *other))
                .collect::<Vec<_>>();
            if !masters.is_empty() {
                self.counters.observer_master_connections += 1;
                return Some(self.random.pick(&masters));
            }
            if self.now + self.params.connect_ms / 2 < deadline {
                return None;
            }
        }
        let accepts = self.members[leader].accepts_learners && self.can_connect(id, leader);
        accepts.then_some(leader)
    }

    fn can_connect(&self, from: usize, to: usize) -> bool {
        self.members[to].is_up()
            && !self.network.is_blocked(from, to)
            && !self.network.is_blocked(to, from)
    }

    fn is_observer_master(&self, id: usize) -> bool {
        self.members[id].zab.as_ref().is_some_and(|zab| {
            let is_serving = matches!(zab.state(), ZabState::Learning { serving: true, .. });
            is_serving && zab.role() == Role::Participant
        })
    }

    /// The leader receives the first message of a connection that the learner abandoned before the
    /// current one. False if the member has no leader.
    pub(crate) fn add_stale_connection(&mut self, id: usize) -> bool {
        let member = &self.members[id];
        let (Some(zab), Some(leader), Some(_)) = (&member.zab, member.leader, member.leader_conn)
        else {
            return false;
        };
        let info = LearnerMessage::Info {
            id: server_id(id),
            role: zab.role(),
            accepted_epoch: zab.accepted_epoch(),
            config_version: zab.config().version.0,
            dialect: Dialect::OWN,
        };
        let conn = self.network.open(id, leader);
        let connection = self.network.connections.get_mut(&conn).expect("open");
        connection[End::Learner].is_open = false;
        let ms = self.random.between(0, 2 * self.params.tick_ms);
        self.send_after(ms, conn, End::Leader, Packet::FromLearner(info));
        self.send_after(ms, conn, End::Leader, Packet::Fin);
        true
    }
}
