//! Sends a restore's writes exactly once, also if a member or the leader fails.

use super::sources::Sources;
use super::timeline::Timeline;
use crate::target::Target;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use zk_admin_api::history::{Item, Selection};
use zk_client::{RequestError, Session, SessionOptions, read_multi_error};
use zk_protocol::client::describe::cut;
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::jute::Reader;
use zk_protocol::moment::{Moment, Position};

/// Long enough for an election, and for a session to expire.
const RECOVERY_MAX: Duration = Duration::from_secs(120);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// A request that makes the server close the connection must not be repeated for ever.
const ATTEMPTS_MAX: usize = 5;

/// Whether the request may or may not have been applied.
pub(super) fn is_unanswered(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::CONNECTION_LOSS
            | ErrorCode::OPERATION_TIMEOUT
            | ErrorCode::SESSION_EXPIRED
            | ErrorCode::SESSION_MOVED
    )
}

/// A session that is replaced after a lost reply, and that repeats a write only if it was not
/// applied.
pub(super) struct OnceWriter<'a> {
    target: &'a Target,
    pub(super) session: Session,
    /// All answered writes are at or before this transaction.
    start: Position,
}

impl<'a> OnceWriter<'a> {
    pub(super) fn new(target: &'a Target, session: Session, start: Position) -> Self {
        OnceWriter { target, session, start }
    }

    /// Sends a write so that it is applied at most once. Returns `None` if it was applied. For a
    /// refused multi, returns the index and the error of the operation that failed. `path` is only
    /// for errors.
    pub(super) async fn write(
        &mut self,
        op: OpCode,
        path: &str,
        body: Vec<u8>,
    ) -> Result<Option<(usize, ErrorCode)>, RequestError> {
        let mut attempts = 0;
        loop {
            let error = |code| RequestError { code, path: cut(path) };
            match self.session.exchange(op, body.clone()).await {
                Ok((zxid, reply)) => {
                    self.start.zxid = zxid;
                    let refusal = if op == OpCode::MULTI {
                        read_multi_error(&mut Reader::new(&reply))
                    } else {
                        Ok(None)
                    };
                    return refusal.map_err(|_| error(ErrorCode::MARSHALLING_ERROR));
                }
                Err(code) => {
                    if self.recover(error(code), &mut attempts).await? {
                        return Ok(None);
                    }
                }
            }
        }
    }

    /// Calls `send` again in a new session whenever its reply is lost. The requests must be safe to
    /// send twice. If they write, [`OnceWriter::write`] must not follow: it could mistake them for
    /// its own write in the log.
    pub(super) async fn repeat<T>(
        &mut self,
        send: impl AsyncFn(&Session) -> Result<T, RequestError>,
    ) -> Result<T, RequestError> {
        let mut attempts = 0;
        loop {
            match send(&self.session).await {
                Ok(reply) => return Ok(reply),
                Err(error) => self.recover(error, &mut attempts).await?,
            };
        }
    }

    /// Replaces the session after a lost reply. Returns whether an unanswered write was applied.
    /// Fails with `error` if that is not a lost reply, if the attempts are used up, or after
    /// [`RECOVERY_MAX`].
    async fn recover(
        &mut self,
        error: RequestError,
        attempts: &mut usize,
    ) -> Result<bool, RequestError> {
        *attempts += 1;
        if !is_unanswered(error.code) || *attempts == ATTEMPTS_MAX {
            return Err(error);
        }
        let recovery = async {
            let was_applied = self.close_and_find_write().await;
            self.session = loop {
                match self.target.open_session(SessionOptions::default()).await {
                    Ok(session) => break session,
                    Err(_) => sleep(RETRY_INTERVAL).await,
                }
            };
            was_applied
        };
        timeout(RECOVERY_MAX, recovery).await.or(Err(error))
    }

    /// Closes the session, and returns whether the write whose reply was lost has been applied. The
    /// nodes can't show that, because other clients may have changed them since. So this reads the
    /// log up to the end of the session. After `start`, the session has sent no other write.
    async fn close_and_find_write(&mut self) -> bool {
        let (id, mut has_written, mut is_closed) = (self.session.id(), false, false);
        while !is_closed {
            sleep(RETRY_INTERVAL).await;
            self.session.close().await;
            let Ok(sources) = &Sources::find(self.target.clone()).await else { continue };
            let selection = Selection {
                path: "/".to_owned(),
                recursive: true,
                context: true,
                brief: true,
                ..Selection::default()
            };
            let visit = |item| match item {
                Item::Closed(session) => is_closed |= session == id,
                Item::Change(entry) => has_written |= entry.header.client_id == id,
                _ => {}
            };
            // After a failure, the next round continues at `start`.
            drop(
                Timeline { sources, selection }
                    .follow(&mut self.start, Moment::Latest, visit)
                    .await,
            );
        }
        has_written
    }
}
