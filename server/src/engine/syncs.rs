//! Syncs, and the revalidations of sessions, which are answered like syncs. Source: `Leader.java`
//! processSync, `FollowerZooKeeperServer.java`.

use super::EngineError;
use super::run_loop::Engine;
use super::sessions::{Revalidation, RevalidationOrigin};
use bytes::Bytes;
use std::sync::mpsc;
use tokio::sync::OwnedSemaphorePermit;
use zk_protocol::client::OpCode;
use zk_protocol::ids::{ConnId, SessionId, Zxid};
use zk_protocol::txn::{Request, Resumption};
use zk_tree::sessions::Password;
use zk_zab::wire::FromLeader;
use zk_zab::{Input, LearnerConn};

/// Where a sync came from.
pub(super) enum SyncOrigin {
    Client {
        conn: ConnId,
        number: u64,
        /// See [`zk_frontend::WriteRequest::permit`].
        _permit: Option<OwnedSemaphorePermit>,
    },
    Learner(LearnerConn),
    /// This server has to know all sessions and passwords before it checks this one.
    Password(Revalidation, Password),
    /// It follows this marker. See [`super::moves`].
    Move(Zxid),
    /// A refusal waits too: a leader that was replaced may have expired the session in vain.
    Revalidation {
        origin: RevalidationOrigin,
        session: SessionId,
        is_open: bool,
    },
    /// See [`super::hold`].
    Fence,
    Archiver(mpsc::Sender<()>),
}

impl Engine {
    /// Answers a sync when everything that was proposed before it is applied, and nothing later.
    pub(super) fn sync(
        &mut self,
        request: &Request,
        origin: SyncOrigin,
    ) -> Result<(), EngineError> {
        self.propose_prepared()?;
        let Some(service) = self.state.service_mut() else {
            return Ok(());
        };
        service.syncs.push_back(origin);
        match self.mode.link() {
            Some(link) => link.forward(request),
            None => self.step(Input::Sync)?,
        }
        Ok(())
    }

    pub(super) fn sync_without_session(&mut self, origin: SyncOrigin) -> Result<(), EngineError> {
        self.sync(&Request::internal(SessionId(0), OpCode::SYNC, Bytes::new()), origin)
    }

    /// Answers the oldest syncs.
    pub(super) fn complete_syncs(&mut self, count: usize) -> Result<(), EngineError> {
        self.flush()?;
        for _ in 0..count {
            let Some(origin) =
                self.state.service_mut().and_then(|service| service.syncs.pop_front())
            else {
                break;
            };
            match origin {
                SyncOrigin::Client { conn, number, .. } => {
                    self.frontend.complete_sync(conn, number)
                }
                SyncOrigin::Learner(conn) => self.mode.send_to_learner(conn, FromLeader::Sync),
                SyncOrigin::Password(Revalidation { conn, session, .. }, password) => {
                    self.frontend.check_password(conn, session, &password);
                }
                SyncOrigin::Revalidation { origin, session, is_open } => {
                    let answer = Resumption::unmarked(is_open);
                    self.sessions.answer_revalidation(&self.mode, origin, session, answer);
                }
                SyncOrigin::Move(marker) => self.complete_move(marker),
                SyncOrigin::Fence => self.complete_fence(),
                SyncOrigin::Archiver(done) => _ = done.send(()),
            }
        }
        Ok(())
    }

    /// Processes a client's wish to resume its session. `unchecked` is its password, if this member can
    /// check that only after a sync.
    pub(super) fn receive_revalidation(
        &mut self,
        request: Revalidation,
        unchecked: Option<Password>,
    ) -> Result<(), EngineError> {
        // The connection's task repeats its request in the next role.
        if !self.state.submits_requests() {
            return Ok(());
        }
        // The client may have resumed its session at another member. It must not move back.
        if !self.frontend.connections.contains(request.conn) {
            return Ok(());
        }

        let Some(password) = unchecked else {
            return self.revalidate(request);
        };
        let sync = Request::internal(request.session, OpCode::SYNC, Bytes::new());
        self.sync(&sync, SyncOrigin::Password(request, password))
    }

    /// Resumes the session of one of this server's clients.
    fn revalidate(&mut self, request: Revalidation) -> Result<(), EngineError> {
        let (origin, session) = (RevalidationOrigin::Client(request.conn), request.session);
        // The client gets no longer timeout than its first one.
        let first_ms = self.sessions.first_timeout_ms(session);
        let timeout_ms = request.timeout_ms.min(first_ms.unwrap_or(i32::MAX));
        if self.sessions.touch_local(session, timeout_ms) {
            // It can't move, but the writes of its last connection must be applied first.
            self.sync_without_session(SyncOrigin::Revalidation { origin, session, is_open: true })
        } else if self.mode.is_learner() {
            self.sessions.forward_revalidation(&self.mode, origin, session, timeout_ms);
            Ok(())
        } else {
            self.resume_session(origin, session, timeout_ms, self.me)
        }
    }
}
