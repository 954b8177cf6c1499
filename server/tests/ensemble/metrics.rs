//! The metrics that Apache's server lacks, and those of faults. `tests/interop` compares the others.

use crate::ensemble::configure;
use crate::ensemble::tls::{STORES, write_stores};
use harness::pki::Authority;
use harness::wire::{ALL, create_mode::PERSISTENT, op};
use harness::{Client, Connect, Encoder, Ensemble, MetricsPort, PATIENCE, Server, wait_until};
use std::fs;
use std::ops::RangeBounds;

/// A paused learner stays connected.
const PATIENT: &str = "syncLimit=400\nminSessionTimeout=600000\nmaxSessionTimeout=600000\n";

fn with_ports(layout: &str, config: &str) -> (Ensemble, Vec<MetricsPort>) {
    let ensemble = configure(layout, &format!("{PATIENT}{config}"));
    let ports = ensemble.members.iter().map(MetricsPort::enable);
    let ports = ports.collect::<Result<_, _>>().unwrap();
    (ensemble, ports)
}

fn connect(server: &Server) -> Client {
    Client::connect(server.client, &Connect::default()).unwrap()
}

#[track_caller]
fn wait_for_value(port: MetricsPort, series: &str, range: impl RangeBounds<f64>) {
    let mut last = None;
    let reached = wait_until(series, PATIENCE, || {
        last = port.scrape().ok().and_then(|mut scrape| scrape.values.remove(series));
        last.is_some_and(|value| range.contains(&value))
    });
    assert!(reached.is_ok(), "{series} is {last:?}");
}

#[test]
fn the_leader_reports_the_lag_of_paused_learners_until_they_have_caught_up() {
    let (mut ensemble, ports) = with_ports("SSSs", "");
    ensemble.start_led_by_the_last_voter().unwrap();
    let mut client = connect(&ensemble.members[2]);
    for id in [1, 4] {
        let ms = format!("learner_lag_ms{{learner=\"{id}\"}}");
        let transactions = format!("learner_lag_transactions{{learner=\"{id}\"}}");
        ensemble.members[id - 1].pause().unwrap();
        wait_until("the learner to lag", PATIENCE, || {
            client.create("/node", b"", PERSISTENT).unwrap();
            let values = ports[2].scrape().unwrap().values;
            values.get(&transactions) >= Some(&10.0) && values.get(&ms) >= Some(&1_000.0)
        })
        .unwrap();
        wait_for_value(ports[2], "learner_lag_ms{learner=\"2\"}", ..=0.0);
        ensemble.members[id - 1].resume().unwrap();
        wait_for_value(ports[2], &ms, ..1_000.0);
        wait_for_value(ports[2], &transactions, ..=0.0);
    }
}

#[test]
fn members_report_their_elections_and_certificates_also_without_a_quorum() {
    let (mut ensemble, ports) = with_ports("SS", &format!("{STORES}sslQuorum=true\n"));
    write_stores(&Authority::new("members"), &ensemble);
    ensemble.start_led_by_the_last_voter().unwrap();
    wait_for_value(ports[0], "follower_sync_time_count", 1.0..);
    wait_for_value(ports[1], "member_state{state=\"leader\"}", 1.0..);
    ensemble.members[0].kill();
    wait_for_value(ports[1], "serving", ..=0.0);
    wait_for_value(ports[1], "looking_count", 2.0..);
    for name in ["election_time", "leader_unavailable_time", "socket_closing_time", "dbinittime"] {
        wait_for_value(ports[1], &format!("{name}_count"), 1.0..);
    }
    // The first of January 4096, rcgen's default.
    let expiry = 67_090_118_400.0;
    wait_for_value(
        ports[1],
        "certificate_expiry_timestamp_seconds{port=\"quorum\"}",
        expiry..=expiry,
    );
}

#[test]
fn all_formats_report_the_files_and_the_steps_of_a_write() {
    let (mut ensemble, ports) = with_ports("S", "");
    ensemble.start_all().unwrap();
    let (server, port) = (&ensemble.members[0], ports[0]);
    connect(server).create("/node", b"", PERSISTENT).unwrap();
    for step in ["request_queue", "fsync", "proposal_commit", "apply"] {
        wait_for_value(port, &format!("{step}_duration_seconds_count"), 2.0..);
    }
    for (name, file) in [("log_size_bytes", "log.1"), ("snapshot_size_bytes", "snapshot.0")] {
        let bytes = fs::metadata(server.dir.join("data/version-2").join(file)).unwrap().len();
        wait_for_value(port, name, bytes as f64..=bytes as f64);
        let is_in_mntr = || server.metric(&format!("zk_{name}")) == Ok(bytes as i64);
        wait_until(&format!("{name} in mntr"), PATIENCE, is_in_mntr).unwrap();
        assert_eq!(server.admin_page("/commands/monitor").unwrap().json()[name], bytes);
    }
    let size = port.scrape().unwrap().values["disk_size_bytes{dir=\"log\"}"];
    wait_for_value(port, "disk_free_bytes{dir=\"log\"}", 1.0..size);
    wait_for_value(port, "last_snapshot_age_seconds", 1.0..3_600.0);
    wait_for_value(port, "connection_request_count", 1.0..=1.0);
    let response = port.request("application/openmetrics-text").send().unwrap();
    let content_type = response.header("content-type").unwrap();
    assert!(content_type.starts_with("application/openmetrics-text;"), "{content_type}");
    let page = response.text();
    assert!(page.contains("connection_request_count counter\nconnection_request_count_total 1\n"));
    assert!(page.contains("process_cpu_seconds counter\nprocess_cpu_seconds_total "));
    assert!(page.ends_with("\n# EOF\n"));
}

#[test]
fn refused_clients_are_counted_by_reason() {
    let (mut ensemble, ports) = with_ports("S", "sessionWatchMaxBytes=1024\n");
    ensemble.start_all().unwrap();
    let server = &ensemble.members[0];
    let mut login = Encoder::default();
    login.int(0).string("unknown").buffer(b"");
    connect(server).ask(op::AUTH, &login.0).unwrap();
    connect(server)
        .ask(op::EXISTS, &Encoder::default().string(&"/a".repeat(1000)).boolean(true).0)
        .unwrap_err();
    for name in ["auth_failed_count", "connections_over_limit"] {
        wait_for_value(ports[0], name, 1.0..=1.0);
    }
}

#[test]
fn names_of_nodes_appear_only_if_everybody_may_list_the_root_or_a_setting_says_so() {
    for (config, expected) in [
        ("", [true, false]),
        ("client.requireTls=true\n", [false, false]),
        ("metricsProvider.showNamespaces=true\n", [true, true]),
        ("metricsProvider.showNamespaces=false\n", [false, false]),
    ] {
        let ensemble = crate::ensemble::start("S", &format!("{PATIENT}{config}"));
        let server = &ensemble.members[0];
        let is_shown = || server.admin_page("/commands/monitor").unwrap().text().contains("tenant");
        let mut client = connect(server);
        client.create("/tenant", b"", PERSISTENT).unwrap();
        // The reply to a later write proves that the first one is measured.
        client.create("/later", b"", PERSISTENT).unwrap();
        let with_open_root = is_shown();
        let mut body = Encoder::default();
        body.string("/").acl(&[(ALL, "ip", "10.0.0.1")]).int(-1);
        client.ask(op::SET_ACL, &body.0).unwrap();
        assert_eq!([with_open_root, is_shown()], expected, "{config}");
    }
}
