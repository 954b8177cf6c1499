//! `/commands/snapshot` and `/commands/restore`: backups over HTTP, for the superuser only.
//! Source: `Commands.java` SnapshotCommand, RestoreCommand and handleAuthentication,
//! `RateLimiter.java`.

use super::audit::note_superuser;
use super::commands::NOT_SERVING;
use super::connection::Origin;
use super::http::{AdminState, error_body, page};
use crate::admin::maintenance::{Maintenance, RestoreError};
use axum::body::Body;
use axum::http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::request::Parts;
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::{Buf, Bytes};
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use serde_json::Map;
use std::collections::HashMap;
use std::io::{self, Read};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::io::ReaderStream;
use tracing::{info, warn};
use zk_frontend::{Serving, identities};
use zk_metrics::{METRICS, Number};

pub(super) struct RateLimits {
    snapshot: RateLimiter,
    restore: RateLimiter,
}

impl RateLimits {
    pub(super) fn new(interval: Duration) -> Self {
        RateLimits {
            // Java 3.9.5 interprets the interval as microseconds here. Clients that fetch a
            // snapshot every minute depend on that.
            snapshot: RateLimiter::new(interval / 1_000, &METRICS.snapshot_rate_limited_count),
            restore: RateLimiter::new(interval, &METRICS.restore_rate_limited_count),
        }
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

/// Why a command is refused, with the HTTP status code.
pub(super) struct Refusal(pub(super) StatusCode, &'static str);

/// Checks that a request has the header `Authorization: digest super:PASSWORD`, or comes from a client
/// with the certificate of `admin.superUser`.
///
/// Only the superuser may run these commands, because they read or replace all data, or move
/// leadership to another member. Java checks the root node's ACL instead, which allows everybody by
/// default (`Commands.java` handleAuthorization).
pub(super) fn require_superuser(
    admin: &AdminState,
    request: &Parts,
    from: IpAddr,
) -> Result<(), Refusal> {
    let origin = request.extensions.get::<Origin>();
    let subject = origin.and_then(|origin| origin.subject.as_ref());
    if subject.is_some() && subject == admin.config.super_user.as_ref() {
        note_superuser(request);
        return Ok(());
    }
    let Some(header) = request.headers.get(AUTHORIZATION) else {
        let text = "Auth info is missing for the command";
        return Err(Refusal(StatusCode::UNAUTHORIZED, text));
    };
    let header = String::from_utf8_lossy(header.as_bytes());
    let (scheme, proof) = header.split_once(' ').unwrap_or((&header, ""));
    let Some(ids) = identities(&admin.service.settings.auth, scheme, proof.as_bytes(), from) else {
        return Err(Refusal(StatusCode::UNAUTHORIZED, "Not authenticated"));
    };
    if ids.iter().any(|id| id.scheme == "super") {
        note_superuser(request);
        Ok(())
    } else {
        let text = "Not authorized: only the superuser of \
                    DigestAuthenticationProvider.superDigest may run this command";
        Err(Refusal(StatusCode::FORBIDDEN, text))
    }
}

/// Checks whether a snapshot or restore may run, in the order of Java's checks.
fn check_request(
    admin: &AdminState,
    request: &Parts,
    from: SocketAddr,
    enabled: bool,
    limit: &RateLimiter,
) -> Result<Arc<dyn Maintenance>, Refusal> {
    require_superuser(admin, request, from.ip())?;
    if !enabled {
        let text = "the command is disabled by admin.snapshot.enabled or admin.restore.enabled";
        return Err(Refusal(StatusCode::SERVICE_UNAVAILABLE, text));
    }
    if !admin.snapshots_have_zxid {
        let text = "set serializeLastProcessedZxid.enabled=true to use this command";
        return Err(Refusal(StatusCode::INTERNAL_SERVER_ERROR, text));
    }
    if !limit.try_acquire(Instant::now()) {
        let text = "too many requests; wait, or lower admin.rateLimiterIntervalInMS";
        return Err(Refusal(StatusCode::TOO_MANY_REQUESTS, text));
    }
    let text = "snapshots are not available on this server";
    let refusal = Refusal(StatusCode::INTERNAL_SERVER_ERROR, text);
    admin.service.maintenance.clone().ok_or(refusal)
}

pub(super) fn refuse(asked: &str, from: SocketAddr, Refusal(code, text): Refusal) -> Response {
    warn!(command = asked, %from, reason = text, "an admin command was refused");
    page(code, asked, error_body(text))
}

/// Responds with 503. Apache's server responds with 200, which a script would take for a backup.
fn unavailable(asked: &str) -> Response {
    page(StatusCode::SERVICE_UNAVAILABLE, asked, error_body(NOT_SERVING))
}

/// Takes a snapshot and sends it, unless the query has `streaming=false`.
pub(super) async fn snapshot(
    admin: &AdminState,
    asked: &str,
    arguments: &HashMap<String, String>,
    request: &Parts,
    from: SocketAddr,
) -> Response {
    // In read-only mode, the tree may have transactions that were never committed.
    if matches!(admin.service.serving(), None | Some(Serving::ReadOnly)) {
        return unavailable(asked);
    }
    let (enabled, limit) = (admin.config.snapshot_enabled, &admin.rate_limits.snapshot);
    let maintenance = match check_request(admin, request, from, enabled, limit) {
        Ok(maintenance) => maintenance,
        Err(refusal) => return refuse(asked, from, refusal),
    };
    let frozen = admin.service.database.read().freeze();
    let taken = tokio::task::spawn_blocking(move || maintenance.take_snapshot(&frozen)).await;
    let problem = match taken {
        Ok(Ok(taken)) => {
            let streaming =
                arguments.get("streaming").is_none_or(|text| text.eq_ignore_ascii_case("true"));
            let mut response = if streaming {
                let file = tokio::fs::File::from_std(taken.file);
                let (service, mut sent) = (Arc::clone(&admin.service), 0);
                // hyper stops polling at the content's length, before the stream reports its end.
                let pieces = ReaderStream::new(file).inspect_ok(move |piece| {
                    sent += piece.len() as u64;
                    if sent == taken.bytes {
                        service.status.write().last_backup = Some(Instant::now());
                    }
                });
                let mut response = Body::from_stream(pieces).into_response();
                let headers = response.headers_mut();
                let octets = HeaderValue::from_static("application/octet-stream");
                headers.insert(CONTENT_TYPE, octets);
                headers.insert(CONTENT_LENGTH, HeaderValue::from(taken.bytes));
                response
            } else {
                page(StatusCode::OK, "snapshot", Map::new())
            };
            let headers = response.headers_mut();
            if let Ok(zxid) = HeaderValue::try_from(taken.zxid.to_string()) {
                headers.insert(HeaderName::from_static("last_zxid"), zxid);
            }
            let size = HeaderValue::from(taken.bytes);
            headers.insert(HeaderName::from_static("snapshot_size"), size);
            return response;
        }
        Ok(Err(problem)) => problem.to_string(),
        Err(problem) => problem.to_string(),
    };
    METRICS.snapshot_error_count.add(1);
    warn!(problem, "failed to take a snapshot");
    page(StatusCode::INTERNAL_SERVER_ERROR, "snapshot", error_body(&problem))
}

/// Restores the snapshot in the request's body.
pub(super) async fn restore(
    admin: &AdminState,
    asked: &str,
    request: &Parts,
    from: SocketAddr,
    body: Body,
) -> Response {
    if admin.service.serving().is_none() {
        return unavailable(asked);
    }
    let (enabled, limit) = (admin.config.restore_enabled, &admin.rate_limits.restore);
    let maintenance = match check_request(admin, request, from, enabled, limit) {
        Ok(maintenance) => maintenance,
        Err(refusal) => return refuse(asked, from, refusal),
    };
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
            let mut answer = Map::new();
            answer.insert("last_zxid".to_owned(), zxid.0.into());
            return page(StatusCode::OK, "restore", answer);
        }
        Ok(Err(problem @ RestoreError::InEnsemble)) => (StatusCode::CONFLICT, problem.to_string()),
        Ok(Err(problem)) => (StatusCode::INTERNAL_SERVER_ERROR, problem.to_string()),
        Err(problem) => (StatusCode::INTERNAL_SERVER_ERROR, problem.to_string()),
    };
    METRICS.restore_error_count.add(1);
    warn!(problem, "failed to restore a snapshot");
    page(code, "restore", error_body(&problem))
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
