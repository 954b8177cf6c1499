//! The ids of new sessions.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};
use zk_protocol::ids::{ServerId, SessionId, WallMs};
use zk_tree::Database;
use zk_tree::sessions::{SessionPasswords, first_session_id};

/// Creates session ids. An id also tells which kind of password its session has.
pub struct SessionIds {
    next: AtomicI64,
    leader_checks_keyed: AtomicBool,
}

impl SessionIds {
    pub(crate) fn new(server: ServerId, now: WallMs) -> Self {
        SessionIds {
            next: AtomicI64::new(first_session_id(server, now.0).0),
            leader_checks_keyed: AtomicBool::new(true),
        }
    }

    /// An id that no session has.
    pub(crate) fn next(&self, database: &Database) -> SessionId {
        let passwords = SessionPasswords::of(database);
        let leader_checks_keyed = self.leader_checks_keyed.load(Relaxed);
        let is_first = leader_checks_keyed
            && !passwords.has_keys()
            && !passwords.is_unreadable()
            && database.sessions().is_empty();
        loop {
            let next = SessionId(self.next.fetch_add(1, Relaxed));
            let session = if is_first {
                SessionPasswords::mark_first(next)
            } else {
                passwords.mark(next, leader_checks_keyed)
            };
            // The generation replaces a part of the time, so that ids repeat after 49 days.
            if database.sessions().get(&session).is_none() {
                return session;
            }
        }
    }

    /// Sets whether the current leader can check keyed passwords. New sessions get none otherwise.
    pub fn set_leader_checks_keyed(&self, checks_keyed: bool) {
        self.leader_checks_keyed.store(checks_keyed, Relaxed);
    }
}
