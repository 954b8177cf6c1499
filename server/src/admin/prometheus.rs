//! The metrics port: `GET /metrics` in Prometheus's text format or in OpenMetrics.

use super::connection::AdminSecurity;
use super::context::AdminContext;
use super::metrics::{refresh_slow_metrics, report};
use super::serve::serve;
use axum::Router;
use axum::extract::State;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bytes::Bytes;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio::sync::Mutex;
use zk_metrics::Format;

/// Everybody may ask for the page, so all requests of this period share one.
const PAGE_LIFETIME: Duration = Duration::from_millis(250);

/// The last page in each format, and when it was rendered.
type Pages = Arc<Mutex<[Option<(Instant, Bytes)>; 2]>>;

/// Serves until dropped.
pub(crate) async fn serve_metrics(socket: TcpListener, context: Arc<AdminContext>) {
    let app = Router::new().route("/metrics", get(metrics)).with_state((context, Pages::default()));
    serve(socket, app, AdminSecurity::default()).await;
}

/// Handles `GET /metrics`, in the format that the header `Accept` allows. A rendered page is reused for
/// [`PAGE_LIFETIME`].
async fn metrics(
    State((context, pages)): State<(Arc<AdminContext>, Pages)>,
    headers: HeaderMap,
) -> Response {
    let accept = headers.get(ACCEPT).and_then(|value| value.to_str().ok());
    let accepts = |media_type| accept.is_some_and(|accept| accept.contains(media_type));
    // Prometheus prefers OpenMetrics, where counters can't have the names that dashboards know.
    let (format, content_type) =
        if accepts("application/openmetrics-text") && !accepts("text/plain") {
            (Format::OpenMetrics, "application/openmetrics-text; version=1.0.0; charset=utf-8")
        } else {
            (Format::Prometheus, "text/plain; version=0.0.4; charset=utf-8")
        };
    // Before the lock, so that a stalled disk blocks only this request.
    let refreshed = Arc::clone(&context);
    if let Err(error) = tokio::task::spawn_blocking(move || refresh_slow_metrics(&refreshed)).await
    {
        return (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response();
    }
    // The thread keeps the lock even if the client disconnects.
    let mut pages = pages.lock_owned().await;
    let page = tokio::task::spawn_blocking(move || match &mut pages[format as usize] {
        Some((at, page)) if at.elapsed() < PAGE_LIFETIME => page.clone(),
        stale => {
            let page = Bytes::from(report(&context).render(format));
            *stale = Some((Instant::now(), page.clone()));
            page
        }
    });
    match page.await {
        Ok(page) => ([(CONTENT_TYPE, content_type)], page).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_frontend::FrontendConfig;
    use zk_frontend::testing::new_frontend;
    use zk_metrics::Report;

    #[tokio::test]
    async fn a_stalled_disk_blocks_only_one_scrape() {
        let frontend = new_frontend(FrontendConfig::default());
        let (stall, mut stalls) = tokio::sync::mpsc::unbounded_channel();
        let read_disk = move || {
            let (resume, resumed) = std::sync::mpsc::channel();
            stall.send(resume).unwrap();
            resumed.recv().unwrap()
        };
        let engine_metrics = Box::new(read_disk);
        let context = Arc::new(AdminContext { engine_metrics, ..AdminContext::new(frontend) });
        let state = State((context, Pages::default()));
        let first = tokio::spawn(metrics(state.clone(), HeaderMap::new()));
        let resume = stalls.recv().await.unwrap();
        let second =
            tokio::time::timeout(Duration::from_secs(60), metrics(state, HeaderMap::new()));
        assert_eq!(second.await.unwrap().status(), StatusCode::OK);
        resume.send(Report::default()).unwrap();
        assert_eq!(first.await.unwrap().status(), StatusCode::OK);
    }
}
