//! Keeps the clients' connections while this member has no leader. That is a *hold*.
//!
//! A client's connection keeps each write in its queue until it is answered; the engine gets only a copy.
//! After a hold, a write is either answered from the next leader's history, or submitted again. These are
//! the steps, by [state](super::lifecycle):
//!
//! 1. **`Holding`: election and synchronisation.** The engine drops its copies of new writes and syncs.
//!    It applies no delivered transaction, because no quorum may have it yet. So reads and pings continue.
//! 2. **`Fencing`: the leader serves.** Its history is committed, so it is applied: watches fire, and the
//!    writes in it are answered. No other write of an earlier epoch can commit any more. But the leader
//!    may be the same one as before, and may still commit what it has received on this member's old link.
//!    So this member sends a sync, which is the *fence*. A member that leads now needs none.
//! 3. **`Fenced`: the sync has returned.** Everything that the leader had proposed from the old link is
//!    applied. Nothing more can come from there: the leader has closed that link when the new one
//!    registered (`Learners::admit`), and ignores its last messages ([`Engine::process_learner_message`]).
//! 4. **`Serving`.** The engine submits the requests that are still in the queues, in order.
//!
//! # No write gets another one's result
//!
//! A transaction names its request only by session and xid (`Frontend::reply`). During a hold, the client
//! may resume its session on another connection, and use the same xids there. So Zabra's leader logs a
//! marker for each resumed session (`TxnEntry::session_resumed`). In step 2, the marker closes the held
//! connection before the other connection's transactions are applied.
//!
//! Without the marker, one of those could answer the held write. So the hold is given up if Apache's server
//! may have led. [`Engine::give_up_hold`] lists all reasons. The clients then lose their connections, and
//! can't know the results of their writes, as with Apache's server. A client whose lease has ended gets no
//! answers meanwhile, and leaves by its own timeout.

use super::EngineError;
use super::consensus::MemberRole;
use super::run_loop::Engine;
use std::time::{Duration, Instant};
use tracing::info;
use zk_protocol::dialect::{Capability, Dialect};
use zk_protocol::ids::{Epoch, Zxid};
use zk_protocol::server_list::Role;
use zk_tree::sessions::SessionPasswords;
use zk_zab::Batch;

/// Memory of a delivered batch besides its payloads.
const BATCH_OVERHEAD_BYTES: usize = 192;

/// How this member's requests reach a leader that logs the moves of sessions.
#[derive(Clone, Copy)]
pub(super) struct Route {
    epoch: Epoch,
    /// They may pass a follower, so the leader can't fence them.
    is_relayed: bool,
}

/// The time from the loss of a leader until requests are submitted again.
pub(super) struct Hold {
    /// The way that the unanswered requests have taken.
    lost: Route,
    /// The last contact with a leader. The hold ends `syncLimit` after it.
    since: Instant,
    /// The tree's last transaction when the last role ended. It stays the last one in `Holding`.
    pub(super) applied: Zxid,
    deferred_bytes: usize,
}

impl Hold {
    /// The same hold, after the next leader was lost too.
    pub(super) fn continued_at(self, applied: Zxid) -> Hold {
        Hold { applied, deferred_bytes: 0, ..self }
    }

    pub(super) fn count_deferred(&mut self, batch: &Batch) {
        self.deferred_bytes += batch.payload_bytes() + BATCH_OVERHEAD_BYTES;
    }
}

impl Engine {
    /// `None` without an ensemble, and unless this member leads or knows that its leader logs the moves of
    /// sessions.
    pub(super) fn current_route(&self) -> Option<Route> {
        let member = self.mode.member()?;
        let logs_moves = match member.role {
            MemberRole::Electing { .. } => false,
            MemberRole::Leader => true,
            MemberRole::Learner(_) => member.dialect_of_leader().has(Capability::SessionMoves),
        };
        let has_masters = self.config.borrow().quorum.observer_master_port != 0;
        logs_moves.then(|| Route {
            epoch: member.zab.accepted_epoch(),
            is_relayed: has_masters && member.zab.role() == Role::Observer,
        })
    }

