//! A session of the operator's client with a real server, without TLS.

use std::io;
use std::net::SocketAddr;
use tokio::net::TcpStream;
use zk_client::{Connector, Handshake, Login, Session, SessionOptions};

struct Plaintext(SocketAddr);

impl Connector for Plaintext {
    type Stream = TcpStream;
    type Error = io::Error;

    async fn connect(&mut self, handshake: &mut Handshake) -> io::Result<TcpStream> {
        handshake.perform(TcpStream::connect(self.0).await?).await
    }
}

pub(crate) async fn log_in_as_superuser(server: SocketAddr, password: &str) -> Session {
    log_in(server, Some(Login::Digest(format!("super:{password}")))).await
}

pub(crate) async fn log_in(server: SocketAddr, login: Option<Login>) -> Session {
    let options =
        SessionOptions { login, request_timeout: harness::PATIENCE, ..SessionOptions::default() };
    Session::open(Plaintext(server), options).await.expect("a session")
}
