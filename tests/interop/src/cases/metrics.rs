//! An ensemble of each server gets the same load. In each role, ours must have Java's metrics with
//! their types, and those that move in Java must move in ours.

use super::Case;
use crate::connection::{resume, sync_and_find};
use harness::wire::create_mode::{EPHEMERAL_SEQUENTIAL, PERSISTENT};
use harness::wire::op;
use harness::{
    Client, Connect, Context as _, Encoder, Ensemble, MetricsPort, Outcome, PATIENCE, Programs,
    Scrape, Server, disconnect, request, wait_until,
};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write as _};
use std::time::Instant;

/// No stall of the machine ends a role or a session. Without workers, Java records values at once.
const CONFIG: &str = "initLimit=240\nsyncLimit=240\nmaxSessionTimeout=600000\nsnapCount=200\n\
                      enforceQuota=true\nmetricsProvider.numWorkerThreads=0\n";
const PERCENT_MIN: f64 = 95.0;
/// Its last table lists the exceptions.
const REFERENCE: &str = include_str!("../../../../docs/reference/metrics.md");

/// Prefixes of the series that move or not, depending on the scheduler.
const MOVE_BY_CHANCE: [&str; 10] = [
    "inflight_",
    "min_latency",
    "outstanding_requests",
    "pending_syncs",
    "sessionless_connections_expired",
    "learner_request_processor_queue_size_sum",
    "pending_session_queue_size_sum",
    "prep_processor_queue_size_sum",
    "read_commit_proc_req_queued_sum",
    "sync_processor_queue_size_sum",
];
/// Prefixes of the series that move when a role begins. They are compared since the start.
const MOVE_AT_START: [&str; 7] = [
    "dbinittime",
    "looking_count",
    "election_time",
    "follower_sync_time",
    "observer_sync_time",
    "unavailable_time",
    "leader_unavailable_time",
];
/// Prefixes of the gauges whose values the load determines.
const EQUAL: [&str; 7] = [
    "quota_",
    "quorum_size",
    "learners",
    "synced_",
    "max_proposal_size",
    "max_client_response_size",
    "min_client_response_size",
];

pub(super) fn cases() -> Vec<Case> {
    let case = |(layout, roles): (&'static str, &str)| {
        let run = async move |ensemble: &mut Ensemble| test(ensemble, layout);
        Case::new(format!("metrics of {roles}"), layout, run)
    };
    [("S", "a standalone server"), ("SSs", "follower, leader and observer")].map(case).into()
}

fn test(ensemble: &mut Ensemble, layout: &str) -> Outcome<String> {
    let java_layout = layout.replace('S', "J").replace('s', "j");
    // With the provider for Prometheus, Java's `mntr` has other keys.
    start(ensemble, &java_layout, false)?;
    load(ensemble)?;
    let java_keys: Vec<_> = ensemble.members.iter().map(mntr).collect::<Outcome<_>>()?;

    let ports = start(ensemble, &java_layout, true)?;
    let java_before = scrape(&ports)?;
    let java = load(ensemble).and_then(|_clients| scrape(&ports))?;

    let ports = start(ensemble, layout, true)?;
    let before = scrape(&ports)?;
    // Ours samples requests and caches values, so the load continues until all have moved.
    let deadline = Instant::now() + 2 * PATIENCE;
    loop {
        let ours = load(ensemble).and_then(|_clients| scrape(&ports))?;
        let (mut problems, mut summaries) = (Vec::new(), Vec::new());
        for (at, server) in ensemble.members.iter().enumerate() {
            let mut found = Vec::new();
            let keys = compare_mntr(&java_keys[at], &mntr(server)?, &mut found);
            let names = compare_names(&java[at], &ours[at], &mut found);
            let expected = moved(&java_before[at], &java[at]);
            let actual = moved(&before[at], &ours[at]);
            found.extend(
                expected.difference(&actual).map(|series| format!("{series} does not move")),
            );
            let role = server.mode().unwrap_or_default();
            problems.extend(found.iter().map(|problem| format!("{role}: {problem}")));
            summaries.push(format!(
                "{role} has {keys} in mntr, {names} for Prometheus, {} move",
                expected.len()
            ));
        }
        if problems.is_empty() {
            return Ok(summaries.join("; "));
        }
        if Instant::now() > deadline {
            return Err(problems.join("\n"));
        }
    }
}

