//! The writes that remain possible while disks or memory are almost full.
//!
//! Locks and elections must continue, and real ones need more than ephemeral nodes: kazoo creates
//! persistent parents, Hadoop's winner writes a persistent node, and Flink's leader overwrites one. So no
//! kind of write is refused. Instead, each session may write a little, and each namespace and the whole
//! ensemble have budgets. Deletions give space back, so that a lock can change hands for ever.

use super::cost::WriteCost;
use crate::database::Database;
use crate::hash::{HashMap, HashSet};
use zk_protocol::client::ErrorCode;
use zk_protocol::ids::{SessionId, WallMs};

/// Clients before 3.7 don't know QuotaExceeded, and some fail on an unknown error code.
pub(super) const REFUSED: ErrorCode = ErrorCode::NOT_READ_ONLY;

/// What every session may use.
pub(super) const SESSION_BYTES: i64 = 4 << 10;
/// What a participant may use: a session that has had an ephemeral node during the refusal.
const PARTICIPANT_BYTES: i64 = 256 << 10;
/// Half of each of these two budgets is reserved for participants within [`SESSION_BYTES`]. Persistent
/// nodes outlast their sessions and add up, so they don't get the last eighth.
const NAMESPACE_BYTES: i64 = 1 << 20;
const ENSEMBLE_BYTES: i64 = 4 << 20;
/// The node of a lock takes little more of the log than its refusal would, so it does not count as written.
const LOCK_BYTES_MAX: i64 = 512;
const PERIOD_MS: i64 = 60_000;

/// Each budget limits both of these numbers.
#[derive(Clone, Copy, Debug, Default)]
struct Used {
    /// By how much the tree has grown since the refusal began.
    grown_bytes: i64,
    /// What the log has got in this period.
    written_bytes: i64,
}

impl Used {
    fn add(&mut self, more: Used) {
        self.grown_bytes = (self.grown_bytes + more.grown_bytes).max(0);
        self.written_bytes += more.written_bytes;
    }

    /// Whether both numbers stay within `bytes_max` with `more`. A number that does not grow always
    /// fits.
    fn allows(self, more: Used, bytes_max: i64) -> bool {
        let fits = |used, more| more <= 0 || used + more <= bytes_max;
        fits(self.grown_bytes, more.grown_bytes) && fits(self.written_bytes, more.written_bytes)
    }
}

/// What writes have used since the leader began to refuse those that add data.
#[derive(Debug, Default)]
pub(super) struct SmallWriteBudget {
    ensemble: Used,
    namespaces: HashMap<String, Used>,
    sessions: HashMap<SessionId, Used>,
    participants: HashSet<SessionId>,
    period: i64,
}

impl SmallWriteBudget {
    /// Counts a transaction, unless it exceeds a budget.
    #[cold]
    pub(super) fn spend(
        &mut self,
        session: SessionId,
        is_participant: bool,
        cost: &WriteCost,
    ) -> Result<(), ErrorCode> {
        let is_lock = cost.ephemeral_bytes > 0 && cost.written_bytes <= LOCK_BYTES_MAX;
        let written_bytes = if is_lock { 0 } else { cost.written_bytes };
        let more = Used { grown_bytes: cost.grown_bytes, written_bytes };
        // The leader deletes containers, so their space would never return to the session.
        let own_more = Used { grown_bytes: cost.grown_bytes - cost.container_bytes, ..more };
        if is_participant {
            self.participants.insert(session);
        }
        let is_participant = self.participants.contains(&session);
        let own = self.sessions.entry(session).or_default();
        let namespace = cost.namespace.clone().map(|name| self.namespaces.entry(name).or_default());

        let own_max = if is_participant { PARTICIPANT_BYTES } else { SESSION_BYTES };
        let may_use_reserve = is_participant && own.allows(own_more, SESSION_BYTES);
        let is_lasting = cost.grown_bytes > cost.container_bytes + cost.ephemeral_bytes;
        let usable = |bytes: i64| match (may_use_reserve, is_lasting) {
            (false, _) => bytes / 2,
            (true, true) => bytes / 8 * 7,
            (true, false) => bytes,
        };
        let is_allowed = own.allows(own_more, own_max)
            && namespace.as_ref().is_none_or(|used| used.allows(more, usable(NAMESPACE_BYTES)))
            && self.ensemble.allows(more, usable(ENSEMBLE_BYTES));
        if !is_allowed {
            return Err(REFUSED);
        }

        own.add(own_more);
        if let Some(namespace) = namespace {
            namespace.add(more);
        }
        self.ensemble.add(more);
        Ok(())
    }

    /// Begins a new period if one is due, and then forgets the sessions that have ended.
    pub(super) fn pass_time(&mut self, db: &Database, now: WallMs) {
        let period = now.0 / PERIOD_MS;
        if period == self.period {
            return;
        }
        self.period = period;
        self.sessions.retain(|session, _| db.sessions().contains_key(session));
        self.participants.retain(|session| db.sessions().contains_key(session));
        for used in self.sessions.values_mut().chain(self.namespaces.values_mut()) {
            used.written_bytes = 0;
        }
        self.ensemble.written_bytes = 0;
    }
}
