//! Reports this member's clients to the audit log.

use super::event::{Author, Event, Login, Outcome};
use super::log::AuditLog;
use zk_metrics::METRICS;
use zk_protocol::client::ErrorCode;
use zk_protocol::ids::SessionId;
use zk_protocol::txn::{Request, Txn};

/// The audit log. Events are created only while it is on.
#[derive(Clone)]
pub struct Auditor(AuditLog);

impl Auditor {
    pub(crate) fn new(log: AuditLog) -> Self {
        Auditor(log)
    }

    /// The log, which may be off.
    #[must_use]
    pub fn log(&self) -> &AuditLog {
        &self.0
    }

    /// Records an event. Calls `event` only if the log is on.
    pub(crate) fn record(&self, event: impl FnOnce() -> Event) {
        if self.0.is_enabled() {
            self.0.record([event()]);
        }
    }

    /// Records a login after its identities were added to the connection.
    pub(crate) fn record_login(&self, login: Login, client: impl FnOnce() -> Event) {
        if login.outcome != Outcome::Success {
            METRICS.auth_failed_count.add(1);
        }
        self.record(|| client().with_login(login));
    }

    /// Records a client's write with its committed transaction. `txn` is `None` if the client
    /// disconnected before the write was finished.
    pub(crate) fn record_write(&self, request: &Request, author: &Author, txn: Option<&Txn>) {
        if self.0.is_enabled() {
            self.0.record_write(request, author, txn);
        }
    }

    /// Records a write that the ensemble has not processed.
    pub(crate) fn record_local_write(&self, request: &Request, author: &Author, err: ErrorCode) {
        let txn = match err {
            // Only the end of a local session needs no transaction.
            ErrorCode::OK => Txn::CloseSession { paths_to_delete: None },
            err => Txn::Error { err },
        };
        self.record_write(request, author, Some(&txn));
    }

    /// Records the begin or end of a session, if writes are recorded.
    pub(crate) fn record_session(&self, event: impl FnOnce() -> Event) {
        if self.0.includes_writes() {
            self.record(event);
        }
    }

    /// Records that the ensemble has closed a session because its client was silent. The leader
    /// calls this, because such a client may not be connected to any member.
    pub fn record_expired_session(&self, session: SessionId) {
        self.record_session(|| Event { session, operation: "expireSession", ..Event::default() });
    }
}
