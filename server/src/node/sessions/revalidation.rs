//! Revalidates sessions: a client may resume its session on another connection, to this member or
//! to another one. Source: `Leader.java` revalidateSession, `Learner.java` revalidate,
//! `ObserverMaster.java` revalidateLearnerSession.

use super::engine::Engine;
use crate::ids::{ConnId, ServerId, SessionId};
use crate::quorum_proto::{FromLeader, FromLearner};
use crate::zab::LearnerConn;

/// Where a revalidation came from.
#[derive(Clone, Copy)]
pub(super) enum RevalidationOrigin {
    Client(ConnId),
    Learner(LearnerConn),
}

impl Engine {
    /// One of this server's clients wants to resume its session.
    pub(super) fn revalidate(&mut self, conn: ConnId, session: SessionId, timeout_ms: i32) {
        // A leader accepts revalidations only once this member follows it. Until then, all client
        // connections are being closed.
        if !self.serving {
            return;
        }
        if !self.service.is_connected(conn) {
            // The client may have resumed its session at another member. It must not move back.
            return;
        }
        let now_ms = self.now_ms();
        let local = self.sessions.local.as_mut();
        if local.is_some_and(|local| local.touch(session, timeout_ms, now_ms)) {
            self.service.complete_revalidation(conn, session, true);
        } else if self.orders_transactions() {
            let origin = RevalidationOrigin::Client(conn);
            self.validate_session(origin, session, timeout_ms, self.me);
        } else {
            self.forward_revalidation(RevalidationOrigin::Client(conn), session, timeout_ms);
        }
    }

    /// Asks the leader to revalidate a session.
    pub(super) fn forward_revalidation(
        &mut self,
        origin: RevalidationOrigin,
        session: SessionId,
        timeout_ms: i32,
    ) {
        if let Some(link) = self.link() {
            link.queue(FromLearner::Revalidate {
                session,
                timeout_ms,
            });
            let forwarded = &mut self.sessions.forwarded_revalidations;
            forwarded.entry(session).or_default().push_back(origin);
        }
    }

    /// Processes the leader's answer to the oldest forwarded revalidation of the session.
    pub(super) fn finish_forwarded_revalidation(&mut self, session: SessionId, valid: bool) {
        let Some(origins) = self.sessions.forwarded_revalidations.get_mut(&session) else {
            return;
        };
        let origin = origins.pop_front();
        if origins.is_empty() {
            self.sessions.forwarded_revalidations.remove(&session);
        }
        let Some(origin) = origin else {
            return;
        };
        if valid {
            // The leader does not notice a move between this member and its observers.
            let observer = match origin {
                RevalidationOrigin::Client(_) => None,
                RevalidationOrigin::Learner(conn) => Some(conn),
            };
            if observer.is_none()
                || self.sessions.session_observers.get(&session) != observer.as_ref()
            {
                self.disconnect_moved_session(session);
            }
            // Without its connection, the observer reports nothing, and the reports to the leader
            // would stay incomplete.
            if let Some(conn) = observer.filter(|conn| self.sessions.learners.contains_key(conn)) {
                self.sessions.session_observers.insert(session, conn);
                let database = self.service.database.read();
                if let Some(timeout_ms) = database.sessions().get(&session) {
                    self.sessions
                        .observer_sessions
                        .add_session(conn, session, *timeout_ms);
                }
            }
        }
        self.answer_revalidation(origin, session, valid);
    }

    /// Closes the connection of a session that has moved, here or at one of our observers, before a
    /// request from its new connection takes effect.
    pub(super) fn disconnect_moved_session(&mut self, session: SessionId) {
        self.service.close_moved_session(session);
        if let Some(conn) = self.sessions.session_observers.remove(&session) {
            self.send_to_learner(conn, FromLeader::SessionMoved { session });
        }
    }

    /// The connection of a learner that serves clients.
    fn synced_learner(&self, id: ServerId) -> Option<LearnerConn> {
        let zab = self.zab()?;
        zab.synced_learner(id)
    }

    /// Revalidates a session on the leader and moves it to `owner`. If the session is closing, the
    /// answer waits until it is closed.
    pub(super) fn validate_session(
        &mut self,
        origin: RevalidationOrigin,
        session: SessionId,
        timeout_ms: i32,
        owner: ServerId,
    ) {
        if self.sessions.tracker.is_closing(session) {
            let held = &mut self.sessions.held_revalidations;
            held.entry(session).or_default().push(origin);
            return;
        }
        let now_ms = self.now_ms();
        let former = self.sessions.tracker.owner(session);
        let valid = self.sessions.tracker.touch(session, timeout_ms, now_ms)
            && self.sessions.tracker.set_owner(session, owner);
        if valid && former != Some(owner) {
            // Java closes the old connection only when its next request or ping arrives.
            self.service.close_moved_session(session);
            if let Some(conn) = former.and_then(|id| self.synced_learner(id)) {
                self.send_to_learner(conn, FromLeader::SessionMoved { session });
            }
        }
        self.answer_revalidation(origin, session, valid);
    }

    fn answer_revalidation(&self, origin: RevalidationOrigin, session: SessionId, valid: bool) {
        match origin {
            RevalidationOrigin::Client(conn) => {
                self.service.complete_revalidation(conn, session, valid)
            }
            RevalidationOrigin::Learner(conn) => {
                self.send_to_learner(conn, FromLeader::Revalidated { session, valid })
            }
        }
    }

    /// Refuses the held revalidations of sessions that are closed now.
    pub(super) fn answer_held_revalidations(&mut self) {
        for session in std::mem::take(&mut self.sessions.newly_closed) {
            let held = self.sessions.held_revalidations.remove(&session);
            for origin in held.unwrap_or_default() {
                self.answer_revalidation(origin, session, false);
            }
        }
    }
}