/// Replaces the ensemble by a new one.
fn start(ensemble: &mut Ensemble, layout: &str, has_ports: bool) -> Outcome<Vec<MetricsPort>> {
    *ensemble = Ensemble::configure(&Programs::from_env()?, layout, CONFIG)?;
    let ports = if has_ports {
        ensemble.members.iter().map(MetricsPort::enable).collect::<Outcome<_>>()?
    } else {
        Vec::new()
    };
    match layout.len() {
        1 => ensemble.start_all()?,
        _ => ensemble.start_led_by_the_last_voter()?,
    }
    Ok(ports)
}

fn scrape(ports: &[MetricsPort]) -> Outcome<Vec<Scrape>> {
    ports.iter().map(|port| port.scrape()).collect()
}

fn mntr(server: &Server) -> Outcome<BTreeMap<String, String>> {
    let response = harness::four_letter_word(server.client, "mntr", PATIENCE);
    let response = response.ok_or_else(|| format!("{server} does not answer mntr"))?;
    let pairs = response.lines().filter_map(|line| line.split_once('\t'));
    Ok(pairs.map(|(key, value)| (key.into(), value.into())).collect())
}

fn is_exception(name: &str) -> bool {
    let table = REFERENCE.rsplit("\n## ").take(1).flat_map(str::lines);
    let mut exceptions = table.filter_map(|row| row.split('`').nth(1));
    exceptions.any(|exception| name.contains(exception))
}

/// Whether the JVM exports the series, not ZooKeeper.
fn is_of_jvm(series: &str) -> bool {
    series.starts_with("jvm_") && !series.starts_with("jvm_pause_time_ms")
}

/// The share of Java's names that ours has. Exceptions count as missing.
fn coverage<T>(
    java: &BTreeMap<String, T>,
    ours: &BTreeMap<String, T>,
    problems: &mut Vec<String>,
) -> String {
    let names = java.keys().filter(|name| !is_of_jvm(name));
    let (present, missing): (Vec<_>, Vec<_>) = names.partition(|name| ours.contains_key(*name));
    let unexpected = missing.iter().filter(|name| !is_exception(name));
    problems.extend(unexpected.map(|name| format!("{name} is missing")));
    let total = present.len() + missing.len();
    let percent = 100.0 * present.len() as f64 / total.max(1) as f64;
    let share = format!("{} of {total} names ({percent:.1} %)", present.len());
    if percent < PERCENT_MIN {
        problems.push(format!("only {share}"));
    }
    share
}

fn compare_mntr(
    java: &BTreeMap<String, String>,
    ours: &BTreeMap<String, String>,
    problems: &mut Vec<String>,
) -> String {
    let is_integer = |text: &str| text.parse::<i64>().is_ok();
    for (key, expected) in java {
        if let Some(value) = ours.get(key)
            && (is_integer(expected) && !is_integer(value)
                || key.ends_with("_state") && value != expected)
        {
            problems.push(format!("{key} is {value}, in Java {expected}"));
        }
    }
    coverage(java, ours, problems)
}

fn compare_names(java: &Scrape, ours: &Scrape, problems: &mut Vec<String>) -> String {
    for (name, expected) in &java.types {
        if let Some(kind) = ours.types.get(name).filter(|kind| *kind != expected) {
            problems.push(format!("{name} is a {kind}, in Java a {expected}"));
        }
    }
    for (series, expected) in &java.values {
        if is_gauge(java, series)
            && has_prefix(series, &EQUAL)
            && let Some(value) = ours.values.get(series).filter(|value| *value != expected)
        {
            problems.push(format!("{series} is {value}, in Java {expected}"));
        }
    }
    coverage(&java.values, &ours.values, problems)
}

fn has_prefix(series: &str, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| series.starts_with(prefix))
}

fn is_gauge(scrape: &Scrape, series: &str) -> bool {
    let name = series.split('{').next().unwrap_or(series);
    scrape.types.get(name).is_some_and(|kind| kind == "gauge")
}

/// The gauges that are positive, and the counters, counts and sums that have grown.
fn moved<'a>(before: &Scrape, after: &'a Scrape) -> BTreeSet<&'a str> {
    let grown = after.values.iter().filter(|(series, value)| {
        let counts_from_zero = is_gauge(after, series) || has_prefix(series, &MOVE_AT_START);
        let start = if counts_from_zero { None } else { before.values.get(*series) };
        *value > start.unwrap_or(&0.0)
    });
    grown
        .map(|(series, _)| series.as_str())
        .filter(|series| !series.contains("quantile=") && !has_prefix(series, &MOVE_BY_CHANCE))
        .filter(|series| !is_exception(series) && !is_of_jvm(series))
        .collect()
}

