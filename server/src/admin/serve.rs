//! An HTTP server with limits on connections, memory and time, since anybody may connect to it.

use super::connection::AdminSecurity;
use crate::peers::BoundedTasks;
use axum::extract::connect_info::ConnectInfo;
use axum::{Extension, Router};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

/// One more connection closes the oldest one of the address that has the most.
const CONNECTIONS_MAX: usize = 64;
/// Limits the head of a request, and the write buffer.
const BUFFER_BYTES_MAX: usize = 32 << 10;
/// The time limit for a request's head, for the next request on a connection, and for a client that
/// does not read its response.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Serves `app` until dropped.
pub(super) async fn serve(socket: TcpListener, app: Router, security: AdminSecurity) {
    let mut connections = BoundedTasks::new(CONNECTIONS_MAX);
    loop {
        match socket.accept().await {
            Ok((stream, peer)) => {
                let app = app.clone().layer(Extension(ConnectInfo(peer)));
                let security = security.clone();
                connections
                    .spawn(peer.ip(), async move {
                        if let Err(error) = serve_connection(stream, peer, app, &security).await {
                            debug!(%peer, %error, "an HTTP connection ended early");
                        }
                    })
                    .await;
            }
            Err(error) => {
                warn!(%error, "can't accept an HTTP connection");
                sleep(Duration::from_secs(1)).await;
            }
        }
    }
}

async fn serve_connection(
    stream: TcpStream,
    peer: SocketAddr,
    app: Router,
    security: &AdminSecurity,
) -> io::Result<()> {
    zk_os::set_tcp_user_timeout(&stream, CLIENT_TIMEOUT)?;
    let accepted = timeout(CLIENT_TIMEOUT, security.accept(stream)).await?;
    if let Err(error) = &accepted
        && error.is_about_certificate()
    {
        security.refusals.report("a client of the AdminServer", peer, error);
    }
    let (stream, origin) = accepted.map_err(io::Error::other)?;
    let app = app.layer(Extension(origin));
    http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(CLIENT_TIMEOUT)
        .max_buf_size(BUFFER_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(app))
        .await
        .map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::routing::get;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    #[tokio::test]
    async fn unfinished_requests_do_not_block_new_connections() {
        let socket = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let address = socket.local_addr().unwrap();
        let app = Router::new().route("/live", get(|| async { "live" }));
        tokio::spawn(serve(socket, app, AdminSecurity::default()));
        let mut strangers = Vec::new();
        for _ in 0..2 * CONNECTIONS_MAX {
            let mut stranger = TcpStream::connect(address).await.unwrap();
            stranger.write_all(b"GET /live HTTP/1.1\r\nX: ").await.unwrap();
            strangers.push(stranger);
        }
        let mut probe = TcpStream::connect(address).await.unwrap();
        let request = b"GET /live HTTP/1.1\r\nHost: here\r\nConnection: close\r\n\r\n";
        probe.write_all(request).await.unwrap();
        let mut answer = String::new();
        probe.read_to_string(&mut answer).await.unwrap();
        assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
        for stranger in &mut strangers[..=CONNECTIONS_MAX] {
            let ended = stranger.read(&mut [0]).await;
            assert!(!matches!(ended, Ok(1..)), "{ended:?}");
        }
    }
}
