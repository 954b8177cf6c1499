//! Reads the metrics that describe this member's current state.

use super::context::AdminContext;
use super::values::java_node_count;
use super::version::full_version;
use rustix::process::{Resource, getrlimit};
use serde_json::Value;
use std::fs;
use zk_admin_api::observation::Observation;
use zk_frontend::{Frontend, Serving};
use zk_metrics::{METRICS, OTHER_LABEL, PROPOSAL_SIZES, RESPONSE_SIZES, Report, namespace};
use zk_protocol::client::Perms;
use zk_protocol::quota::{LIMIT_NODE, QUOTA_ROOT, STAT_NODE, StatsTrack};
use zk_protocol::server_list::Role;
use zk_tree::Database;

/// Nodes with quotas that are visited for one report.
const QUOTA_NODES_MAX: usize = 2_000;

/// Apache's server begins `mntr` with these gauges, and some agents read only the start: collectd
/// reads 4 KiB. Those of ZooKeeper 3.4 come first, so that they fit into 1 KiB.
/// Source: `DefaultMetricsProvider.java` dump.
const FIRST_KEYS: [&str; 34] = [
    "avg_latency",
    "max_latency",
    "min_latency",
    "packets_received",
    "packets_sent",
    "num_alive_connections",
    "outstanding_requests",
    "znode_count",
    "watch_count",
    "ephemerals_count",
    "approximate_data_size",
    "open_file_descriptor_count",
    "max_file_descriptor_count",
    "learners",
    "synced_followers",
    "pending_syncs",
    "last_proposal_size",
    "max_proposal_size",
    "min_proposal_size",
    "synced_non_voting_followers",
    "synced_observers",
    "quorum_size",
    "leader_uptime",
    "uptime",
    "global_sessions",
    "local_sessions",
    "last_client_response_size",
    "max_client_response_size",
    "min_client_response_size",
    "connection_drop_probability",
    "outstanding_tls_handshake",
    "auth_failed_count",
    "non_mtls_remote_conn_count",
    "non_mtls_local_conn_count",
];

/// The keys and values of `monitor` and `mntr`. Source: `ZooKeeperServer.java` dumpMonitorValues.
pub(super) fn monitor_values(context: &AdminContext) -> Vec<(String, Value)> {
    let serving = context.frontend.serving();
    let mut values = vec![
        ("version".to_owned(), full_version().into()),
        ("server_state".to_owned(), serving.map(Serving::as_str).into()),
    ];
    let peer_state = match serving {
        Some(Serving::Leader) => Some("leading - broadcast"),
        Some(Serving::Follower) => Some("following - broadcast"),
        Some(Serving::Observer) => Some("observing - broadcast"),
        _ => None,
    };
    values.extend(peer_state.map(|state| ("peer_state".to_owned(), state.into())));
    refresh_slow_metrics(context);
    let mut metrics = report(context).flatten();
    let rank = |key: &str| FIRST_KEYS.iter().position(|first| *first == key);
    metrics.sort_by_cached_key(|(key, _)| rank(key).unwrap_or(usize::MAX));
    values.extend(metrics);
    values
}

/// Refreshes the cache of the metrics that are expensive to read. May wait for the disk, so the caller
/// must not hold a lock.
pub(super) fn refresh_slow_metrics(context: &AdminContext) {
    context.slow_metrics.refresh(|| {
        let mut report = (context.engine_metrics)();
        add_process(&mut report);
        add_unsent_replies(&mut report, &context.frontend);
        add_quotas(&mut report, &context.frontend);
        report
    });
}

/// All metrics, the slow ones as of the last [`refresh_slow_metrics`].
pub(super) fn report(context: &AdminContext) -> Report {
    let mut report = context.slow_metrics.get();
    METRICS.report(&mut report);
    add_clients(&mut report, &context.frontend);
    add_memory(&mut report, &context.frontend);
    add_ensemble(&mut report, context);
    if let Some(observation) = &context.status.read().observation {
        add_observation(&mut report, observation);
    }
    if let Some(at) = *context.last_backup.lock() {
        report.set(&METRICS.last_backup_age_seconds, at.elapsed().as_secs());
    }
    if let Some(archiver) = context.archiver.as_ref() {
        archiver.status.lock().report(context.frontend.replica.applied(), &mut report);
    }
    let db = context.frontend.replica.read();
    report.set(&METRICS.znode_count, java_node_count(&db));
    report.set(&METRICS.ephemerals_count, db.tree.ephemerals_count());
    report.set(&METRICS.approximate_data_size, db.tree.approximate_data_size());
    report.set(&METRICS.global_sessions, db.sessions().len());
    report.set(&METRICS.digest_mismatches_count, db.digest_mismatches());
    let shows_namespaces = context.configuration.read().show_namespaces;
    if !shows_namespaces.unwrap_or_else(|| is_root_public(&context.frontend, &db)) {
        report.remove_namespaces();
    }
    report
}

