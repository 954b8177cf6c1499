//! The AdminServer with TLS.

use crate::security::server::{java, start_with_files};
use harness::http::{SUPER_DIGEST, SUPERUSER};
use harness::pki::{Authority, Holder};
use harness::{Ensemble, Programs, connect_tcp};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr};

struct AdminServer {
    server: Ensemble,
    address: SocketAddr,
    authority: Authority,
}

impl AdminServer {
    fn start(config: &str) -> Self {
        let authority = Authority::new("ours");
        let stores = "ssl.quorum.keyStore.location=DIR/key.pem\n\
            ssl.quorum.trustStore.location=DIR/trust.pem\nadmin.needClientAuth=true\n";
        let server = start_with_files(&format!("{stores}{config}"), |dir| {
            authority.write_stores(dir).unwrap();
        });
        AdminServer {
            address: (Ipv4Addr::LOCALHOST, server.members[0].admin_port).into(),
            server,
            authority,
        }
    }

    fn get(&self, path: &str, holder: Option<&Holder>) -> String {
        let stream = self.authority.connect(self.address, holder).unwrap();
        request(stream, path)
    }

    fn get_without_tls(&self, path: &str) -> String {
        request(connect_tcp(self.address).unwrap(), path)
    }
}

/// The status line and what follows, or nothing if the server refuses the connection.
fn request(mut stream: impl Read + Write, path: &str) -> String {
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    let mut response = Vec::new();
    let _refused = stream.write_all(request.as_bytes());
    let _refused = stream.read_to_end(&mut response);
    String::from_utf8_lossy(&response).into_owned()
}

const OK: &str = "HTTP/1.1 200";
const FORBIDDEN: &str = "HTTP/1.1 403";
const PAGES: [&str; 3] = ["/member", "/commands", "/commands/monitor"];

#[test]
fn all_pages_but_the_probes_require_a_client_certificate() {
    if java().is_some() {
        return;
    }
    let admin = AdminServer::start("admin.forceHttps=true");
    let alice = admin.authority.issue("alice");
    for path in PAGES {
        let refusal = admin.get(path, None);
        assert!(refusal.starts_with(FORBIDDEN), "{path}: {refusal}");
        let sentence = "This page requires a client certificate (admin.needClientAuth).\n";
        assert!(refusal.ends_with(sentence), "{path}: {refusal}");
        let page = admin.get(path, Some(&alice));
        assert!(page.starts_with(OK), "{path}: {page}");
    }
    for probe in ["/live", "/ready"] {
        let page = admin.get(probe, None);
        assert!(page.starts_with(OK), "{probe}: {page}");
        // At most an alert of TLS.
        let page = admin.get_without_tls(probe);
        assert!(!page.contains("HTTP"), "{probe}: {page}");
    }
    let stranger = Authority::new("theirs").issue("alice");
    assert_eq!(admin.get("/member", Some(&stranger)), "");
}

#[test]
fn with_port_unification_only_the_probes_are_served_without_tls() {
    if java().is_some() {
        return;
    }
    let admin = AdminServer::start("admin.portUnification=true");
    let alice = admin.authority.issue("alice");
    for path in PAGES {
        let refusal = admin.get_without_tls(path);
        assert!(refusal.starts_with(FORBIDDEN), "{path}: {refusal}");
        let page = admin.get(path, Some(&alice));
        assert!(page.starts_with(OK), "{path}: {page}");
    }
    for probe in ["/live", "/ready"] {
        let page = admin.get_without_tls(probe);
        assert!(page.starts_with(OK), "{probe}: {page}");
    }
}

/// The end-to-end tests connect from another host.
#[test]
fn clients_on_the_loopback_interface_can_be_exempt_from_certificates() {
    if java().is_some() {
        return;
    }
    let admin = AdminServer::start("admin.portUnification=true\nadmin.trustLoopback=true");
    for path in PAGES {
        let page = admin.get_without_tls(path);
        assert!(page.starts_with(OK), "{path}: {page}");
    }
    let refusal = admin.get_without_tls("/commands/snapshot");
    assert!(refusal.starts_with("HTTP/1.1 401"), "{refusal}");
}

#[test]
fn a_certificate_replaces_the_password_of_the_superuser() {
    if java().is_some() {
        return;
    }
    let admin = AdminServer::start("admin.forceHttps=true\nadmin.superUser=CN=root");
    for (name, expected) in [("alice", "HTTP/1.1 401"), ("root", OK)] {
        let holder = admin.authority.issue(name);
        let page = admin.get("/commands/snapshot", Some(&holder));
        assert!(page.starts_with(expected), "{name}: {page}");
    }
}

