//! Keeps the clients' connections while this member has no leader.
//!
//! 1. **Election and synchronisation.** Writes and syncs stay in their connections' queues. Delivered
//!    transactions are not applied, because they may still be lost. So reads and pings continue.
//! 2. **The leader serves.** Its history is committed, so it is applied: watches fire, and the writes
//!    in it are answered. No other write of an earlier epoch can commit any more.
//! 3. **A sync returns.** The leader may be the old one. It has then closed this member's old
//!    connection, and everything that it had proposed from there is applied.
//! 4. The remaining requests are submitted again, in order.
//!
//! A transaction names its request only by session and xid, and the client may have moved and started
//! its xids again. But Zabra's leader logs each move (`TxnEntry::session_resumed`), which closes
//! the old connection in step 2. So the connections are closed if a part of the history is unknown, or
//! may be from Apache's leader.

use super::EngineError;
use super::run_loop::{Engine, LeaderRequest};
use super::syncs::SyncOrigin;
use std::time::{Duration, Instant};
use tokio::sync::OwnedSemaphorePermit;
use tracing::{info, warn};
use zk_protocol::dialect::{Capability, Dialect};
use zk_protocol::ids::Epoch;
use zk_protocol::server_list::Role;
use zk_tree::sessions::SessionPasswords;
use zk_zab::{Batch, History, Zab};

/// Memory for delivered transactions that are not applied.
const DEFERRED_BYTES_MAX: usize = 32 << 20;
const BATCH_OVERHEAD_BYTES: usize = 192;
/// Connections are closed up to this much early, so that they are not visited for each timeout.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How this member's requests reach a leader that runs Zabra.
#[derive(Clone, Copy)]
pub(super) struct Route {
    epoch: Epoch,
    /// They may pass a follower, so the leader can't fence them.
    is_relayed: bool,
}

/// The time from the loss of a leader until requests are submitted again.
pub(super) struct Hold {
    lost: Route,
    last_contact: Instant,
    pub(super) lease_end: Instant,
    /// When to close connections next.
    pub(super) next_check: Instant,
    deferred_bytes: usize,
    /// Of the large writes that have arrived meanwhile.
    pub(super) permits: Vec<OwnedSemaphorePermit>,
    /// Whether no unanswered write can commit any more.
    pub(super) is_fenced: bool,
}

impl Hold {
    pub(super) fn next_deadline(&self) -> Instant {
        if self.is_fenced { Instant::now() } else { self.next_check }
    }
}

impl Engine {
    /// `None` without an ensemble, and under Apache's server.
    pub(super) fn current_route(&self) -> Option<Route> {
        let member = self.mode.member()?;
        let zab = &member.zab;
        let has_masters = self.config.borrow().quorum.observer_master_port != 0;
        // The consensus may already be in its next role.
        let leads = self.mode.link().is_none();
        (leads || member.dialect_of_leader().has(Capability::SessionMoves)).then(|| Route {
            epoch: zab.accepted_epoch(),
            is_relayed: has_masters && zab.role() == Role::Observer,
        })
    }

    /// Holds or closes the clients' connections, because this member's role has ended.
    pub(super) fn hold_connections(&mut self) {
        let route = self.route.take();
        if self.is_shutting_down {
            self.close_connections();
        } else if let Some(hold) = &mut self.hold {
            hold.is_fenced = false;
        } else if let Some(lost) = route
            && let connections @ 1.. = self.frontend.hold_connections()
        {
            info!(connections, "keeping the clients' connections until there is a leader");
            let (last_contact, lease_end) = self.sessions.last_contact_and_lease_end();
            self.hold = Some(Hold {
                lost,
                last_contact,
                lease_end,
                next_check: last_contact,
                deferred_bytes: 0,
                permits: Vec::new(),
                is_fenced: false,
            });
            self.close_overdue_connections();
        } else {
            self.close_connections();
        }
    }

    /// Closes the connections of all open sessions.
    pub(super) fn close_connections(&mut self) {
        self.hold = None;
        self.frontend.stop_serving();
        self.sessions.end_local_sessions();
        // Earlier writes of these connections may be lost, so later ones must not commit.
        self.events.retain_writes(|_| false);
    }

