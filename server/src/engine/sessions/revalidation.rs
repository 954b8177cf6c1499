//! Revalidates sessions: a client may resume its session on another connection, to this member or
//! to another one. Source: `Leader.java` revalidateSession, `Learner.java` revalidate,
//! `ObserverMaster.java` revalidateLearnerSession.

use super::Sessions;
use crate::engine::consensus::Mode;
use zk_leases::FormerConnection;
use zk_protocol::dialect::Capability;
use zk_protocol::ids::{ConnId, ServerId, SessionId, Zxid};
use zk_protocol::txn::Resumption;
use zk_zab::LearnerConn;
use zk_zab::wire::{FromLeader, FromLearner};

/// A client's request to resume its session on a connection to this server.
#[derive(Clone, Copy)]
pub(crate) struct Revalidation {
    pub(crate) conn: ConnId,
    pub(crate) session: SessionId,
    pub(crate) timeout_ms: i32,
}

/// Where a revalidation came from.
#[derive(Clone, Copy)]
pub(crate) enum RevalidationOrigin {
    Client(ConnId),
    Learner(LearnerConn),
}

impl RevalidationOrigin {
    pub(crate) fn has(self, mode: &Mode, capability: Capability) -> bool {
        match self {
            RevalidationOrigin::Client(_) => true,
            RevalidationOrigin::Learner(conn) => mode.learner_link_has(conn, capability),
        }
    }
}

impl Sessions {
    /// The timeout that this member's tree records for the session. `None` if the session is not in
    /// the tree.
    pub(crate) fn first_timeout_ms(&self, session: SessionId) -> Option<i32> {
        self.frontend.replica.read().sessions().get(&session).copied()
    }

    /// Asks the leader to revalidate a session.
    pub(crate) fn forward_revalidation(
        &mut self,
        mode: &Mode,
        origin: RevalidationOrigin,
        session: SessionId,
        timeout_ms: i32,
    ) {
        if let Some(link) = mode.link() {
            // The leader accepts whatever this member forwards after the revalidation. But a local
            // session stays where it is, because the leader refuses it.
            if self.first_timeout_ms(session).is_some() {
                self.move_session(mode, origin, session);
            }
            link.queue(FromLearner::Revalidate { session, timeout_ms });
            let forwarded = &mut self.forwarded_revalidations;
            forwarded.entry(session).or_default().push_back(origin);
        }
    }

    /// Processes the leader's answer to the oldest forwarded revalidation of the session.
    pub(crate) fn finish_forwarded_revalidation(
        &mut self,
        mode: &Mode,
        session: SessionId,
        answer: Resumption,
    ) {
        let valid = answer != Resumption::Refused;
        let Some(origins) = self.forwarded_revalidations.get_mut(&session) else {
            return;
        };
        let (origin, newest) = (origins.pop_front(), origins.back().copied());
        if origins.is_empty() {
            self.forwarded_revalidations.remove(&session);
        }
        let Some(origin) = origin else {
            return;
        };
        if valid {
            // Another connection may have opened meanwhile.
            self.move_session(mode, origin, session);
        } else {
            self.session_observers.remove(&session);
        }
        self.answer_revalidation(mode, origin, session, answer);
        if valid && let Some(newest) = newest {
            self.move_session(mode, newest, session);
        }
    }

    /// From now on, only `origin` may send the session's requests through this member. The leader does
    /// not notice a move between this member and its observers.
    fn move_session(&mut self, mode: &Mode, origin: RevalidationOrigin, session: SessionId) {
        let observer = match origin {
            RevalidationOrigin::Client(_) => None,
            RevalidationOrigin::Learner(conn) => Some(conn),
        };
        if observer.is_none() || self.session_observers.get(&session) != Some(&observer) {
            self.disconnect_moved_session(mode, session);
        }
        if mode.zab().is_some_and(|zab| zab.learners().next().is_some()) {
            self.session_observers.insert(session, observer);
        } else {
            self.session_observers.remove(&session);
        }
    }

    /// Closes the connection of a session that has moved, here or at one of our observers, before a
    /// request from its new connection takes effect.
    pub(crate) fn disconnect_moved_session(&mut self, mode: &Mode, session: SessionId) {
        self.frontend.connections.close_moved_session(session);
        if let Some(&Some(conn)) = self.session_observers.get(&session) {
            mode.send_to_learner(conn, FromLeader::SessionMoved { session, marker: Zxid::ZERO });
        }
        // Otherwise the session is about to return to this member.
        if !self.forwarded_revalidations.contains_key(&session) {
            self.session_observers.remove(&session);
        }
    }

    /// See [`zk_leases::Leases::move_to`].
    pub(crate) fn move_to(
        &mut self,
        session: SessionId,
        timeout_ms: i32,
        owner: ServerId,
        zxid: Zxid,
    ) -> Option<FormerConnection> {
        self.leases.move_to(self.clock.now_ms(), (session, timeout_ms), owner, zxid)
    }

    /// Tells the client or learner that asked whether the session may be resumed.
    pub(crate) fn answer_revalidation(
        &self,
        mode: &Mode,
        origin: RevalidationOrigin,
        session: SessionId,
        answer: Resumption,
    ) {
        match origin {
            RevalidationOrigin::Client(conn) => {
                self.frontend.complete_revalidation(conn, session, answer)
            }
            RevalidationOrigin::Learner(conn) => {
                mode.send_to_learner(conn, FromLeader::Revalidated { session, answer })
            }
        }
    }
}
