//! Syncs that wait for a transaction or for the leader's answer.

use super::{Revalidation, Sessions};
use crate::engine::consensus::Mode;
use std::sync::mpsc;
use tokio::sync::OwnedSemaphorePermit;
use zk_protocol::ids::{ConnId, Zxid};
use zk_tree::sessions::Password;
use zk_zab::LearnerConn;
use zk_zab::wire::FromLeader;

/// Where a sync came from.
pub(crate) enum SyncOrigin {
    Client {
        conn: ConnId,
        number: u64,
        /// See [`zk_frontend::WriteRequest::permit`].
        _permit: Option<OwnedSemaphorePermit>,
    },
    Learner(LearnerConn),
    /// This server follows each large write with a sync, which holds the write's permit until the
    /// write has been processed. Waiting for the transaction instead could take forever: the leader
    /// creates none if the session has moved.
    LargeWrite(#[expect(dead_code, reason = "held, not read")] OwnedSemaphorePermit),
    /// This server has to know all sessions and passwords before it checks this one.
    Password(Revalidation, Password),
    Archiver(mpsc::Sender<()>),
}

impl Sessions {
    /// Holds a sync until the transaction at `zxid` is applied.
    pub(crate) fn hold_sync(&mut self, zxid: Zxid, origin: SyncOrigin) {
        self.held_syncs.push_back((zxid, origin));
    }

    pub(crate) fn held_sync_count(&self) -> usize {
        self.held_syncs.len()
    }

    /// Whether a sync waits for the transaction at `zxid`.
    pub(crate) fn has_sync_after(&self, zxid: Zxid) -> bool {
        let first = self.held_syncs.front();
        first.is_some_and(|(proposed, _)| *proposed <= zxid)
    }

    /// Answers the syncs that wait for transactions up to `applied`.
    pub(crate) fn answer_syncs(&mut self, mode: &Mode, applied: Zxid) {
        while let Some((_, origin)) = self.held_syncs.pop_front_if(|(zxid, _)| *zxid <= applied) {
            self.answer_sync(mode, origin);
        }
    }

    pub(crate) fn add_forwarded_sync(&mut self, origin: SyncOrigin) {
        self.forwarded_syncs.push_back(origin);
    }

    /// Processes the leader's answer to the oldest forwarded sync.
    pub(crate) fn finish_forwarded_sync(&mut self, mode: &Mode) {
        if let Some(origin) = self.forwarded_syncs.pop_front() {
            self.answer_sync(mode, origin);
        }
    }

    pub(crate) fn answer_sync(&mut self, mode: &Mode, origin: SyncOrigin) {
        match origin {
            SyncOrigin::Client { conn, number, .. } => self.frontend.complete_sync(conn, number),
            SyncOrigin::Learner(conn) => mode.send_to_learner(conn, FromLeader::Sync),
            SyncOrigin::LargeWrite(_) => {}
            SyncOrigin::Archiver(done) => _ = done.send(()),
            // This member still serves, because it discards all syncs when it stops serving.
            SyncOrigin::Password(request, password) => {
                if self.frontend.check_password(request.conn, request.session, &password) {
                    self.revalidate(mode, request);
                }
            }
        }
    }
}