    /// Makes the frontend hold its connections. `None` if it has none.
    pub(super) fn begin_hold(&self, lost: Route, applied: Zxid) -> Option<Hold> {
        let connections = self.frontend.hold_connections();
        if connections == 0 {
            return None;
        }

        info!(connections, "keeping the clients' connections until there is a leader");
        Some(Hold { lost, since: self.sessions.last_contact(), applied, deferred_bytes: 0 })
    }

    /// Closes the held connections if the hold can't continue. Runs after each batch of events, and
    /// before steps 2 and 4 of the module's description.
    pub(super) fn give_up_hold_if_necessary(&mut self) {
        if let Some(reason) = self.state.hold().and_then(|hold| self.reason_to_give_up(hold)) {
            self.give_up_hold(reason);
        }
    }

    /// When [`Engine::give_up_hold_if_necessary`] may next have a reason without any event.
    pub(super) fn hold_deadline(&self, hold: &Hold) -> Instant {
        let patience_ends = hold.since + self.leader_timeout();
        let end = hold.since + self.sessions.sync_limit();
        if Instant::now() < patience_ends { patience_ends.min(end) } else { end }
    }

    fn leader_timeout(&self) -> Duration {
        Duration::from_millis(self.config.borrow().quorum.leader_timeout_ms.into())
    }

    /// Why the held connections must be closed now, as text for the log. `None` if the hold can
    /// continue.
    fn reason_to_give_up(&self, hold: &Hold) -> Option<&'static str> {
        let waited = hold.since.elapsed();
        if waited >= self.sessions.sync_limit() {
            return Some("no leader was found in time");
        }
        let is_shut_out = || self.mode.zab().is_some_and(|zab| zab.is_shut_out(self.clock.now()));
        if waited >= self.leader_timeout() && is_shut_out() {
            return Some("the other members or their leader refuse this member's connections");
        }
        // This member can neither vote nor join, and others may well serve.
        let disk_wait = self.disk.writing_since().map(|since| since.elapsed());
        if disk_wait > Some(self.sessions.sync_limit() / 2) {
            return Some("this member's disk is slow or hangs");
        }
        if self
            .mode
            .zab()
            .is_some_and(|zab| hold.deferred_bytes > zab.history().backlog_bytes_max())
        {
            return Some("this member has missed too many transactions");
        }
        // Only now, so that the history has answered what it can.
        if self.state.is_synchronised()
            && SessionPasswords::of(&self.frontend.replica.read()).has_obsolete_keys()
        {
            return Some("the clients need Apache's session passwords");
        }
        self.doubt_about_results(hold.lost)
    }

    /// Why the new leader's history may not show the results of the writes on the `lost` route.
    fn doubt_about_results(&self, lost: Route) -> Option<&'static str> {
        let member = self.mode.member()?;
        let knows_leader = self.mode.leads() || member.zab.leader_dialect().is_some();
        if !knows_leader {
            return None;
        }
        let Some(new) = self.current_route() else {
            return Some("the leader is Apache's server");
        };

        let voters = member.common_dialect_of_voters(Dialect::Apache35);
        if new.epoch > lost.epoch.next() && !voters.has(Capability::SessionMoves) {
            return Some("Apache's server may have led meanwhile");
        }
        if new.epoch == lost.epoch && (lost.is_relayed || new.is_relayed) {
            return Some("a follower may still relay their writes");
        }
        None
    }

    /// Ends a hold: submits the requests that still wait in the connections' queues, in order.
    pub(super) fn submit_unanswered(&mut self) -> Result<(), EngineError> {
        // Answers what has been committed since the fence.
        self.flush()?;

        let is_local = |session| self.sessions.is_local(session);
        let unanswered = self.frontend.continue_connections(is_local);
        // The queue of events may have copies of these requests. A connection submits under its lock, so
        // no copy arrives later.
        self.events.retain_writes(|request| unanswered.is_later_request(request));

        info!(requests = unanswered.requests.len(), "continuing on the clients' connections");
        for request in unanswered.requests {
            self.receive_write(request)?;
        }
        Ok(())
    }
}
