//! Runs a standalone server without a disk, to measure everything between clients and consensus:
//! `cargo run --release -p zabra --example loopback [PORT]`.

#[path = "../tests/loopback/mod.rs"]
mod loopback;

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;
use zabra::admin::{AdminContext, AdminServer, Certificates};
use zk_config::AdminConfig;
use zk_frontend::FrontendConfig;
use zk_protocol::ids::ServerId;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[tokio::main(worker_threads = 2)]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let port = std::env::args().nth(1).map_or(Ok(2181), |port| port.parse())?;
    let mut config = FrontendConfig { server_id: ServerId(1), ..FrontendConfig::default() };
    config.client.min_session_timeout_ms = 4000;
    config.client.max_session_timeout_ms = 40_000;
    config.client.four_letter_words = vec!["*".to_owned()];
    config.client.max_client_cnxns = 0;
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let server = loopback::Server::start(config, 2000, address)?;
    let admin = AdminServer::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).await?;
    println!("serving on {}, admin on {}", server.address, admin.local_address()?);
    let context = Arc::new(AdminContext::new(Arc::clone(&server.frontend)));
    tokio::spawn(admin.run(
        Arc::clone(&context),
        AdminConfig::default(),
        Certificates::none(),
        true,
    ));
    let mut heartbeat = tokio::time::interval(std::time::Duration::from_secs(1));
    loop {
        heartbeat.tick().await;
        context.status.set_heartbeat(Instant::now());
    }
}