#[test]
fn the_audit_log_has_the_requests_of_the_superuser_and_refused_ones() {
    if java().is_some() {
        return;
    }
    let admin =
        AdminServer::start("admin.forceHttps=true\nadmin.superUser=CN=root\naudit.enable=true");
    let member = &admin.server.members[0];
    let [alice, root] = ["alice", "root"].map(|name| admin.authority.issue(name));
    assert!(admin.get("/member", Some(&root)).starts_with(OK));
    let get = "GET /commands/snapshot";
    let guess = "Authorization: digest super:guess\r\n";
    let superuser = r#"["super","x509:CN=root"]"#;
    for (holder, request, header, user, result) in [
        (None, "GET /commands/monitor", "", "[]", "403 Forbidden"),
        (Some(&alice), get, "", "CN=alice", "401 Unauthorized"),
        (Some(&alice), get, guess, "CN=alice", "403 Forbidden"),
        (Some(&root), get, "", superuser, "success"),
        (Some(&root), "POST /commands/hand_over", "", superuser, "409 Conflict"),
        (Some(&root), "POST /commands/restore", "", superuser, "failure"),
    ] {
        let mut stream = admin.authority.connect(admin.address, holder).unwrap();
        write!(stream, "{request} HTTP/1.1\r\nHost: localhost\r\n{header}\r\n").unwrap();
        stream.flush().unwrap();
        member.wait_for_line(&["adminRequest", request, user, result]).unwrap();
    }
    let log = member.log();
    assert!(!log.contains("GET /member") && !log.contains("guess"), "{log}");
}

#[test]
fn a_web_page_gets_nothing_of_the_trust_in_loopback() {
    if java().is_some() {
        return;
    }
    for address in ["127.0.0.1", "0.0.0.0"] {
        let server = crate::security::server::start(&format!(
            "admin.serverAddress={address}\nadmin.trustLoopback=true"
        ));
        let admin = (Ipv4Addr::LOCALHOST, server.members[0].admin_port).into();
        let is_refused = |request: &str, headers: &str| {
            let request = format!("{request} HTTP/1.1\r\n{headers}\r\nConnection: close\r\n\r\n");
            harness::four_letter_word(admin, &request, harness::PATIENCE)
                .unwrap()
                .starts_with("HTTP/1.1 40")
        };
        assert!(is_refused("POST /leave", "Host: localhost\r\nOrigin: https://evil.test"));
        assert!(is_refused(
            "GET /commands/stat_reset",
            "Host: localhost\r\nSec-Fetch-Site: cross-site"
        ));
        assert!(is_refused("GET /commands/usage", "Host: evil.test:8080"));
        assert!(!is_refused("GET /commands/usage", "Host: [::1]:8080\r\nSec-Fetch-Site: none"));
        assert_eq!(is_refused("GET /member", "Host: zk1.example.com"), address == "127.0.0.1");
    }
}

#[test]
fn no_page_shows_the_credentials_in_a_url() {
    if java().is_some() {
        return;
    }
    let server = crate::security::server::start("archive.endpoint=https://me:hunter2@s3.test");
    for page in ["system_properties", "initial_configuration"] {
        let text = server.members[0].admin_page(&format!("/commands/{page}")).unwrap().text();
        assert!(text.contains("archive.endpoint") && !text.contains("hunter2"), "{text}");
    }
}

#[test]
fn a_page_lists_sessions_and_paths_only_for_those_who_could_get_them_otherwise() {
    const PAGES: [&str; 8] =
        ["dump", "cons", "connections", "stats", "watches", "wchc", "watches_by_path", "usage"];
    for (config, open) in [
        ("4lw.commands.whitelist=ruok\n", &[][..]),
        ("4lw.commands.whitelist=dump,wchc\n", &["dump", "watches", "wchc"]),
        ("4lw.commands.whitelist=ruok\nadmin.trustLoopback=true\n", &PAGES),
    ] {
        let programs = Programs::ours(env!("CARGO_BIN_EXE_zabra"));
        let server = Ensemble::start(&programs, "S", &format!("{SUPER_DIGEST}{config}")).unwrap();
        for page in PAGES {
            let status = |login: Option<&str>| {
                let request = server.members[0].admin_request("GET", &format!("/commands/{page}"));
                request.authorization(login).send().unwrap().status
            };
            let expected = if open.contains(&page) { 200 } else { 401 };
            assert_eq!((status(None), status(Some(SUPERUSER))), (expected, 200), "{config} {page}");
        }
    }
}
