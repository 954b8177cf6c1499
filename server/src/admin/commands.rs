//! The AdminServer's commands, with Java's names and fields.
//! Source: `Commands.java`, `JsonOutputter.java`.

use super::AdminContext;
use super::environment::environment;
use super::page_text::{CONNECTIONS, SECURE_CONNECTIONS};
use super::values::{self, PageLimit};
use serde_json::{Map, Value, json};
use std::time::UNIX_EPOCH;
use zk_frontend::{MemberState, Serving};
use zk_metrics::{METRICS, PROPOSAL_SIZES, RESPONSE_SIZES};
use zk_protocol::server_list::Role;
use zk_protocol::server_list::{Ensemble, HostPort, Member, PeerAddress};

/// Names in alphabetical order, with their short forms.
pub(super) const COMMANDS: [(&str, &[&str]); 32] = [
    ("configuration", &["conf", "config"]),
    ("connection_stat_reset", &["crst"]),
    ("connections", &["cons"]),
    ("diagnostics", &[]),
    ("dirs", &[]),
    ("dump", &[]),
    ("environment", &["env", "envi"]),
    ("get_trace_mask", &["gtmk"]),
    ("hash", &[]),
    ("initial_configuration", &["icfg"]),
    ("is_read_only", &["isro"]),
    ("largest_nodes", &[]),
    ("last_snapshot", &["lsnp"]),
    ("leader", &["lead"]),
    ("log_level", &[]),
    ("monitor", &["mntr"]),
    ("observer_connection_stat_reset", &["orst"]),
    ("observers", &["obsr"]),
    ("restore", &["rest"]),
    ("ruok", &[]),
    ("server_stats", &["srvr"]),
    ("set_trace_mask", &["stmk"]),
    ("snapshot", &["snap"]),
    ("stat_reset", &["srst"]),
    ("stats", &["stat"]),
    ("system_properties", &["sysp"]),
    ("usage", &[]),
    ("voting_view", &[]),
    ("watch_summary", &["wchs"]),
    ("watches", &["wchc"]),
    ("watches_by_path", &["wchp"]),
    ("zabstate", &[]),
];

/// Finds a command by its name or a short form.
pub(super) fn full_name(asked: &str) -> Option<&'static str> {
    COMMANDS
        .iter()
        .find(|(name, short)| *name == asked || short.contains(&asked))
        .map(|(name, _)| *name)
}

/// Whether the page's length depends on the number of sessions, connections or watches.
pub(super) fn is_listing(name: &str) -> bool {
    matches!(name, "connections" | "dump" | "stats" | "watches" | "watches_by_path")
}

/// Whether a short page may wait for the disk or the engine.
pub(super) fn is_slow(name: &str) -> bool {
    matches!(
        name,
        "dirs" | "last_snapshot" | "observer_connection_stat_reset" | "observers" | "server_stats"
    )
}

pub(super) struct CommandRequest {
    /// One of [`COMMANDS`].
    pub(super) name: &'static str,
    /// The argument of `set_trace_mask`.
    pub(super) trace_mask: Option<String>,
}

pub(super) const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests";

const ENGINE_BUSY: &str = "the member is starting or too busy to answer; try again";

type PageResult = Result<Map<String, Value>, String>;

/// Runs a command and returns its page. The caller adds the common fields and the list of
/// connections. May read directories, so don't call it in an async task.
pub(super) fn run_command(service: &AdminContext, asked: &CommandRequest) -> Map<String, Value> {
    let answer = match asked.name {
        "stats" => stats(service, true),
        "server_stats" => stats(service, false),
        "monitor" => Ok(monitor(service)),
        "connections" => connections(service),
        "configuration" => Ok(configuration(service)),
        "initial_configuration" => {
            let text = service.settings.initial_configuration.as_str();
            Ok(object(json!({"initial_configuration": text})))
        }
        "leader" => leader(service),
        "is_read_only" => {
            let read_only = service.serving() == Some(Serving::ReadOnly);
            Ok(object(json!({"read_only": read_only})))
        }
        "last_snapshot" => last_snapshot(service),
        "hash" => Ok(hash(service)),
        "dirs" => dirs(service),
        "dump" => dump(service),
        "environment" => Ok(string_fields(environment())),
        "system_properties" => Ok(system_properties(service)),
        "watch_summary" => Ok(watch_summary(service)),
        "watches" => watches(service),
        "watches_by_path" => watches_by_path(service),
        "stat_reset" => {
            service.stats.reset();
            Ok(Map::new())
        }
        "connection_stat_reset" => {
            service.for_each_connection(|connection| {
                connection.state.lock().info = Default::default();
            });
            Ok(Map::new())
        }
        "observers" => observers(service),
        "observer_connection_stat_reset" => {
            let reset =
                service.maintenance.as_ref().and_then(|node| node.reset_learner_connections());
            reset.map(|()| Map::new()).ok_or(ENGINE_BUSY.to_owned())
        }
        "voting_view" => Ok(voting_view(service)),
        "zabstate" => Ok(zabstate(service)),
        "get_trace_mask" => Ok(object(json!({"tracemask": service.status.read().trace_mask}))),
        "set_trace_mask" => set_trace_mask(service, asked.trace_mask.as_deref()),
        // `ruok`.
        _ => Ok(Map::new()),
    };
    answer.unwrap_or_else(|text| super::http::error_body(&text))
}