    pub(super) fn close_held_connections(&mut self, reason: &str) {
        if self.hold.is_some() {
            warn!(reason, "closing the clients' connections");
            self.close_connections();
        }
    }

    /// Whether delivered transactions must not be applied yet.
    pub(super) fn defers_deliveries(&self) -> bool {
        !self.serving && self.hold.is_some()
    }

    pub(super) fn count_deferred(&mut self, batch: &Batch) {
        if let Some(hold) = &mut self.hold {
            hold.deferred_bytes += batch.payload_bytes() + BATCH_OVERHEAD_BYTES;
            if hold.deferred_bytes > DEFERRED_BYTES_MAX {
                self.close_held_connections("this member has missed too many transactions");
            }
        }
    }

    /// Closes the held connections unless the new leader's history shows the result of their writes.
    pub(super) fn check_new_route(&mut self) {
        let (Some(Hold { lost, .. }), Some(member)) = (&self.hold, self.mode.member()) else {
            return;
        };
        let are_all_ours =
            member.common_dialect_of_voters(Dialect::Apache35).has(Capability::SessionMoves);
        let reason = match self.current_route() {
            None => "the leader is Apache's server",
            Some(new) if new.epoch > lost.epoch.next() && !are_all_ours => {
                "Apache's server may have led meanwhile"
            }
            Some(new) if new.epoch == lost.epoch && (lost.is_relayed || new.is_relayed) => {
                "a follower may still relay their writes"
            }
            Some(_) => return,
        };
        self.close_held_connections(reason);
    }

    /// Starts step 3. The leader's history must be applied.
    pub(super) fn fence_held_writes(&mut self) -> Result<(), EngineError> {
        if SessionPasswords::of(&self.frontend.replica.read()).has_obsolete_keys() {
            self.close_held_connections("the clients need Apache's session passwords");
        }
        match &mut self.hold {
            Some(hold) if self.mode.link().is_none() => hold.is_fenced = true,
            Some(_) => self.sync_without_session(SyncOrigin::Fence)?,
            None => {}
        }
        Ok(())
    }

    /// Takes step 4 if it is due, or closes the connections that have waited too long.
    pub(super) fn continue_hold(&mut self) -> Result<(), EngineError> {
        if let Some(hold) = self.hold.take_if(|hold| hold.is_fenced) {
            return self.submit_again(hold);
        }
        if self.measure_log_stall() > self.sessions.lease_length() / 2 {
            // It can't join a leader, and other members may well serve.
            self.close_held_connections("this member's disk is slow or hangs");
        }
        self.close_overdue_connections();
        Ok(())
    }

    /// For how long the log has had appends, but finished none.
    fn measure_log_stall(&mut self) -> Duration {
        let history = self.mode.zab().map(Zab::history).filter(|it| it.durable() < it.end());
        let durable = history.map(History::durable);
        match self.log_stall {
            Some((zxid, since)) if Some(zxid) == durable => return since.elapsed(),
            _ => self.log_stall = durable.map(|zxid| (zxid, Instant::now())),
        }
        Duration::ZERO
    }

    fn close_overdue_connections(&mut self) {
        if let Some(hold) = &mut self.hold
            && let now = Instant::now()
            && now >= hold.next_check
        {
            let waited = now - hold.last_contact + CHECK_INTERVAL;
            match self.frontend.close_after_read_timeout(waited) {
                Some(next) if now < hold.lease_end => {
                    hold.next_check = hold.lease_end.min(hold.last_contact + next);
                }
                _ => self.close_held_connections("no leader was found in time"),
            }
        }
    }

    fn submit_again(&mut self, hold: Hold) -> Result<(), EngineError> {
        self.flush()?;
        let unanswered = self.frontend.resume_connections(|it| self.sessions.is_local(it));
        // A connection submits under its lock, so no collected request arrives later.
        self.events.retain_writes(|request| unanswered.is_before(request));
        info!(requests = unanswered.requests.len(), "continuing on the clients' connections");
        for request in unanswered.requests {
            self.receive_request(LeaderRequest::Submit(request))?;
        }
        let mut permits = hold.permits.into_iter();
        permits.try_for_each(|permit| self.sync_without_session(SyncOrigin::LargeWrite(permit)))
    }
}
