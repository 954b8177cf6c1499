//! Moves a session to a new connection, on a leader or a standalone server.
//!
//! The new connection may read once no write of the former one can take effect any more. Otherwise the
//! client could miss its own write, or get that write's result for another one.
//!
//! So the leader logs a *marker* (`TxnEntry::session_resumed`), which closes the former connection at every
//! member, even after a change of the leader. The new connection opens without a disk, once a quorum has
//! confirmed the leader and remembers that the session was active. Its writes follow the marker in the log,
//! and its reads wait until the marker is applied. They need not wait if both of this holds:
//!
//! - The session's earlier transactions are applied.
//! - The member of the former connection has answered that it has closed it. So that member submits none of
//!   its writes to a later leader, even if the marker is lost.

use super::EngineError;
use super::run_loop::Engine;
use super::sessions::RevalidationOrigin;
use super::syncs::SyncOrigin;
use std::collections::BTreeSet;
use zk_leases::FormerConnection;
use zk_protocol::dialect::Capability;
use zk_protocol::ids::{ServerId, SessionId, Zxid};
use zk_protocol::txn::{Resumption, TxnEntry};
use zk_zab::LearnerConn;
use zk_zab::wire::{FromLeader, FromLearner};

/// A move whose new connection waits.
pub(super) struct Move {
    origin: RevalidationOrigin,
    session: SessionId,
    /// The first round of pings after it.
    round: i64,
    former: Former,
}

/// The state of a session's former connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Former {
    /// Only the marker can end it.
    Unknown,
    /// This learner was asked to close it.
    Closing(LearnerConn),
    Closed,
}

impl Engine {
    /// Moves a session to `owner`, and answers the revalidation.
    pub(super) fn resume_session(
        &mut self,
        origin: RevalidationOrigin,
        session: SessionId,
        timeout_ms: i32,
        owner: ServerId,
    ) -> Result<(), EngineError> {
        let Some(zab) = self.mode.zab() else {
            return self.resume_without_ensemble(origin, session, timeout_ms);
        };
        let round = zab.round() + 1;
        let Some(marker) = self.next_zxid()? else {
            return Ok(());
        };
        let Some(former) = self.sessions.move_to(session, timeout_ms, owner, marker) else {
            return self.sync_without_session(SyncOrigin::Revalidation {
                origin,
                session,
                is_open: false,
            });
        };

        let digest = self.writes.preparer.digest(&self.frontend.replica.read());
        let entry = TxnEntry::session_resumed(session, marker, zk_os::now());
        self.writes.prepared.push(marker, &TxnEntry { digest, ..entry });

        let former = self.close_former_connection(origin, session, marker, former);
        if let Some(service) = self.state.service_mut() {
            service.moves.insert(marker, Move { origin, session, round, former });
        }
        self.sync_without_session(SyncOrigin::Move(marker))
    }

    /// Moves a session to a new connection on a standalone server, and answers once the session's
    /// earlier writes are applied. No marker is needed: the frontend has closed the former
    /// connection, and its writes are already prepared.
    fn resume_without_ensemble(
        &mut self,
        origin: RevalidationOrigin,
        session: SessionId,
        timeout_ms: i32,
    ) -> Result<(), EngineError> {
        // The last prepared transaction. The sync below is answered when that is applied.
        let next_zxid = self.mode.next_zxid(self.writes.prepared.count());
        let last_zxid = next_zxid.map_or(Zxid::ZERO, |next| Zxid(next.0 - 1));
        let former = self.sessions.move_to(session, timeout_ms, self.me, last_zxid);
        if former.is_some_and(|former| former.last_zxid <= self.frontend.replica.applied()) {
            self.sessions.leases.tracker.complete_move(session, last_zxid);
            self.sessions.answer_revalidation(&self.mode, origin, session, Resumption::Unmarked);
            return Ok(());
        }
        self.sync_without_session(SyncOrigin::Revalidation {
            origin,
            session,
            is_open: former.is_some(),
        })
    }

    /// Closes a moved session's former connection, or asks its learner to, so that the new
    /// connection can read before the marker commits.
    fn close_former_connection(
        &self,
        origin: RevalidationOrigin,
        session: SessionId,
        marker: Zxid,
        former: FormerConnection,
    ) -> Former {
        let knows_markers = origin.has(&self.mode, Capability::SessionMoves);
        let has_writes = former.last_zxid > self.frontend.replica.applied();
        if !knows_markers || has_writes {
            return Former::Unknown;
        }

        if former.owner == Some(self.me) {
            self.frontend.connections.close_moved_session(session);
            return Former::Closed;
        }
        let Some(conn) = former.owner.and_then(|owner| self.mode.zab()?.synced_learner(owner))
        else {
            return Former::Unknown;
        };
        self.mode.send_to_learner(conn, FromLeader::SessionMoved { session, marker });
        Former::Closing(conn)
    }

    /// On a learner: closes the session's connection, and answers if the leader waits for that.
    pub(super) fn receive_session_moved(&mut self, session: SessionId, marker: Zxid) {
        self.sessions.disconnect_moved_session(&self.mode, session);
        // The connection may be at an observer, which may have left this member since.
        let may_relay = self.config.borrow().quorum.observer_master_port != 0;
        if marker != Zxid::ZERO && !may_relay {
            self.mode.send_to_leader(FromLearner::SessionMoved { marker });
        }
    }

    /// On a leader: the learner has closed the former connection of the move at `marker`.
    pub(super) fn record_closed_connection(&mut self, conn: LearnerConn, marker: Zxid) {
        if let Some(waiting) =
            self.state.service_mut().and_then(|service| service.moves.get_mut(&marker))
            && waiting.former == Former::Closing(conn)
        {
            waiting.former = Former::Closed;
        }
    }

    /// Opens the connections of the moves that a quorum has confirmed.
    pub(super) fn complete_confirmed_moves(&mut self) {
        let (Some(service), Some(zab)) = (self.state.service_mut(), self.mode.zab()) else {
            return;
        };
        // A learner gives each answer to its oldest attempt with that session.
        let mut closing = BTreeSet::new();
        service.moves.retain(|&marker, &mut Move { origin, session, round, former }| {
            let answer = match former {
                _ if !zab.is_confirmed(round) || closing.contains(&session) => return true,
                Former::Closed => {
                    self.sessions.leases.tracker.complete_move(session, marker);
                    Resumption::Fenced(marker)
                }
                Former::Closing(conn) if zab.hears_learner(conn) => {
                    closing.insert(session);
                    return true;
                }
                _ if origin.has(&self.mode, Capability::EarlyResumes) => Resumption::Behind(marker),
                _ => return true,
            };
            self.sessions.answer_revalidation(&self.mode, origin, session, answer);
            false
        });
    }

    /// Opens the connection that waits for `marker`, unless it has opened earlier. Call this when
    /// the marker is applied.
    pub(super) fn complete_move(&mut self, marker: Zxid) {
        let waiting = self.state.service_mut().and_then(|service| service.moves.remove(&marker));
        if let Some(Move { origin, session, .. }) = waiting {
            let answer = if origin.has(&self.mode, Capability::SessionMoves) {
                Resumption::Fenced(marker)
            } else {
                Resumption::Unmarked
            };
            self.sessions.answer_revalidation(&self.mode, origin, session, answer);
        }
    }
}