/// Uses every server in every way that a healthy ensemble sees. The results remain in the gauges
/// while the returned clients are connected.
fn load(ensemble: &Ensemble) -> Outcome<Vec<Client>> {
    let connect = |server: &Server, timeout_ms| {
        let request = Connect { timeout_ms, ..Connect::default() };
        Client::connect(server.client, &request).context(server)
    };
    // A slow server may expire this session before it confirms it.
    drop(connect(&ensemble.members[0], 1_000));
    // Java's leader enforces a quota once it has applied it. A follower can reply before that.
    let leader = ensemble.members.iter().rfind(|server| !server.is_observer);
    let leader = leader.ok_or("the ensemble has no voter")?;
    let mut admin = connect(leader, 600_000)?;
    set_quota(&mut admin).context(leader)?;
    let mut clients = vec![admin];
    for server in &ensemble.members {
        let first = connect(server, 600_000)?;
        disconnect(first.stream);
        let mut client = resume(server, &first.session, 0)?;
        exceed_quota(&mut client).context(server)?;
        read_and_write(&mut client).context(server)?;
        close_with_requests(connect(server, 600_000)?).context(server)?;
        clients.push(client);
    }
    wait_until("a session to expire", PATIENCE, || {
        let mut counts =
            ensemble.members.iter().map(|member| member.metric("zk_stale_sessions_expired"));
        counts.any(|count| count.is_ok_and(|count| count > 0))
    })?;
    for client in &mut clients {
        sync_and_find(client, "/").context("sync")?;
    }
    Ok(clients)
}

fn set_quota(client: &mut Client) -> io::Result<()> {
    for (path, data) in [
        ("/limited", "abc"),
        ("/zookeeper/quota/limited", ""),
        ("/zookeeper/quota/limited/zookeeper_limits", "count=-1,bytes=70=;countHardLimit=1"),
        ("/zookeeper/quota/limited/zookeeper_stats", "count=0,bytes=0"),
    ] {
        client.create(path, data.as_bytes(), PERSISTENT)?;
    }
    Ok(())
}

fn exceed_quota(client: &mut Client) -> io::Result<()> {
    client.create("/limited/refused", b"", PERSISTENT)?;
    // Often enough to be sampled.
    for path in ["/limited", "/zookeeper/quota/limited"].repeat(10) {
        client.ask(op::SET_DATA, &set_data(path, b"abc"))?;
        client.ask(op::GET_DATA, &watch(path))?;
    }
    Ok(())
}

fn read_and_write(client: &mut Client) -> io::Result<()> {
    const NODE: &str = "/app/node";
    client.create("/app", b"", PERSISTENT)?;
    client.create("/app/member", b"", EPHEMERAL_SEQUENTIAL)?;
    client.ask(op::EXISTS, &watch("/app/never"))?;
    client.ask(op::EXISTS, &watch(NODE))?;
    client.ask(op::GET_CHILDREN, &watch("/app"))?;
    // Takes whole milliseconds.
    client.create(NODE, &vec![0; 900_000], PERSISTENT)?;
    client.ask(op::GET_DATA, &watch(NODE))?;
    for _ in 0..200 {
        client.send(op::SET_DATA, &set_data(NODE, b"value"))?;
        client.send(op::GET_DATA, &watch(NODE))?;
    }
    while client.receive()?.xid != client.last_xid {}
    client.ask(op::DELETE, &Encoder::default().string(NODE).int(-1).0)?;
    Ok(())
}

/// Leaves requests that are never answered.
fn close_with_requests(mut client: Client) -> io::Result<()> {
    let requests = [
        request(1, op::CLOSE_SESSION, &[]),
        request(2, op::SET_DATA, &set_data("/app", b"")),
        request(3, op::GET_DATA, &watch("/app")),
    ];
    client.stream.write_all(&requests.concat())
}

fn watch(path: &str) -> Vec<u8> {
    Encoder::default().string(path).boolean(true).0.clone()
}

fn set_data(path: &str, data: &[u8]) -> Vec<u8> {
    Encoder::default().string(path).buffer(data).int(-1).0.clone()
}
