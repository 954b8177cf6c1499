//! What a server reports about certificates that it refuses.

use crate::security::server::{java, start_with_files};
use harness::pki::Authority;
use harness::{Ensemble, PATIENCE, free_ports, wait_until};
use std::fs;
use std::io::Read as _;

/// Starts an ensemble of one with TLS on all ports. Also returns the port for clients.
fn start(authority: &Authority) -> (Ensemble, u16) {
    let port = free_ports(1)[0];
    let config = format!(
        "standaloneEnabled=false\naudit.enable=true\n\
         sslQuorum=true\nadmin.forceHttps=true\n\
         secureClientPort={port}\nsecureClientPortAddress=127.0.0.1\n\
         ssl.keyStore.location=DIR/key.pem\nssl.trustStore.location=DIR/trust.pem\n\
         ssl.quorum.keyStore.location=DIR/key.pem\nssl.quorum.trustStore.location=DIR/trust.pem"
    );
    let server = start_with_files(&config, |dir| authority.write_stores(dir).unwrap());
    (server, port)
}

#[test]
fn each_port_names_an_expired_or_foreign_certificate_and_the_reason() {
    if java().is_some() {
        return;
    }
    let (ours, theirs) = (Authority::new("ours"), Authority::new("theirs"));
    let (server, client_port) = start(&ours);
    let member = &server.members[0];
    for (port, message, operation) in [
        (client_port, "TLS handshake failed", "login"),
        (member.quorum_port, "refused a learner", "memberLogin"),
        (member.election_port, "refused an election", "memberLogin"),
        (member.admin_port, "of the AdminServer", "adminLogin"),
    ] {
        let name = format!("at {port}");
        for (holder, issuer, reason, alert) in [
            (ours.issue_expired(&name), "ours", "has expired", "Expired"),
            (theirs.issue(&name), "theirs", "not trusted", "UnknownCA"),
        ] {
            let address = ([127, 0, 0, 1], port).into();
            let mut stream = ours.connect(address, Some(&holder)).unwrap();
            let error = stream.read_exact(&mut [0]).unwrap_err().to_string();
            assert!(error.contains(alert), "{message}: {error}");
            let names = format!("`CN={name}` (issuer `CN={issuer}`");
            for log in [message, operation] {
                member.wait_for_line(&[log, &names, "fingerprint", reason]).unwrap();
            }
        }
    }
}

#[test]
fn a_broken_or_expired_replacement_is_reported_and_the_valid_certificate_stays() {
    if java().is_some() {
        return;
    }
    let ours = Authority::new("ours");
    let (server, port) = start(&ours);
    let member = &server.members[0];
    let file = member.dir.join("key.pem");
    let expect_metric = |value| {
        for port in ["client", "quorum"] {
            let name = format!("zk_{port}_certificate_reload_failed");
            wait_until(&name, PATIENCE, || member.metric(&name) == Ok(value)).unwrap();
        }
    };
    let expect_warning = |problem| {
        let line = ["client ports", problem, "CN=server", "fingerprint=", "expires=4096-"];
        member.wait_for_line(&line).unwrap();
        expect_metric(1);
        let address = ([127, 0, 0, 1], port).into();
        crate::security::tls::open(&ours, address, Some(&ours.issue("alice"))).unwrap();
    };
    fs::write(&file, "nothing").unwrap();
    expect_warning("key.pem");
    ours.issue_expired("old").write(&file).unwrap();
    expect_warning("expired at 2001-01-01");
    ours.issue("renewed").write(&file).unwrap();
    expect_metric(0);
}
