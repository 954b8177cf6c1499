//! The AdminServer's commands, with Java's names and fields.
//! Source: `Commands.java`, `JsonOutputter.java`.

use super::context::AdminContext;
use super::environment::environment;
use super::maintenance::DirectorySizes;
use super::page::{Fields, NOT_SERVING, fields};
use super::page_text::{CONNECTIONS, SECURE_CONNECTIONS};
use super::values::{self, PageLimit, PageTooLong};
use super::version::full_version;
use serde_json::{Map, Value, json};
use std::time::UNIX_EPOCH;
use zk_admin_api::member::MemberState;
use zk_config::ClientConfig;
use zk_frontend::{Frontend, Serving};
use zk_metrics::{METRICS, PROPOSAL_SIZES, RESPONSE_SIZES};
use zk_protocol::server_list::Role;
use zk_protocol::server_list::{Ensemble, HostPort, Member, PeerAddress};
use zk_storage::StorageError;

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

/// Whether `4lw.commands.whitelist` allows the four-letter word with the content of this page.
pub(super) fn is_word(name: &str, clients: &ClientConfig) -> bool {
    let short =
        COMMANDS.iter().find(|(full, _)| *full == name).and_then(|(_, short)| short.first());
    clients.allows_word(short.copied().unwrap_or(name))
}

/// Whether a short page may wait for the disk or the engine.
pub(super) fn is_slow(name: &str) -> bool {
    matches!(
        name,
        "dirs" | "last_snapshot" | "observer_connection_stat_reset" | "observers" | "server_stats"
    )
}

