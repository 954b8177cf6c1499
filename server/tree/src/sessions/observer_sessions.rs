//! What a follower reports about the clients of the observers that learn from it.
//!
//! For the leader, these clients are the follower's own. So the follower's report is complete only
//! as far as the reports of all its observers are. When it loses an observer, it reports all
//! clients of that observer as active: it can't know which of them the observer has still answered.
//! Source: `ObserverMaster.java`, which reports only what it has received.

use super::LOST_MEMBER_GRACE_MS;
use crate::sparse_tables::ShrinkIfSparse as _;
use std::collections::{BTreeMap, HashMap};
use zk_protocol::ids::SessionId;

/// Observers, identified by their connections `C`, and the sessions of their clients.
#[derive(Debug)]
pub struct ObserverSessions<C> {
    last_ping: i64,
    /// The newest ping that each observer has answered.
    observers: BTreeMap<C, i64>,
    /// The observer that each session was at last, and its timeout in milliseconds.
    sessions: HashMap<SessionId, (C, i32)>,
    /// Active sessions that are not reported yet.
    touched: HashMap<SessionId, i32>,
}

impl<C> Default for ObserverSessions<C> {
    fn default() -> Self {
        ObserverSessions {
            last_ping: i64::MIN,
            observers: BTreeMap::new(),
            sessions: HashMap::new(),
            touched: HashMap::new(),
        }
    }
}

impl<C: Copy + Ord> ObserverSessions<C> {
    /// Sets the newest ping of the leader, which observers get too.
    pub fn set_last_ping(&mut self, ping: i64) {
        self.last_ping = ping;
    }

    /// Assigns the session to this observer.
    pub fn add_session(&mut self, observer: C, session: SessionId, timeout_ms: i32) {
        // An observer without clients had nothing to report.
        self.observers.entry(observer).or_insert(self.last_ping);
        self.sessions.insert(session, (observer, timeout_ms));
    }

    /// Adds an observer's answer to a ping: the sessions that were active there.
    pub fn report(&mut self, observer: C, ping: i64, touched: Vec<(SessionId, i32)>) {
        if touched.is_empty() && !self.observers.contains_key(&observer) {
            // An observer without clients must not delay the reports.
            return;
        }
        self.observers.insert(observer, ping);
        for (session, timeout_ms) in touched {
            // The report may be older than the session's move to another observer, or its end.
            if let Some((at, known_ms)) = self.sessions.get_mut(&session)
                && *at == observer
            {
                *known_ms = timeout_ms;
            }
            keep_longest(&mut self.touched, session, timeout_ms);
        }
    }

    /// Removes an observer whose connection has ended, and reports its clients as active. It may
    /// still answer them for `lease_ms`.
    pub fn remove_observer(&mut self, observer: C, lease_ms: i64) {
        self.observers.remove(&observer);
        let grace_ms = i32::try_from(lease_ms + LOST_MEMBER_GRACE_MS).unwrap_or(i32::MAX);
        for (session, (at, timeout_ms)) in &self.sessions {
            if *at == observer {
                keep_longest(&mut self.touched, *session, timeout_ms.saturating_add(grace_ms));
            }
        }
        self.sessions.retain(|_, (at, _)| *at != observer);
        self.sessions.shrink_if_sparse();
    }

    /// Removes a session that has ended.
    pub fn remove_session(&mut self, session: SessionId) {
        if self.sessions.remove(&session).is_some() {
            self.sessions.shrink_if_sparse();
        }
    }

    /// Returns the newest ping up to which the report is complete, and the sessions to report.
    pub fn take_report(&mut self) -> (i64, Vec<(SessionId, i32)>) {
        let answered = self.observers.values().copied();
        let complete = answered.fold(self.last_ping, i64::min);
        (complete, self.touched.drain().collect())
    }
}

fn keep_longest(touched: &mut HashMap<SessionId, i32>, session: SessionId, timeout_ms: i32) {
    let longest_ms = touched.entry(session).or_insert(timeout_ms);
    *longest_ms = timeout_ms.max(*longest_ms);
}
