//! Our servers, with the configuration that the recorded ones had.

use crate::golden_client::transcript::Setup;
use harness::{Ensemble, PATIENCE, Programs, four_letter_word, wait_until};
use std::net::{SocketAddr, TcpStream};

pub(crate) fn start(setup: &Setup) -> Ensemble {
    let mut config = format!(
        "tickTime=2000\ninitLimit=30\nsyncLimit=30\n\
         DigestAuthenticationProvider.superDigest=super:gG7s8t3oDEtIqF6DM9LlI/R+9Ss=\n{}",
        setup.config
    );
    for (name, password) in &setup.passwords {
        config += &format!("sasl.user.{name}={password}\n");
    }
    let programs = Programs::ours(env!("CARGO_BIN_EXE_zabra"));
    let layout = "S".repeat(setup.members);
    let mut servers = Ensemble::configure(&programs, &layout, &config).unwrap();
    for server in &mut servers.members[..setup.running] {
        server.start().unwrap();
    }
    servers.wait_until_all_serve().unwrap();
    servers
}

/// Returns the address of the member in a role, or of the first one. `other` is the second follower.
pub(crate) fn address(servers: &Ensemble, role: Option<&str>) -> SocketAddr {
    let index = match role {
        None => 0,
        Some("leader") => servers.leader().unwrap(),
        Some("follower") => servers.followers()[0],
        Some("other") => servers.followers()[1],
        Some(role) => panic!("unknown role {role}"),
    };
    servers.members[index].client
}

/// Waits until the server has `count` outstanding requests of a connection.
pub(crate) fn wait_until_queued(connection: &TcpStream, count: usize) {
    let own_port = connection.local_addr().unwrap().port();
    let server = connection.peer_addr().unwrap();
    let queued = || {
        let connections = four_letter_word(server, "cons", PATIENCE)?;
        let (_, rest) = connections.split_once(&format!(":{own_port}["))?;
        let (_, rest) = rest.split_once("queued=")?;
        rest.split_once(',')?.0.parse::<usize>().ok()
    };
    wait_until("the requests to be queued", PATIENCE, || count == 0 || queued() >= Some(count))
        .unwrap();
}
