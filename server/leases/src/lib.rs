//! Leases: for how long a member may answer clients without contact to the ensemble, and when sessions
//! expire. This crate uses no socket, file, clock or random number.
//!
//! With each answer, a client relies on its session for another timeout. So the leader must know until when
//! a member may answer, even one that is cut off or paused, and so must every later leader:
//!
//! | module | step |
//! | --- | --- |
//! | `reports` | 1. A member reports its active sessions to the leader |
//! | `summary`, `inherited` | 2. The leader's next round of pings has the new leases. Its followers remember them for the next leader |
//! | `grants` | 3. Once a quorum has answered, the leader grants them, and renews the member's own lease |
//! | `tracker`, `clock` | 4. A session expires when no client can rely on it any more |
//!
//! A member answers only within both leases. Its own one is short, so that it soon stops if it is cut off. A
//! session's lease spans the time between two pings, so that a quiet client waits for nobody.
//! `docs/inside/design.md` has the reasons.

// No I/O, clock or randomness: see `clippy.toml`.
#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

mod clock;
mod drift;
mod grants;
mod inherited;
mod reports;
mod summary;
#[cfg(test)]
mod tests;
mod tracker;

pub use clock::SessionClock;
pub use drift::CLOCK_DRIFT_PERCENT_MAX;
pub use tracker::{FormerConnection, SessionTracker};

use grants::Term;
use inherited::{Inheritance, Remembered};
use reports::Reports;
use std::collections::BTreeMap;
use zk_protocol::dialect::{Capability, Dialect};
use zk_protocol::ids::{ConnId, Epoch, ServerId, SessionId};
use zk_zab::wire::{FromLeader, FromLearner, ProcessId, Resources};
use zk_zab::{LearnerConn, Zab};

/// No leader grants a member a longer lease, whatever its settings are. That is part of the protocol: a leader
/// that knows nothing about its predecessors allows for this.
pub const LEASE_MS_MAX: i64 = 3_000;

/// A member's settings.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// This member.
    pub me: ServerId,
    /// Another one at each start.
    pub process: ProcessId,
    /// tickTime.
    pub tick_ms: i32,
    /// How long a member serves after the last message of Apache's leader. No lease of a member is longer.
    pub sync_limit_ms: i64,
}

/// What a step reads.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The member's consensus.
    pub zab: &'a Zab,
    /// The member's monotonic clock.
    pub now_ms: i64,
    /// Whether another member has announced that it runs Apache's server.
    pub has_apache_member: bool,
    /// What heartbeats carry besides: see [`zk_zab::wire::LeaderHeartbeat`].
    pub voters: Dialect,
    /// See `voters`.
    pub is_member_missing: bool,
}

impl Context<'_> {
    fn leader_grants(self) -> bool {
        self.zab.leader_dialect().is_some_and(|link| link.has(Capability::Heartbeats))
    }

    fn learner_takes_grants(self, conn: LearnerConn) -> bool {
        self.zab.learner_dialect(conn).is_some_and(|link| link.has(Capability::Heartbeats))
    }
}

/// A session that was active on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Activity {
    /// The connection, which may have closed.
    pub conn: ConnId,
    /// The session.
    pub session: SessionId,
    /// The session's timeout on that connection.
    pub timeout_ms: i32,
    /// When the member last read from the client.
    pub at_ms: i64,
}

/// An action.
#[derive(Debug, PartialEq, Eq)]
pub enum Output {
    /// Send to the leader, unless the link lacks the message's capability.
    ToLeader(FromLearner),
    /// The same for a learner.
    ToLearner(LearnerConn, FromLeader),
    /// The leader has answered a report that was made at this time.
    Confirmed(i64),
    /// Each connection may answer what it reads before this time, and before [`Leases::own_end_ms`].
    Granted(Vec<(ConnId, i64)>),
    /// The connection has got no lease. Put its session into the next report.
    Refused(ConnId),
    /// For the log: the sessions' timeouts continue from the leader of this epoch.
    Inherited(Epoch),
}

/// One member's part of the protocol.
pub struct Leases {
    settings: Settings,
    /// Expires sessions. Empty unless this member leads, or is a standalone server.
    pub tracker: SessionTracker,
    /// The time of `tracker`.
    pub clock: SessionClock,
    /// What this member says about itself in its next report.
    pub resources: Resources,
    /// The actions so far. The caller takes and executes them in order.
    pub outputs: Vec<Output>,
    own_end_ms: i64,
    reports: Reports,
    /// What this member has reported in an earlier role, and got no grant for.
    unconfirmed: BTreeMap<SessionId, Activity>,
    /// Only a leader that serves has one.
    term: Option<Term>,
    inheritance: Inheritance,
    /// `None` if this member may have confirmed leases that it does not remember.
    remembered: Option<Remembered>,
}

impl Leases {
    /// A member without a leader or a lease.
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        Leases {
            settings,
            tracker: SessionTracker::new(settings.tick_ms),
            clock: SessionClock::new(settings.tick_ms),
            resources: Resources::default(),
            outputs: Vec::new(),
            own_end_ms: 0,
            reports: Reports::default(),
            unconfirmed: BTreeMap::new(),
            term: None,
            inheritance: Inheritance::default(),
            remembered: None,
        }
    }

    /// The end of this member's own lease. It outlasts a change of the leader.
    #[must_use]
    pub fn own_end_ms(&self) -> i64 {
        self.own_end_ms
    }

    /// The epoch in which this member leads and serves.
    #[must_use]
    pub fn epoch(&self) -> Option<Epoch> {
        self.term.as_ref().map(|term| term.epoch)
    }

    /// Keeps the session clock running, except on a serving leader, where only a quorum's answers do that.
    pub fn pass_time(&mut self, now_ms: i64) {
        if self.term.is_none() {
            self.clock.run_on(now_ms);
        }
    }

    /// Forgets a session that has ended.
    pub fn remove(&mut self, session: SessionId) {
        self.tracker.remove(session);
        if let Some(remembered) = &mut self.remembered {
            remembered.remove(session);
        }
    }

    /// Keeps only what the next leader must know.
    ///
    /// That leader may know nothing of this member's leases, and renews its own one all the same. So the caller
    /// must shorten those of all connections to [`Leases::own_end_ms`], and report them again.
    pub fn end_role(&mut self, now_ms: i64) {
        let mut reports = std::mem::take(&mut self.reports).into_unanswered();
        if let Some(term) = self.term.take() {
            self.remembered =
                Some(Remembered::of_leader(&term, &self.tracker, self.clock.at(now_ms)));
            reports.extend(term.into_own_reports());
        }
        self.keep_unconfirmed(reports.into_iter().flat_map(|report| report.active));
        self.inheritance = Inheritance::default();
        self.tracker = SessionTracker::new(self.settings.tick_ms);
    }

    /// Checks what must hold between two steps.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub fn assert_invariants(&self, zab: &Zab, is_learner: bool) {
        assert!(is_learner || self.reports.are_answered(), "a report has outlasted its leader");
        if let Some(term) = &self.term {
            term.assert_invariants(zab);
        }
    }

    fn granted_ms(&self) -> i64 {
        self.settings.sync_limit_ms.min(LEASE_MS_MAX)
    }
}