fn set_trace_mask(service: &AdminContext, argument: Option<&str>) -> PageResult {
    const WANTED: &str = "setTraceMask requires long traceMask argument";
    let text = argument.ok_or(WANTED)?;
    let value = text.parse::<i64>().map_err(|_| format!("{WANTED}, got {text}"))?;
    service.status.write().trace_mask = value;
    Ok(object(json!({"tracemask": value})))
}

fn string_fields(pairs: Vec<(&'static str, String)>) -> Map<String, Value> {
    let pairs = pairs.into_iter();
    pairs.map(|(key, value)| (key.to_owned(), Value::from(value))).collect()
}

fn system_properties(service: &AdminContext) -> Map<String, Value> {
    let mut page = string_fields(environment());
    for (key, value) in &service.settings.properties {
        page.entry(format!("zookeeper.{key}")).or_insert(json!(value));
    }
    page
}

/// Converts `tickTime` to `tick_time`.
fn snake_case(name: &str) -> String {
    let mut out = String::new();
    for c in name.chars() {
        if c.is_ascii_uppercase() {
            out.push('_');
        }
        out.push(c.to_ascii_lowercase());
    }
    out
}

pub(super) fn object(value: Value) -> Map<String, Value> {
    match value {
        Value::Object(map) => map,
        _ => Map::new(),
    }
}

fn buffer_stats((last, min, max): (i64, i64, i64)) -> Value {
    json!({"last_buffer_size": last, "min_buffer_size": min, "max_buffer_size": max})
}

fn stats(service: &AdminContext, clients: bool) -> PageResult {
    let serving = service.serving().ok_or(NOT_SERVING)?;
    let latency = service.stats.latency();
    let (zxid, nodes) = {
        let db = service.database.read();
        (db.last_processed(), values::java_node_count(&db))
    };
    let sizes = directory_sizes(service)?;
    let mut page = object(json!({
        "version": super::full_version(),
        "read_only": serving == Serving::ReadOnly,
        "server_stats": {
            "packets_sent": service.stats.packets_sent(),
            "packets_received": service.stats.packets_received(),
            "max_latency": latency.max_ms,
            "avg_latency": latency.average_ms(),
            "min_latency": latency.min_ms,
            "outstanding_requests": service.stats.outstanding(),
            "server_state": serving.as_str(),
            "num_alive_client_connections": service.connection_count(),
            "last_processed_zxid": zxid.0,
            "data_dir_size": sizes.data,
            "log_dir_size": sizes.log,
            "fsync_threshold_exceed_count": METRICS.fsync_threshold_exceed_count.get(),
            "auth_failed_count": METRICS.auth_failed_count.get(),
            // As Jackson spells `nonMTLSLocalConnCount`.
            "non_mtlslocal_conn_count": METRICS.non_mtls_local_conn_count.get(),
            "non_mtlsremote_conn_count": METRICS.non_mtls_remote_conn_count.get(),
            "client_response_stats": buffer_stats(RESPONSE_SIZES.get()),
            // Java's statistics always have a provider while the server serves.
            "provider_null": false,
            "uptime": service.uptime_ms(),
        },
        "client_response": buffer_stats(RESPONSE_SIZES.get()),
        "node_count": nodes,
    }));
    if serving == Serving::Leader {
        page.insert("proposal_stats".to_owned(), buffer_stats(PROPOSAL_SIZES.get()));
    }
    if clients {
        page.insert(CONNECTIONS.to_owned(), Value::Null);
        page.insert(SECURE_CONNECTIONS.to_owned(), Value::Null);
    }
    Ok(page)
}

fn monitor(service: &AdminContext) -> Map<String, Value> {
    Map::from_iter(super::metrics::monitor_values(service))
}

fn connections(service: &AdminContext) -> PageResult {
    service.serving().ok_or(NOT_SERVING)?;
    Ok(object(json!({
        CONNECTIONS: null,
        SECURE_CONNECTIONS: null,
    })))
}

fn configuration(service: &AdminContext) -> Map<String, Value> {
    let mut page: Map<String, Value> = service
        .configuration()
        .iter()
        .map(|(key, value)| {
            let number = value.parse::<i64>().map(Value::from);
            (snake_case(key), number.unwrap_or_else(|_| Value::from(value.as_str())))
        })
        .collect();
    let text = service.status.read().config_text.clone();
    page.insert("membership".to_owned(), Value::from(text));
    page
}

fn leader(service: &AdminContext) -> PageResult {
    let status = service.status.read();
    if status.state == MemberState::Standalone {
        return Err("server is not initialized".to_owned());
    }
    let ensemble = Ensemble::parse(&status.config_text).unwrap_or_default();
    let leader = status.leader_id.and_then(|id| ensemble.members.get(&id));
    let addresses = leader.iter().flat_map(|leader| &leader.addresses);
    let hosts: Vec<_> = addresses.map(|address| address.host.as_str()).collect();
    Ok(object(json!({
        "is_leader": service.serving() == Some(Serving::Leader),
        "leader_id": status.leader_id.map_or(-1, |id| id.0),
        "leader_ip": hosts.join("|"),
    })))
}

fn last_snapshot(service: &AdminContext) -> PageResult {
    let last = match service.maintenance.as_ref() {
        Some(maintenance) => maintenance.last_snapshot().map_err(|e| e.to_string())?,
        None => None,
    };
    // As in Java, `timestamp` is in seconds.
    let page = match last {
        Some((zxid, written)) => {
            let since = written.duration_since(UNIX_EPOCH).unwrap_or_default();
            json!({"zxid": format!("{:x}", zxid.0), "timestamp": since.as_secs()})
        }
        None => json!({"zxid": format!("{:x}", -1_i64), "timestamp": -1}),
    };
    Ok(object(page))
}

fn dump(service: &AdminContext) -> PageResult {
    service.serving().ok_or(NOT_SERVING)?;
    let frozen = service.database.read().freeze();
    let mut page = PageLimit::new(service);
    let mut ephemerals = Map::new();
    for owner in frozen.sessions_with_ephemerals() {
        let mut paths = Vec::new();
        for node in frozen.ephemerals(owner) {
            let path = node.path();
            page.count_entry(&path)?;
            paths.push(Value::from(path));
        }
        ephemerals.insert(owner.0.to_string(), Value::from(paths));
    }
    // Only the leader knows when sessions expire, but every member knows their timeouts.
    let timeouts = frozen.sessions().iter();
    let timeouts: Map<String, Value> =
        timeouts.map(|(session, timeout_ms)| (session.0.to_string(), json!(timeout_ms))).collect();
    let expiries =
        service.maintenance.as_ref().map(|node| node.session_expiries().ok_or(ENGINE_BUSY));
    Ok(object(json!({
        "expiry_time_to_session_ids": expiries.transpose()?,
        "session_id_to_timeout_ms": timeouts,
        "session_id_to_ephemeral_paths": ephemerals,
    })))
}

fn hash(service: &AdminContext) -> Map<String, Value> {
    let digests: Vec<_> = service.database.read().digest_log().collect();
    let version = zk_tree::DIGEST_VERSION;
    let digests = digests
        .into_iter()
        .map(|(zxid, digest)| json!({"zxid": zxid.0, "digest": digest, "digest_version": version}));
    object(json!({"digests": digests.collect::<Vec<_>>()}))
}

pub(super) fn directory_sizes(
    service: &AdminContext,
) -> Result<crate::admin::maintenance::DirectorySizes, String> {
    match service.maintenance.as_ref() {
        Some(maintenance) => maintenance.directory_sizes().map_err(|e| e.to_string()),
        None => Ok(crate::admin::maintenance::DirectorySizes::default()),
    }
}

fn dirs(service: &AdminContext) -> PageResult {
    let sizes = directory_sizes(service)?;
    Ok(object(json!({"datadir_size": sizes.data, "logdir_size": sizes.log})))
}

fn watch_summary(service: &AdminContext) -> Map<String, Value> {
    let (connections, paths, total) = service.watches.lock().data_summary();
    object(json!({
        "num_connections": connections,
        "num_paths": paths,
        "num_total_watches": total,
    }))
}

fn watches(service: &AdminContext) -> PageResult {
    let map: Map<_, _> = values::watched_paths_by_session(service)?
        .into_iter()
        .map(|(session, paths)| (session.0.to_string(), Value::from(paths)))
        .collect();
    Ok(object(json!({"session_id_to_watched_paths": map})))
}

fn watches_by_path(service: &AdminContext) -> PageResult {
    let sessions = values::sessions_by_connection(service);
    let mut page = PageLimit::new(service);
    let mut map = Map::new();
    let parts = service.watches.lock().data_shard_count();
    for part in 0..parts {
        for (path, conns) in service.watches.lock().data_by_path(part) {
            page.count_entry(path)?;
            let mut known = Vec::new();
            for session in conns.filter_map(|conn| sessions.get(&conn)) {
                page.count_entry("")?;
                known.push(session.0);
            }
            map.insert(path.to_owned(), json!(known));
        }
    }
    Ok(object(json!({"path_to_session_ids": map})))
}

fn observers(service: &AdminContext) -> PageResult {
    let connections = service.maintenance.as_ref().and_then(|node| node.learner_connections());
    let mut synced = connections.ok_or(ENGINE_BUSY)?;
    let status = service.status.read();
    synced.retain(|connection| {
        let mut learners = status.learners.iter();
        learners.any(|learner| {
            learner.id.0 == connection.sid && learner.role == Role::Observer && learner.synced
        })
    });
    Ok(object(json!({"synced_observers": synced.len(), "observers": synced})))
}

fn voting_view(service: &AdminContext) -> Map<String, Value> {
    let ensemble = Ensemble::parse(&service.status.read().config_text).unwrap_or_default();
    let voters = ensemble.voters().map(|voter| (voter.id.to_string(), voter_view(voter)));
    object(json!({"current_config": voters.collect::<Map<_, _>>()}))
}

fn addresses(member: &Member, port: fn(&PeerAddress) -> HostPort) -> Vec<String> {
    member.addresses.iter().map(|address| port(address).to_string()).collect()
}

fn voter_view(voter: &Member) -> Value {
    json!({
        "server_addresses": addresses(voter, PeerAddress::quorum),
        "election_addresses": addresses(voter, PeerAddress::election),
        "client_address": voter.client.as_ref().map(HostPort::to_string).unwrap_or_default(),
        "learner_type": "participant",
    })
}

/// Source: `MultipleAddresses.java`, without the fields for which Java probes the addresses.
fn addresses_view(member: &Member, port: fn(&PeerAddress) -> HostPort) -> Value {
    let all = member.addresses.iter().map(port);
    let (hosts, ports): (Vec<_>, Vec<_>) = all.map(|at| (at.host, at.port)).unzip();
    json!({
        "all_addresses": addresses(member, port),
        "all_host_strings": hosts,
        "all_ports": ports,
        "one": port(member.address()).to_string(),
    })
}

fn zabstate(service: &AdminContext) -> Map<String, Value> {
    let serving = service.serving();
    let last_zxid = service.database.read().last_processed();
    let status = service.status.read();
    let (voting, state) = match (status.state, serving) {
        (MemberState::Standalone | MemberState::Starting, _) => {
            return object(json!({"voting": false, "zabstate": ""}));
        }
        (MemberState::Looking, _) => (status.role == Role::Participant, "election"),
        (_, Some(_)) => (status.role == Role::Participant, "broadcast"),
        (_, None) => (status.role == Role::Participant, "synchronization"),
    };
    let ensemble = Ensemble::parse(&status.config_text).unwrap_or_default();
    let own = ensemble.members.get(&status.server_id);
    let client =
        own.and_then(|own| own.client.as_ref()).or(service.settings.client.address.as_ref());
    object(json!({
        "myid": status.server_id.0,
        "quorum_address": own.map(|own| addresses_view(own, PeerAddress::quorum)),
        "election_address": own.map(|own| addresses_view(own, PeerAddress::election)),
        "client_address": client.map(HostPort::to_string),
        "is_leader": serving == Some(Serving::Leader),
        "voting": voting,
        "last_zxid": last_zxid.to_string(),
        "zab_epoch": last_zxid.epoch().0,
        "zab_counter": last_zxid.counter(),
        "zabstate": state,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_name_and_short_form_is_unique() {
        let mut all = Vec::new();
        for (name, short) in COMMANDS {
            all.push(name);
            all.extend(short);
        }
        let count = all.len();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), count);
        assert!(all.iter().all(|name| full_name(name).is_some()));
        assert_eq!(full_name("snap"), Some("snapshot"));
        assert_eq!(full_name("none"), None);
    }

    #[test]
    fn a_member_is_shown_with_all_of_its_addresses() {
        let ensemble = Ensemble::parse("server.1=a:1:2|b:3:4;0.0.0.0:2181").unwrap();
        assert_eq!(
            voter_view(ensemble.voters().next().unwrap()),
            json!({
                "server_addresses": ["a:1", "b:3"],
                "election_addresses": ["a:2", "b:4"],
                "client_address": "0.0.0.0:2181",
                "learner_type": "participant",
            })
        );
    }

    #[test]
    fn fields_are_written_as_java_writes_them() {
        assert_eq!(snake_case("clientPortListenBacklog"), "client_port_listen_backlog");
        assert_eq!(snake_case("tickTime"), "tick_time");
    }
}