/// Why a command has failed. As in Java, the text is the `error` of a page with the status 200.
#[derive(Debug, thiserror::Error)]
pub(super) enum PageError {
    #[error("{NOT_SERVING}")]
    NotServing,
    #[error("the member is starting or too busy to answer; try again")]
    EngineBusy,
    #[error("server is not initialized")]
    Standalone,
    #[error("Unknown command: {0}")]
    Unknown(String),
    #[error("setTraceMask requires long traceMask argument")]
    NoTraceMask,
    #[error("setTraceMask requires long traceMask argument, got {0}")]
    InvalidTraceMask(String),
    #[error(transparent)]
    TooLong(#[from] PageTooLong),
    #[error(transparent)]
    Storage(#[from] StorageError),
}

type PageResult = Result<Fields, PageError>;

/// Runs a command and returns its page. The caller adds the common fields and the list of
/// connections. May read directories, so don't call it in an async task.
pub(super) fn run_command(
    context: &AdminContext,
    name: &str,
    trace_mask: Option<&str>,
) -> PageResult {
    match name {
        "stats" => stats(context, true),
        "server_stats" => stats(context, false),
        "monitor" => Ok(monitor(context)),
        "connections" => connections(&context.frontend),
        "configuration" => Ok(configuration(context)),
        "initial_configuration" => {
            let text = context.configuration.read().initial.clone();
            Ok(fields(json!({"initial_configuration": text})))
        }
        "leader" => leader(context),
        "is_read_only" => {
            let serving = context.frontend.serving_with_contact().ok_or(PageError::NotServing)?;
            Ok(fields(json!({"read_only": serving == Serving::ReadOnly})))
        }
        "last_snapshot" => last_snapshot(context),
        "hash" => Ok(hash(&context.frontend)),
        "dirs" => dirs(context),
        "dump" => dump(context),
        "environment" => Ok(string_fields(environment())),
        "system_properties" => Ok(system_properties(context)),
        "watch_summary" => Ok(watch_summary(&context.frontend)),
        "watches" => watches(&context.frontend),
        "watches_by_path" => watches_by_path(&context.frontend),
        "stat_reset" => {
            context.frontend.stats.reset();
            Ok(Map::new())
        }
        "connection_stat_reset" => {
            context.frontend.connections.reset_stats();
            Ok(Map::new())
        }
        "observers" => observers(context),
        "observer_connection_stat_reset" => {
            let reset =
                context.maintenance.as_ref().and_then(|engine| engine.reset_learner_connections());
            reset.map(|()| Map::new()).ok_or(PageError::EngineBusy)
        }
        "voting_view" => Ok(voting_view(context)),
        "zabstate" => Ok(zabstate(context)),
        "get_trace_mask" => Ok(fields(json!({"tracemask": *context.trace_mask.lock()}))),
        "set_trace_mask" => set_trace_mask(context, trace_mask),
        // Unlike the four-letter word, it needs a member that serves. Source: `Commands.java` runCommand.
        "ruok" => {
            context.frontend.serving_with_contact().map(|_| Map::new()).ok_or(PageError::NotServing)
        }
        _ => Err(PageError::Unknown(name.to_owned())),
    }
}

fn set_trace_mask(context: &AdminContext, argument: Option<&str>) -> PageResult {
    let text = argument.ok_or(PageError::NoTraceMask)?;
    let value = text.parse().map_err(|_| PageError::InvalidTraceMask(text.to_owned()))?;
    *context.trace_mask.lock() = value;
    Ok(fields(json!({"tracemask": value})))
}

fn string_fields(pairs: Vec<(&'static str, String)>) -> Fields {
    let pairs = pairs.into_iter();
    pairs.map(|(key, value)| (key.to_owned(), Value::from(value))).collect()
}

fn system_properties(context: &AdminContext) -> Fields {
    let mut page = string_fields(environment());
    for (key, value) in &context.configuration.read().properties {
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

fn buffer_stats((last, min, max): (i64, i64, i64)) -> Value {
    json!({"last_buffer_size": last, "min_buffer_size": min, "max_buffer_size": max})
}

/// The page `server_stats`. With `clients`, the page `stats`, which also lists the connections.
fn stats(context: &AdminContext, clients: bool) -> PageResult {
    let serving = context.frontend.serving().ok_or(PageError::NotServing)?;
    let latency = context.frontend.stats.latency();
    let (zxid, nodes) = {
        let db = context.frontend.replica.read();
        (db.last_processed(), values::java_node_count(&db))
    };
    let sizes = directory_sizes(context)?;
    let mut page = fields(json!({
        "version": full_version(),
        "read_only": serving == Serving::ReadOnly,
        "server_stats": {
            "packets_sent": context.frontend.stats.packets_sent(),
            "packets_received": context.frontend.stats.packets_received(),
            "max_latency": latency.max_ms,
            "avg_latency": latency.average_ms(),
            "min_latency": latency.min_ms,
            "outstanding_requests": context.frontend.admission.outstanding_writes(),
            "server_state": serving.as_str(),
            "num_alive_client_connections": context.frontend.connections.count(),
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
            "uptime": context.frontend.uptime_ms(),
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

fn monitor(context: &AdminContext) -> Fields {
    Map::from_iter(super::metrics::monitor_values(context))
}

fn connections(frontend: &Frontend) -> PageResult {
    if frontend.serving().is_none() {
        return Err(PageError::NotServing);
    }
    // `render_page` fills in the lists.
    Ok(fields(json!({
        CONNECTIONS: null,
        SECURE_CONNECTIONS: null,
    })))
}

fn configuration(context: &AdminContext) -> Fields {
    let mut page: Fields = context
        .configuration_lines()
        .iter()
        .map(|(key, value)| {
            let number = value.parse::<i64>().map(Value::from);
            (snake_case(key), number.unwrap_or_else(|_| Value::from(value.as_str())))
        })
        .collect();
    let text = context.status.read().config_text.clone();
    page.insert("membership".to_owned(), Value::from(text));
    page
}

fn leader(context: &AdminContext) -> PageResult {
    let status = context.status.read();
    if status.state == MemberState::Standalone {
        return Err(PageError::Standalone);
    }
    let ensemble = Ensemble::parse(&status.config_text).unwrap_or_default();
    let leader = status.leader_id.and_then(|id| ensemble.members.get(&id));
    let addresses = leader.iter().flat_map(|leader| &leader.addresses);
    let hosts: Vec<_> = addresses.map(|address| address.host.as_str()).collect();
    Ok(fields(json!({
        "is_leader": context.frontend.serving() == Some(Serving::Leader),
        "leader_id": status.leader_id.map_or(-1, |id| id.0),
        "leader_ip": hosts.join("|"),
    })))
}

/// The zxid and the time of the newest snapshot on the disk. Both are -1 if there is none.
fn last_snapshot(context: &AdminContext) -> PageResult {
    let last = match context.maintenance.as_ref() {
        Some(maintenance) => maintenance.last_snapshot()?,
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
    Ok(fields(page))
}

/// The page `dump`: the sessions' expiry times, timeouts and ephemeral nodes.
fn dump(context: &AdminContext) -> PageResult {
    if context.frontend.serving().is_none() {
        return Err(PageError::NotServing);
    }

    let frozen = context.frontend.replica.read().freeze();
    let mut page = PageLimit::new(&context.frontend);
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
    let timeouts: Fields =
        timeouts.map(|(session, timeout_ms)| (session.0.to_string(), json!(timeout_ms))).collect();
    let expiries = context
        .maintenance
        .as_ref()
        .map(|engine| engine.session_expiries().ok_or(PageError::EngineBusy));
    Ok(fields(json!({
        "expiry_time_to_session_ids": expiries.transpose()?,
        "session_id_to_timeout_ms": timeouts,
        "session_id_to_ephemeral_paths": ephemerals,
    })))
}

/// The page `hash`: recent digests of the tree, each with its zxid.
fn hash(frontend: &Frontend) -> Fields {
    let digests: Vec<_> = frontend.replica.read().digest_log().collect();
    let version = zk_tree::DIGEST_VERSION;
    let digests = digests
        .into_iter()
        .map(|(zxid, digest)| json!({"zxid": zxid.0, "digest": digest, "digest_version": version}));
    fields(json!({"digests": digests.collect::<Vec<_>>()}))
}

pub(super) fn directory_sizes(context: &AdminContext) -> Result<DirectorySizes, StorageError> {
    match context.maintenance.as_ref() {
        Some(maintenance) => maintenance.directory_sizes(),
        None => Ok(DirectorySizes::default()),
    }
}

fn dirs(context: &AdminContext) -> PageResult {
    let sizes = directory_sizes(context)?;
    Ok(fields(json!({"datadir_size": sizes.data, "logdir_size": sizes.log})))
}

fn watch_summary(frontend: &Frontend) -> Fields {
    let (connections, paths, total) = frontend.replica.watches().data_summary();
    fields(json!({
        "num_connections": connections,
        "num_paths": paths,
        "num_total_watches": total,
    }))
}

fn watches(frontend: &Frontend) -> PageResult {
    let map: Map<_, _> = values::watched_paths_by_session(frontend)?
        .into_iter()
        .map(|(session, paths)| (session.0.to_string(), Value::from(paths)))
        .collect();
    Ok(fields(json!({"session_id_to_watched_paths": map})))
}

fn watches_by_path(frontend: &Frontend) -> PageResult {
    let sessions = values::sessions_by_connection(frontend);
    let mut page = PageLimit::new(frontend);
    let mut map = Map::new();
    let parts = frontend.replica.watches().data_shard_count();
    for part in 0..parts {
        for (path, conns) in frontend.replica.watches().data_by_path(part) {
            page.count_entry(path)?;
            let mut known = Vec::new();
            for session in conns.filter_map(|conn| sessions.get(&conn)) {
                page.count_entry("")?;
                known.push(session.0);
            }
            map.insert(path.to_owned(), json!(known));
        }
    }
    Ok(fields(json!({"path_to_session_ids": map})))
}

/// The page `observers`: the connections of the synchronised observers that learn from this member.
fn observers(context: &AdminContext) -> PageResult {
    let connections = context.maintenance.as_ref().and_then(|engine| engine.learner_connections());
    let mut synced = connections.ok_or(PageError::EngineBusy)?;
    let status = context.status.read();
    synced.retain(|connection| {
        let mut learners = status.learners.iter();
        learners.any(|learner| {
            learner.id.0 == connection.sid && learner.role == Role::Observer && learner.synced
        })
    });
    Ok(fields(json!({"synced_observers": synced.len(), "observers": synced})))
}

fn voting_view(context: &AdminContext) -> Fields {
    let ensemble = Ensemble::parse(&context.status.read().config_text).unwrap_or_default();
    let voters = ensemble.voters().map(|voter| (voter.id.to_string(), voter_view(voter)));
    fields(json!({"current_config": voters.collect::<Map<_, _>>()}))
}

/// A member's addresses as text. `port` selects the quorum port or the election port.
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

/// A member's addresses as Java serialises them. `port` selects the quorum port or the election port.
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

/// The page `zabstate`: this member's addresses, role, last zxid and phase of the protocol.
fn zabstate(context: &AdminContext) -> Fields {
    let serving = context.frontend.serving();
    let last_zxid = context.frontend.replica.read().last_processed();
    let status = context.status.read();
    let state = match (status.state, serving) {
        (MemberState::Standalone | MemberState::Starting, _) => {
            return fields(json!({"voting": false, "zabstate": ""}));
        }
        (MemberState::Looking, _) => "election",
        (_, Some(_)) => "broadcast",
        (_, None) => "synchronization",
    };
    let ensemble = Ensemble::parse(&status.config_text).unwrap_or_default();
    let own = ensemble.members.get(&status.server_id);
    let client =
        own.and_then(|own| own.client.as_ref()).or(context.frontend.config.client.address.as_ref());
    fields(json!({
        "myid": status.server_id.0,
        "quorum_address": own.map(|own| addresses_view(own, PeerAddress::quorum)),
        "election_address": own.map(|own| addresses_view(own, PeerAddress::election)),
        "client_address": client.map(HostPort::to_string),
        "is_leader": serving == Some(Serving::Leader),
        "voting": status.role == Role::Participant,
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
