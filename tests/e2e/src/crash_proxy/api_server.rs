//! The API server, reached through `kubectl proxy`, which handles TLS and authentication.

use super::Result;
use crate::environment::Environment;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use http::{HeaderValue, Request, Response, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tokio::net::UnixStream;

const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// A connection with an administrator's rights.
pub(super) struct ApiServer {
    proxy: Child,
    socket: PathBuf,
}

impl ApiServer {
    pub(super) fn connect(environment: &Environment, directory: &Path) -> Outcome<Self> {
        let socket = directory.join("kubectl-proxy");
        let proxy = Command::new(&environment.kubectl)
            .arg("--kubeconfig")
            .arg(&environment.kubeconfig)
            .args(["proxy", "--unix-socket"])
            .arg(&socket)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            // It logs an error whenever an operator is killed.
            .stderr(Stdio::null())
            .spawn()
            .map_err(|error| format!("start kubectl proxy: {error}"))?;
        let server = Self { proxy, socket };
        wait_until("kubectl proxy listens", Duration::from_secs(20), || {
            let stream = std::os::unix::net::UnixStream::connect(&server.socket);
            ensure(stream.is_ok(), || "not yet".to_owned())
        })?;
        Ok(server)
    }

    /// Sends a request over its own connection.
    pub(super) async fn send(
        &self,
        mut request: Request<Full<Bytes>>,
    ) -> Result<Response<Incoming>> {
        // kubectl proxy accepts only this host.
        let host = HeaderValue::from_static("localhost");
        request.headers_mut().insert(header::HOST, host);
        let stream = TokioIo::new(UnixStream::connect(&self.socket).await?);
        let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
        // Transfers the data until the response is complete.
        tokio::spawn(connection);
        Ok(sender.send_request(request).await?)
    }

    /// `GET path`, as JSON.
    pub(super) async fn get(&self, path: &str) -> Result<Value> {
        let response = self.send(Request::get(path).body(Full::default())?).await?;
        let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX);
        let body = body.collect().await?.to_bytes();
        Ok(serde_json::from_slice(&body)?)
    }
}

impl Drop for ApiServer {
    fn drop(&mut self) {
        let _ = self.proxy.kill();
        let _ = self.proxy.wait();
    }
}