/// Whether a client without credentials may list the root. A member that does not serve may have
/// replaced its tree by an empty one, whose root is open.
fn is_root_public(frontend: &Frontend, db: &Database) -> bool {
    let (client, auth) = (&frontend.config.client, &frontend.config.auth);
    let root = db.tree.get("/");
    frontend.serving().is_some()
        && client.address.is_some()
        && !client.require_tls
        && auth.enforced_schemes.is_none()
        && db.tree.tenants().is_none()
        && root.is_some_and(|root| root.access_list().allows(Perms::READ, &[]))
}

fn add_observation(report: &mut Report, observation: &Observation) {
    report.set(&METRICS.observer_agreed_transactions, observation.agreed_transactions);
    report.set(&METRICS.observer_agreed_seconds, observation.agreed_ms / 1000);
    report.set(&METRICS.observer_has_differed, u64::from(observation.first_difference.is_some()));
    report.set(&METRICS.observer_peak_memory_bytes, observation.peak_memory_bytes);
    report.set(&METRICS.observer_snapshots, observation.snapshots);
}

fn add_clients(report: &mut Report, frontend: &Frontend) {
    let stats = &frontend.stats;
    let latency = stats.latency();
    report.set(&METRICS.avg_latency, latency.average_ms());
    report.set(&METRICS.min_latency, latency.min_ms);
    report.set(&METRICS.max_latency, latency.max_ms);
    report.set(&METRICS.packets_received, stats.packets_received());
    report.set(&METRICS.packets_sent, stats.packets_sent());
    report.set(&METRICS.outstanding_requests, frontend.admission.outstanding_writes());
    report.set(&METRICS.plaintext_clients, stats.plaintext_clients());
    report.set(&METRICS.wrong_session_passwords, stats.wrong_passwords());
    report.set(&METRICS.num_alive_connections, frontend.connections.count());
    report.set(&METRICS.local_sessions, frontend.stats.local_sessions());
    report.set(&METRICS.uptime, frontend.uptime_ms());
    let (last, min, max) = RESPONSE_SIZES.get();
    report.set(&METRICS.last_client_response_size, last);
    report.set(&METRICS.min_client_response_size, min);
    report.set(&METRICS.max_client_response_size, max);
    if frontend.audit.log().is_enabled() {
        report.set(&METRICS.audit_lines_dropped, frontend.audit.log().dropped_lines());
    }
}

fn add_memory(report: &mut Report, frontend: &Frontend) {
    let (memory, limits) = (&frontend.admission.memory, frontend.client_config());
    report.set(&METRICS.connection_memory_bytes, memory.held_bytes());
    report.set(&METRICS.connection_memory_limit_bytes, limits.connection_bytes_max);
    report.set(&METRICS.connections_closed_for_memory, memory.closed_connections());
    report.set(&METRICS.identity_bytes, memory.identity_bytes());
    report.set(&METRICS.watch_memory_limit_bytes, limits.watch_bytes_max);
    let watches = frontend.replica.watches();
    report.set(&METRICS.watch_count, watches.len());
    report.set(&METRICS.watch_memory_bytes, watches.bytes());
}

fn add_unsent_replies(report: &mut Report, frontend: &Frontend) {
    let (mut sum, mut max) = (0, 0);
    for connection in frontend.connections.summaries() {
        (sum, max) = (sum + connection.unsent_bytes, connection.unsent_bytes.max(max));
    }
    report.set(&METRICS.unsent_reply_bytes, sum);
    report.set(&METRICS.unsent_reply_max_bytes, max);
    report.set(&METRICS.unsent_reply_limit_bytes, frontend.admission.memory.connection_bytes_max());
}

