//! `/commands/snapshot` and `/commands/restore`: backups over HTTP, for the superuser only.
//! Source: `Commands.java` SnapshotCommand and RestoreCommand, `RateLimiter.java`.

use super::context::AdminContext;
use super::maintenance::{Maintenance, RestoreError};
use super::page::{CommandError, Fields, page};
use axum::body::Body;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::{Buf, Bytes};
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use std::io::{self, Read};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::io::ReaderStream;
use tracing::{info, warn};
use zk_config::AdminConfig;
use zk_metrics::{METRICS, Number};

/// The limits of both commands.
pub(super) struct Backups {
    /// `None` if the command is disabled.
    snapshots: Option<RateLimiter>,
    restores: Option<RateLimiter>,
    snapshots_have_zxid: bool,
}

impl Backups {
    pub(super) fn new(config: &AdminConfig, snapshots_have_zxid: bool) -> Self {
        let interval = Duration::from_millis(config.rate_limiter_interval_ms.into());
        // Java 3.9.5 interprets the interval as microseconds here. Clients that fetch a snapshot
        // every minute depend on that.
        let snapshots = RateLimiter::new(interval / 1_000, &METRICS.snapshot_rate_limited_count);
        let restores = RateLimiter::new(interval, &METRICS.restore_rate_limited_count);
        Backups {
            snapshots: config.snapshot_enabled.then_some(snapshots),
            restores: config.restore_enabled.then_some(restores),
            snapshots_have_zxid,
        }
    }

    /// Checks whether a snapshot or restore may run, in the order of Java's checks. `limiter` is `None`
    /// if the command is disabled. Returns the access to the disk that the command needs.
    fn check(
        &self,
        context: &AdminContext,
        limiter: Option<&RateLimiter>,
    ) -> Result<Arc<dyn Maintenance>, CommandError> {
        let Some(limiter) = limiter else {
            let text = "the command is disabled by admin.snapshot.enabled or admin.restore.enabled";
            return Err(CommandError::Refused(StatusCode::SERVICE_UNAVAILABLE, text));
        };
        if !self.snapshots_have_zxid {
            let text = "set serializeLastProcessedZxid.enabled=true to use this command";
            return Err(CommandError::Refused(StatusCode::INTERNAL_SERVER_ERROR, text));
        }
        if !limiter.try_acquire(Instant::now()) {
            let text = "too many requests; wait, or lower admin.rateLimiterIntervalInMS";
            return Err(CommandError::Refused(StatusCode::TOO_MANY_REQUESTS, text));
        }
        let text = "snapshots are not available on this server";
        context
            .maintenance
            .clone()
            .ok_or(CommandError::Refused(StatusCode::INTERNAL_SERVER_ERROR, text))
    }

    /// Takes a snapshot and sends it, unless the query has `streaming=false`.
    pub(super) async fn snapshot(
        &self,
        context: &Arc<AdminContext>,
        streaming: Option<&str>,
    ) -> Result<Response, CommandError> {
        let maintenance = self.check(context, self.snapshots.as_ref())?;
        let frozen = context.frontend.replica.read().freeze();
        let failed = |problem: String| {
            METRICS.snapshot_error_count.add(1);
            warn!(problem, "failed to take a snapshot");
            CommandError::internal(problem)
        };
        let taken = tokio::task::spawn_blocking(move || maintenance.take_snapshot(&frozen)).await;
        let taken = taken.map_err(|problem| failed(problem.to_string()))?;
        let taken = taken.map_err(|problem| failed(problem.to_string()))?;
        let mut response = if streaming.is_none_or(|text| text.eq_ignore_ascii_case("true")) {
            let file = tokio::fs::File::from_std(taken.file);
            let (context, mut sent) = (Arc::clone(context), 0);
            // hyper stops polling at the content's length, before the stream reports its end.
            let pieces = ReaderStream::new(file).inspect_ok(move |piece| {
                sent += piece.len() as u64;
                if sent == taken.bytes {
                    *context.last_backup.lock() = Some(Instant::now());
                }
            });
            let octets = HeaderValue::from_static("application/octet-stream");
            let headers = [(CONTENT_TYPE, octets), (CONTENT_LENGTH, taken.bytes.into())];
            (headers, Body::from_stream(pieces)).into_response()
        } else {
            page("snapshot", Fields::new())
        };
        let headers = response.headers_mut();
        if let Ok(zxid) = HeaderValue::try_from(taken.zxid.to_string()) {
            headers.insert(HeaderName::from_static("last_zxid"), zxid);
        }
        headers.insert(HeaderName::from_static("snapshot_size"), taken.bytes.into());
        Ok(response)
    }

