//! Servers that connect to members without a certificate or a login.

use super::live_settings::{apply_config, config_text};
use super::start;
use harness::{Observer, PATIENCE};
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::{Epoch, ServerId};
use zk_protocol::jute::Record;
use zk_protocol::server_list::Role;
use zk_zab::LearnerMessage;
use zk_zab::wire::{FromLearner, Hello};

/// Sends `bytes` to a port from `source`, and returns whether the member answers.
async fn is_answered(source: [u8; 4], port: u16, bytes: &[u8]) -> bool {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(SocketAddr::from((source, 0))).unwrap();
    let mut stream = socket.connect(([127, 0, 0, 1], port).into()).await.unwrap();
    stream.write_all(bytes).await.unwrap();
    tokio::time::timeout(PATIENCE, stream.read_u8()).await.unwrap().is_ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listed_id_counts_only_from_an_admitted_address() {
    let mut ensemble = start("SSS", "");
    ensemble.elect(0).unwrap();
    ensemble.members[2].kill();
    let (leader, id, stranger) = (&ensemble.members[0], ServerId(3), [127, 0, 0, 9]);
    let info = FromLearner::Zab(LearnerMessage::Info {
        id,
        role: Role::Participant,
        accepted_epoch: Epoch(0),
        config_version: 0,
        dialect: Dialect::OWN,
    });
    let attempts = [
        ("a learner", leader.quorum_port, info.encode().to_vec()),
        (
            "an election",
            leader.election_port,
            Hello { id, addresses: "127.0.0.9:1".into() }.encode(),
        ),
    ];
    for (what, port, bytes) in &attempts {
        assert!(!is_answered(stranger, *port, bytes).await, "{what}");
        leader
            .wait_for_line(&["refused", what, "add 127.0.0.9 to quorum.allowedAddresses"])
            .unwrap();
    }

    apply_config(leader, &(config_text(leader) + "quorum.allowedAddresses=127.0.0.8/30\n"));
    let (_, port, bytes) = &attempts[0];
    let admitted = async { while !is_answered(stranger, *port, bytes).await {} };
    tokio::time::timeout(PATIENCE, admitted).await.unwrap();
}

#[test]
fn an_unlisted_observer_gets_nothing_until_the_members_admit_it() {
    let ensemble = start("SSS", "");
    let mut observer = Observer::new(env!("CARGO_BIN_EXE_zabra").as_ref(), &ensemble);
    observer.start().unwrap();
    for member in &ensemble.members {
        member.wait_for_line(&["refused", "add 127.0.0.1 to quorum.allowedAddresses"]).unwrap();
    }
    observer.wait_until("to report", |report| report["serving"] == false).unwrap();

    for member in &ensemble.members {
        apply_config(member, &(config_text(member) + harness::ADMITS_OBSERVER));
    }
    observer.wait_until_it_follows().unwrap();
}
