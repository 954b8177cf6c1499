//! Commands and four-letter words whose values come from the disk, the engine or other members.

use crate::ensemble::{configure, start};
use harness::http::{SUPER_DIGEST, SUPERUSER};
use harness::pki::Authority;
use harness::{Client, Connect, PATIENCE, Server, connect_tcp, free_ports, wait_for, wait_until};
use serde_json::{Value, json};

/// Waits for a page without an error: the engine of a stalled machine may not answer in time.
fn page(member: &Server, command: &str) -> Value {
    let ask = || Some(member.admin_page(&format!("/commands/{command}"))?.json());
    wait_for(command, PATIENCE, || ask().filter(|page| page["error"].is_null())).unwrap()
}

fn word(member: &Server, word: &str) -> String {
    harness::four_letter_word(member.client, word, PATIENCE).unwrap()
}

#[test]
fn commands_report_the_state_of_an_ensemble() {
    let ensemble = start("SSs", "maxSessionTimeout=600000\nsyncLimit=120\n");
    let leader = &ensemble.members[ensemble.leader().unwrap()];
    let observer = &ensemble.members[2];
    let request = Connect { timeout_ms: 600_000, ..Connect::default() };
    let mut client = Client::connect(observer.client, &request).unwrap();
    for number in 0..130 {
        assert_eq!(client.create(&format!("/{number}"), b"", 0).unwrap(), 0);
    }

    let digests = &page(observer, "hash")["digests"];
    assert_eq!(digests, &page(leader, "hash")["digests"]);
    let (zxid, digest) = (digests[0]["zxid"].as_i64().unwrap(), &digests[0]["digest"]);
    assert_eq!(zxid & 0xffff_ffff, 128);
    assert_eq!(word(leader, "hash"), format!("{zxid:x}: {digest}\n"));

    let link = &page(leader, "observers")["observers"][0];
    assert_eq!(link["sid"], 3);
    for counter in ["requests", "packets_received", "packets_sent"] {
        assert!(link[counter].as_u64() > Some(130), "{link}");
    }
    assert!(link["last_zxid"].as_i64() > Some(zxid), "{link}");
    page(leader, "orst");
    assert_eq!(page(leader, "observers")["observers"][0]["requests"], 0);

    let expiries = &page(leader, "dump")["expiry_time_to_session_ids"];
    let (at_ms, sessions) = expiries.as_object().unwrap().iter().next().unwrap();
    assert_eq!(sessions, &json!([client.session.id]));
    assert!(at_ms.parse::<i64>().ok() > link["established"].as_i64());
    wait_until("the expiry in dump", PATIENCE, || {
        word(leader, "dump").contains("Session Sets (1)/(1):\n1 expire at ")
    })
    .unwrap();

    let size = page(leader, "dirs")["logdir_size"].as_u64().unwrap();
    assert!(size > 0);
    assert!(word(leader, "dirs").ends_with(&format!("\nlogdir_size: {size}\n")));
    let conf = word(leader, "conf");
    assert!(conf.contains(&format!("\ndataLogSize={size}\n")), "{conf}");
    assert_eq!(conf.matches("\nserver.1=").count(), 1, "{conf}");

    let stats = page(observer, "server_stats");
    assert!(stats["client_response"]["max_buffer_size"].as_i64() > Some(0), "{stats}");
    assert!(stats["server_stats"]["non_mtlslocal_conn_count"].as_u64() > Some(0), "{stats}");

    let ports = &page(leader, "zabstate")["election_address"]["all_ports"];
    assert_eq!(ports, &json!([leader.election_port]));
    assert_eq!(page(observer, "leader")["leader_ip"], "127.0.0.1");
}

#[test]
fn commands_report_the_environment_and_settings_without_secrets() {
    let ensemble = start("S", &format!("{SUPER_DIGEST}snapCount=777\npasword=hush\n"));
    let server = &ensemble.members[0];
    assert_eq!(word(server, "envi").matches('=').count(), 18);
    let environment = page(server, "environment");
    assert_eq!(environment["java.version"], "<NA>");
    let used = environment["os.memory.total"].as_str().unwrap();
    assert!(used.trim_end_matches("MB").parse::<u64>().unwrap() > 0);

    let properties = page(server, "system_properties");
    assert_eq!(properties["zookeeper.snapCount"], "777");
    let text = properties.to_string();
    assert!(!text.contains("super:") && !text.contains("hush"), "{text}");

    assert_eq!(word(server, "gtmk"), "306");
    assert_eq!(word(server, "stmk\0\0\0\0\0\0\0\x07"), "7");
    assert_eq!(page(server, "gtmk")["tracemask"], 7);
}

#[test]
fn connections_of_the_secure_port_have_their_own_list() {
    let port = free_ports(1)[0];
    let config = format!(
        "secureClientPort={port}\nsecureClientPortAddress=127.0.0.1\n\
         ssl.keyStore.location=DIR/key.pem\nssl.trustStore.location=DIR/trust.pem\n"
    );
    let mut ensemble = configure("S", &config);
    Authority::new("test").write_stores(&ensemble.members[0].dir).unwrap();
    ensemble.start_all().unwrap();
    wait_until("the secure connection", PATIENCE, || {
        let _stream = connect_tcp(([127, 0, 0, 1], port).into()).unwrap();
        let page = page(&ensemble.members[0], "connections");
        page["secure_connections"][0].is_object() && page["connections"] == json!([])
    })
    .unwrap();
}

#[test]
fn only_the_superuser_changes_the_log_level() {
    let mut ensemble = configure("S", SUPER_DIGEST);
    ensemble.members[0].options = vec!["--log-level=error".into()];
    ensemble.start_all().unwrap();
    let server = &ensemble.members[0];
    let change = |method, level, credentials: Option<&str>| {
        let path = format!("/commands/log_level?level={level}");
        server.admin_request(method, &path).authorization(credentials).send().unwrap().status
    };
    assert_eq!(change("POST", "warn", None), 401);
    assert_eq!(change("GET", "warn", Some(SUPERUSER)), 405);
    assert_eq!(change("POST", "wran", Some(SUPERUSER)), 400);
    assert_eq!(change("POST", "", Some(SUPERUSER)), 400);
    assert_eq!(page(server, "log_level")["level"], "error");
    assert!(!server.log().contains("was refused"));

    assert_eq!(change("POST", "warn", Some(SUPERUSER)), 200);
    assert_eq!(change("POST", "off", Some("digest a:b")), 403);
    assert_eq!(page(server, "log_level")["level"], "warn");
    server.wait_for_line(&["was refused"]).unwrap();
}

#[test]
fn a_member_reports_the_time_since_a_backup_was_downloaded() {
    let ensemble = start("S", &format!("admin.rateLimiterIntervalInMS=0\n{SUPER_DIGEST}"));
    let server = &ensemble.members[0];
    let age_ms = || u128::from(page(server, "diagnostics")["without_backup_ms"].as_u64().unwrap());
    let metric = || page(server, "monitor")["last_backup_age_seconds"].as_u64();
    let without_body =
        server.admin_request("HEAD", "/commands/snapshot").authorization(SUPERUSER).send();
    assert_eq!((without_body.unwrap().status, metric()), (200, None));
    wait_until("a second without a backup", PATIENCE, || age_ms() > 1000).unwrap();
    let before = std::time::Instant::now();
    let response =
        server.admin_request("GET", "/commands/snapshot").authorization(SUPERUSER).send();
    assert_eq!(response.unwrap().status, 200);
    assert!(metric().unwrap() <= before.elapsed().as_secs());
    assert!(age_ms() <= before.elapsed().as_millis());
}
