//! Reports this member's clients to the audit log.

use super::Service;
use super::connection::{ConnState, Connection, Queued};
use crate::audit::{AuditLog, Event, Login, Outcome};
use std::net::IpAddr;
use std::sync::Arc;
use zk_metrics::METRICS;
use zk_protocol::client::ErrorCode;
use zk_protocol::ids::SessionId;
use zk_protocol::txn::{Request, Txn};

/// A write whose transaction is committed.
pub(super) struct FinishedWrite<'a> {
    pub(super) request: Box<Request>,
    pub(super) ip: IpAddr,
    pub(super) txn: &'a Txn<'a>,
}

impl Service {
    /// Turns the audit log on. To be called before clients connect.
    pub fn set_audit_log(&self, log: AuditLog) {
        let _already_set = self.audit_log.set(log);
    }

    /// `None` if the audit log is off.
    pub fn audit_log(&self) -> Option<&AuditLog> {
        self.audit_log.get()
    }

    /// Records a login after its identities were added to the connection.
    pub fn record_login(&self, connection: &Connection, state: &ConnState, login: Login) {
        if login.outcome != Outcome::Success {
            METRICS.auth_failed_count.add(1);
        }
        if let Some(log) = self.audit_log() {
            log.record([connection.audit_event(state).with_login(login)]);
        }
    }

    pub(super) fn record_writes(&self, writes: &mut Vec<FinishedWrite<'_>>) {
        if let Some(log) = self.audit_log() {
            for FinishedWrite { request, ip, txn } in writes.drain(..) {
                log.record_write(&request, ip, Some(txn));
            }
        }
    }

    /// Records a write that the ensemble has not processed.
    pub(super) fn record_local_write(&self, request: &Request, ip: IpAddr, err: ErrorCode) {
        let txn = match err {
            // Only the end of a local session needs no transaction.
            ErrorCode::OK => Txn::CloseSession { paths_to_delete: None },
            err => Txn::Error { err },
        };
        if let Some(log) = self.audit_log() {
            log.record_write(request, ip, Some(&txn));
        }
    }

    /// Records the writes that were not finished when their client disconnected.
    pub(super) fn record_unfinished(&self, connection: &Connection, queue: &mut [Queued]) {
        if let Some(log) = self.audit_log() {
            for request in queue.iter_mut().filter_map(Queued::take_request) {
                log.record_write(&request, connection.peer.ip(), None);
            }
        }
    }

    /// Records the begin or end of a session, if writes are recorded.
    pub fn record_session(&self, event: impl FnOnce() -> Event) {
        if let Some(log) = self.audit_log().filter(|log| log.includes_writes) {
            log.record([event()]);
        }
    }

    /// Records that the ensemble has closed a session because its client was silent. The leader
    /// calls this, because such a client may not be connected to any member.
    pub fn record_expired_session(&self, session: SessionId) {
        self.record_session(|| Event { session, operation: "expireSession", ..Event::default() });
    }
}

impl Connection {
    /// An event of this connection's client.
    pub(super) fn audit_event(&self, state: &ConnState) -> Event {
        Event {
            session: state.session,
            ip: Some(self.peer.ip()),
            user: Arc::clone(&state.auth),
            ..Event::default()
        }
    }
}