    /// Restores the snapshot in the request's body.
    pub(super) async fn restore(
        &self,
        context: &AdminContext,
        from: SocketAddr,
        body: Body,
    ) -> Result<Fields, CommandError> {
        let maintenance = self.check(context, self.restores.as_ref())?;
        info!(%from, "receiving a snapshot to restore");
        let started = Instant::now();
        // Limits the memory for the body: it is received only as fast as it is restored.
        const PIECES_MAX: usize = 4;
        let (pieces, received) = mpsc::channel(PIECES_MAX);
        let restored = tokio::task::spawn_blocking(move || {
            let mut sent = BodyReader { pieces: received, piece: Bytes::new() };
            maintenance.restore(&mut sent)
        });
        send_body(body, pieces).await;
        let (code, problem) = match restored.await {
            Ok(Ok(zxid)) => {
                METRICS.restore_time.add_ms_since(started);
                return Ok(Fields::from_iter([("last_zxid".to_owned(), zxid.0.into())]));
            }
            Ok(Err(problem @ RestoreError::InEnsemble)) => {
                (StatusCode::CONFLICT, problem.to_string())
            }
            Ok(Err(problem)) => (StatusCode::INTERNAL_SERVER_ERROR, problem.to_string()),
            Err(problem) => (StatusCode::INTERNAL_SERVER_ERROR, problem.to_string()),
        };
        METRICS.restore_error_count.add(1);
        warn!(problem, "failed to restore a snapshot");
        Err(CommandError::Failed(code, problem))
    }
}

/// Allows one request per interval.
struct RateLimiter {
    interval: Duration,
    last: Mutex<Option<Instant>>,
    refusals: &'static Number,
}

impl RateLimiter {
    fn new(interval: Duration, refusals: &'static Number) -> Self {
        RateLimiter { refusals, interval, last: Mutex::new(None) }
    }

    /// Whether a request may run at `now`. If so, a new interval begins. Otherwise the refusal is
    /// counted.
    fn try_acquire(&self, now: Instant) -> bool {
        let mut last = self.last.lock();
        if last.is_some_and(|last| now.duration_since(last) <= self.interval) {
            self.refusals.add(1);
            return false;
        }
        *last = Some(now);
        true
    }
}

/// Sends the body to the channel until the body ends or stalls, or the receiver is dropped.
async fn send_body(body: Body, pieces: mpsc::Sender<io::Result<Bytes>>) {
    const STALL_TIMEOUT: Duration = Duration::from_secs(60);
    let mut body = body.into_data_stream().map_err(io::Error::other);
    let stalled = |_| Some(Err(io::Error::other("the upload has stalled")));
    while let Some(piece) = timeout(STALL_TIMEOUT, body.next()).await.unwrap_or_else(stalled) {
        let has_failed = piece.is_err();
        if pieces.send(piece).await.is_err() || has_failed {
            return;
        }
    }
}

/// Reads a request's body on a blocking thread.
struct BodyReader {
    pieces: mpsc::Receiver<io::Result<Bytes>>,
    piece: Bytes,
}

impl Read for BodyReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.piece.is_empty() {
            match self.pieces.blocking_recv() {
                Some(piece) => self.piece = piece?,
                None => return Ok(0),
            }
        }
        let len = out.len().min(self.piece.len());
        self.piece.copy_to_slice(&mut out[..len]);
        Ok(len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_request_per_interval_is_allowed() {
        let limiter =
            RateLimiter::new(Duration::from_secs(300), &METRICS.restore_rate_limited_count);
        let start = Instant::now();
        assert!(limiter.try_acquire(start));
        assert!(!limiter.try_acquire(start + Duration::from_secs(299)));
        assert!(limiter.try_acquire(start + Duration::from_secs(301)));
        assert!(!limiter.try_acquire(start + Duration::from_secs(302)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_upload_ends_with_an_error() {
        let (pieces, mut received) = mpsc::channel(1);
        let silence = futures::stream::pending::<io::Result<Bytes>>();
        send_body(Body::from_stream(silence), pieces).await;
        assert!(received.recv().await.unwrap().is_err());
    }
}