/// Adds this member's state, disks and memory. A member of an ensemble also reports its epoch and its
/// learners, and a leader its followers and proposals.
fn add_ensemble(report: &mut Report, context: &AdminContext) {
    let serving = context.frontend.serving_with_contact();
    report.set(&METRICS.serving, u8::from(serving.is_some()));
    let state = serving.map_or("not-serving", Serving::as_str);
    report.set_labelled(&METRICS.member_state, state, 1);
    let status = context.status.read();
    super::disk::report(&status, report);
    report.set(&METRICS.memory_refusing_writes, u8::from(status.refusal.is_for_memory));
    if let Some(memory) = status.memory {
        report.set(&METRICS.memory_used_bytes, memory.used_bytes);
        report.set(&METRICS.memory_limit_bytes, memory.limit_bytes);
    }
    report.set(&METRICS.commit_log_bytes, status.commit_log_bytes);
    if status.voters.is_empty() {
        return;
    }
    report.set(&METRICS.current_epoch, status.current_epoch.0);
    report.set(&METRICS.quorum_size, status.voters.len());
    for learner in &status.learners {
        let (id, lag) = (learner.id.to_string(), learner.lag);
        report.set_labelled(&METRICS.learner_lag_transactions, &id, lag.transactions);
        report.set_labelled(&METRICS.learner_lag_ms, &id, lag.ms);
    }
    let synced =
        |role| status.learners.iter().filter(move |learner| learner.synced && learner.role == role);
    if matches!(serving, Some(Serving::Leader | Serving::Follower)) {
        report.set(&METRICS.synced_observers, synced(Role::Observer).count());
    }
    if serving != Some(Serving::Leader) {
        return;
    }
    report.set(&METRICS.learners, status.learners.len());
    report.set(&METRICS.synced_followers, synced(Role::Participant).count());
    let non_voting =
        synced(Role::Participant).filter(|learner| !status.voters.contains(&learner.id));
    report.set(&METRICS.synced_non_voting_followers, non_voting.count());
    report.set(&METRICS.pending_syncs, status.pending_syncs);
    let uptime = status.serving_since.elapsed();
    report.set(&METRICS.leader_uptime, uptime.as_millis() as u64);
    let (last, min, max) = PROPOSAL_SIZES.get();
    report.set(&METRICS.last_proposal_size, last);
    report.set(&METRICS.min_proposal_size, min);
    report.set(&METRICS.max_proposal_size, max);
}

/// Adds up the quotas in each namespace. Source: `QuotaMetricsUtils.java`.
fn add_quotas(report: &mut Report, frontend: &Frontend) {
    type Field = fn(&StatsTrack) -> i64;
    fn limit(hard: i64, soft: i64) -> i64 {
        if hard > -1 { hard } else { soft }
    }
    let fields: [(_, _, Field); 4] = [
        (&METRICS.quota_count_limit_per_namespace, LIMIT_NODE, |quota| {
            limit(quota.count_hard_limit(), quota.count())
        }),
        (&METRICS.quota_bytes_limit_per_namespace, LIMIT_NODE, |quota| {
            limit(quota.byte_hard_limit(), quota.bytes())
        }),
        (&METRICS.quota_count_usage_per_namespace, STAT_NODE, StatsTrack::count),
        (&METRICS.quota_bytes_usage_per_namespace, STAT_NODE, StatsTrack::bytes),
    ];
    // Clients choose the text of quotas, so it is parsed without the lock.
    let (view, root) = {
        let db = frontend.replica.read();
        match db.tree.get(QUOTA_ROOT) {
            Some(root) if root.num_children() > 0 => (db.freeze(), root.slot()),
            _ => return,
        }
    };
    let mut remaining = QUOTA_NODES_MAX;
    for top in view.at(root).children() {
        let nodes: Vec<_> = top.subtree().take(remaining + 1).collect();
        if nodes.len() > remaining {
            return;
        }
        remaining -= nodes.len();
        let Some(label) = namespace(top.name()).filter(|label| *label != OTHER_LABEL) else {
            continue;
        };
        for (metric, name, field) in fields {
            let nodes = nodes.iter().filter(|node| node.name() == name);
            let values = nodes.filter_map(|node| Some(field(&StatsTrack::parse(node.data()?)?)));
            let sum = values.filter(|value| *value >= 0).reduce(i64::saturating_add);
            report.set_labelled(metric, label, sum.unwrap_or(-1));
        }
    }
}

/// Adds this process's open files, CPU time and memory. Source: proc_pid_stat(5), proc_pid_status(5).
fn add_process(report: &mut Report) {
    /// `USER_HZ`.
    const TICKS_PER_SECOND: f64 = 100.0;
    if let Ok(open) = fs::read_dir("/proc/self/fd").map(Iterator::count) {
        report.set(&METRICS.open_file_descriptor_count, open);
        report.set(&METRICS.process_open_fds, open);
    }
    if let Some(max) = getrlimit(Resource::Nofile).current {
        report.set(&METRICS.max_file_descriptor_count, max);
        report.set(&METRICS.process_max_fds, max);
    }
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    if let Some((_, after_name)) = stat.rsplit_once(") ") {
        let user_and_kernel = after_name.split(' ').skip(11).take(2);
        let ticks: f64 = user_and_kernel.flat_map(str::parse::<f64>).sum();
        report.set(&METRICS.process_cpu_seconds_total, ticks / TICKS_PER_SECOND);
    }
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    for (metric, key) in [
        (&METRICS.process_resident_memory_bytes, "VmRSS:"),
        (&METRICS.process_virtual_memory_bytes, "VmSize:"),
    ] {
        let value = status.split_whitespace().skip_while(|word| *word != key).nth(1);
        if let Some(Ok(kib)) = value.map(str::parse::<u64>) {
            report.set(metric, kib << 10);
        }
    }
}
