use super::*;
use crate::ports::Listener;
use crate::testing::new_frontend;
use crate::{Frontend, FrontendConfig};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use zk_config::{ClientAuth, StoreFile, StoreKind, TlsConfig, TlsFiles};

fn tls() -> Arc<TlsServer> {
    const KEY: &str = "../tests/golden/stores/keystore.pem";
    let side = TlsConfig {
        files: TlsFiles {
            key_store: Some(StoreFile {
                path: KEY.into(),
                kind: StoreKind::Pem,
                password: String::new(),
                password_path: None,
            }),
            tls12: true,
            tls13: true,
            ..TlsFiles::default()
        },
        client_auth: ClientAuth::None,
        handshakes_max: 10,
        ..TlsConfig::default()
    };
    Arc::new(TlsServer::new(side).unwrap())
}

async fn listen(security: Security, handshake_timeout_ms: u64) -> (Arc<Frontend>, SocketAddr) {
    let handshake_timeout = Duration::from_millis(handshake_timeout_ms);
    let config = FrontendConfig { handshake_timeout, ..FrontendConfig::default() };
    let frontend = new_frontend(config);
    let listener = Listener::bind(SocketAddr::from(([127, 0, 0, 1], 0)), -1).unwrap();
    let address = listener.local_address().unwrap();
    tokio::spawn(
        listener
            .with_security(security)
            .run(Arc::clone(&frontend), crate::ports::words::no_words()),
    );
    (frontend, address)
}

async fn wait_for_close(stream: &mut TcpStream) {
    let mut rest = Vec::new();
    let _reset = stream.read_to_end(&mut rest).await;
}

#[tokio::test]
async fn an_unfinished_handshake_times_out_and_its_connection_is_removed() {
    for (security, said) in [
        (Security::Tls(tls()), &b""[..]),
        // An incomplete TLS record.
        (Security::Tls(tls()), b"\x16\x03\x01\x02\x00\x01"),
        (Security::Either(tls()), b""),
        (Security::Either(tls()), b"\x16\x03\x01\x02\x00\x01"),
        (Security::Either(tls()), b"\x00\x00\x00"),
    ] {
        let (frontend, address) = listen(security, 50).await;
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(said).await.unwrap();
        let patience = Duration::from_secs(60);
        timeout(patience, wait_for_close(&mut stream)).await.expect("the connection is closed");
        // The frontend may remove the connection before or after the socket closes.
        let forgotten = async {
            while frontend.connections.count() > 0 {
                tokio::task::yield_now().await;
            }
        };
        timeout(patience, forgotten).await.expect("it is removed");
    }
}

#[tokio::test]
async fn a_connection_counts_during_its_handshake_until_the_client_disconnects() {
    let (frontend, address) = listen(Security::Tls(tls()), 600_000).await;
    let patience = Duration::from_secs(60);
    let counts = |count| {
        let frontend = Arc::clone(&frontend);
        let reached = async move {
            while frontend.connections.count() != count {
                tokio::task::yield_now().await;
            }
        };
        timeout(patience, reached)
    };
    let stream = TcpStream::connect(address).await.unwrap();
    counts(1).await.expect("the connection counts");
    drop(stream);
    counts(0).await.expect("it is removed");
}
