//! TLS between members.

use crate::ensemble::clients::{has_node, start_writer};
use crate::ensemble::{configure, start};
use harness::pki::Authority;
use harness::wire::{code, create_mode};
use harness::{Client, Connect, Ensemble, PATIENCE, Server, wait_until};
use serde_json::Value;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

/// Each member reads its stores from its own directory.
pub(crate) const STORES: &str =
    "ssl.quorum.keyStore.location=DIR/key.pem\nssl.quorum.trustStore.location=DIR/trust.pem\n";

pub(crate) fn write_stores(authority: &Authority, ensemble: &Ensemble) {
    for member in &ensemble.members {
        authority.write_stores(&member.dir).unwrap();
    }
}

/// What a stranger without TLS gets from a port after some bytes.
fn ask_without_tls(port: u16, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.write_all(bytes).unwrap();
    let mut reply = Vec::new();
    // The server may reset the connection.
    let _ended = stream.read_to_end(&mut reply);
    reply
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_ensemble_changes_to_tls_member_by_member_and_then_refuses_plaintext() {
    let authority = Authority::new("members");
    let mut ensemble = start("SSS", STORES);
    write_stores(&authority, &ensemble);
    let writer = start_writer(&ensemble);
    ensemble.restart_each_with("", "portUnification=true\n").unwrap();
    ensemble.restart_each_with("", "sslQuorum=true\n").unwrap();
    ensemble.restart_each_with("portUnification=true\n", "").unwrap();
    writer.wait_for_writes(1).unwrap();
    writer.stop_and_check(&ensemble).unwrap();
    let leader = &ensemble.members[ensemble.leader().unwrap()];
    // The introductions of an observer, and of a member in an election.
    let learner = [&[0, 0, 0, 16][..], &[0; 8], &[255; 8]].concat();
    let election = [&[255; 6][..], &[0; 2], &[0; 7], &[9, 0, 0, 0, 11], b"127.0.0.1:1"].concat();
    for (port, introduction) in [(leader.quorum_port, learner), (leader.election_port, election)] {
        let reply = ask_without_tls(port, &introduction);
        // At most an alert of TLS.
        assert!(reply.is_empty() || reply[0] == 0x15, "{reply:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_a_certificate_of_another_authority_is_refused_by_name() {
    let mut ensemble = configure("SSS", &format!("{STORES}sslQuorum=true\n"));
    write_stores(&Authority::new("members"), &ensemble);
    let stranger = &ensemble.members[2];
    Authority::new("strangers").write_stores(&stranger.dir).unwrap();
    for member in &mut ensemble.members {
        member.start().unwrap();
    }
    ensemble.members[..2].iter_mut().for_each(|member| member.wait_until_it_serves().unwrap());
    let refusal = ["`CN=server` (issuer `CN=strangers`", "not trusted"];
    ensemble.members[1].wait_for_line(&refusal).unwrap();
    assert_eq!(ensemble.members[2].mode(), None, "the stranger has no quorum");
}

fn certificate_of(member: &Server) -> Value {
    let page = member.admin_page("/member").unwrap();
    page.json()["certificates"]["members"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn authority_and_certificates_are_replaced_without_a_restart() {
    let old = Authority::new("old");
    // A stall must neither expire the session below nor cause another election.
    let limits = "maxSessionTimeout=600000\nsyncLimit=200\n";
    let mut ensemble = configure("SSS", &format!("{STORES}sslQuorum=true\n{limits}"));
    write_stores(&old, &ensemble);
    ensemble.start_all().unwrap();
    let writer = start_writer(&ensemble);
    let pids = ensemble.members.iter().map(|member| member.pid().unwrap());
    let pids = pids.collect::<Vec<_>>();
    let new = Authority::new("new");
    let wait_for = |what: &str, changed: &dyn Fn(&Value) -> bool| {
        for member in &ensemble.members {
            wait_until(what, PATIENCE, || changed(&certificate_of(member))).unwrap();
        }
    };
    let trust = |text: &str| {
        for member in &ensemble.members {
            fs::write(member.dir.join("trust.pem"), text).unwrap();
        }
    };
    trust(&format!("{}{}", old.certificate, new.certificate));
    wait_for("both authorities", &|report| report["trusted"].as_array().unwrap().len() == 2);
    let before = certificate_of(&ensemble.members[0])["fingerprint"].clone();
    for member in &ensemble.members {
        new.issue("member").write(&member.dir.join("key.pem")).unwrap();
    }
    wait_for("new certificates", &|report| report["fingerprint"] != before);
    trust(&new.certificate);
    wait_for("the new authority alone", &|report| report["trusted"].as_array().unwrap().len() == 1);
    // A file that can't be used changes nothing, and is reported.
    fs::write(ensemble.members[0].dir.join("key.pem"), "nothing").unwrap();
    let first = &ensemble.members[0];
    wait_until("a problem", PATIENCE, || {
        certificate_of(first)["problem"].as_str().is_some_and(|problem| problem.contains("key.pem"))
    })
    .unwrap();
    // Every connection is made again with the new certificates.
    let leader = ensemble.leader().unwrap();
    writer.wait_for_writes(1).unwrap();
    writer.stop_and_check(&ensemble).unwrap();
    for (member, pid) in ensemble.members.iter().zip(pids) {
        assert_eq!(member.pid().unwrap(), pid, "{member} was restarted");
    }
    let request = Connect { timeout_ms: 600_000, ..Connect::default() };
    let mut owner = Client::connect(ensemble.members[leader].client, &request).unwrap();
    let created = owner.create("/ephemeral", b"", create_mode::EPHEMERAL);
    assert_eq!(created.unwrap(), code::OK);
    ensemble.members[leader].kill();
    let successor = &ensemble.members[ensemble.leader_except(Some(leader)).unwrap()];
    let mut resumed = Client::connect(successor.client, &Connect::resume(&owner.session)).unwrap();
    assert_eq!(resumed.session, owner.session);
    let created = resumed.create("/after", b"", create_mode::PERSISTENT);
    assert_eq!(created.unwrap(), code::OK);
    assert!(has_node(successor, "/ephemeral").await);
}
