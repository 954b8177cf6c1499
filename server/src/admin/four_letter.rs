//! Four-letter words, such as `echo srvr | nc host 2181`. Source: `server/command/*.java`.

use super::commands::{self, directory_sizes};
use super::context::AdminContext;
use super::environment::environment;
use super::page::NOT_SERVING;
use super::values::{self, PageLimit, PageTooLong};
use super::version::full_version;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use zk_frontend::ports::{WordAnswer, WordHandler};
use zk_frontend::{ConnectionSummary, Frontend, Serving};
use zk_metrics::PROPOSAL_SIZES;
use zk_protocol::client::keeper::FEATURES;

/// A list of paths.
type Listing = Result<String, PageTooLong>;

/// Source: `FourLetterCommands.java`. `ftfl` is ClickHouse Keeper's.
const WORDS: [&str; 19] = [
    "conf", "cons", "crst", "dirs", "dump", "envi", "gtmk", "ruok", "stmk", "srst", "srvr", "stat",
    "wchc", "wchp", "wchs", "mntr", "isro", "hash", "ftfl",
];

/// The four-letter word that a connection's input starts with. It can't be the length of a packet,
/// which would be over a gigabyte.
fn word(input: &[u8]) -> Option<&'static str> {
    let first = input.get(..4)?;
    WORDS.into_iter().find(|word| word.as_bytes() == first)
}

/// Answers the four-letter words on a client port.
#[must_use]
pub fn handler(context: Arc<AdminContext>) -> WordHandler {
    Arc::new(move |input| {
        let word = word(input)?;
        Some(if is_slow(&context.frontend, word) {
            WordAnswer::Slow(Box::pin(execute_slow(Arc::clone(&context), word)))
        } else {
            WordAnswer::Ready(execute(&context, word, &input[4..]))
        })
    })
}

/// Whether the answer's length depends on the number of sessions, connections or watches.
fn is_listing(word: &str) -> bool {
    commands::full_name(word).is_some_and(commands::is_listing)
}

/// Whether the word may wait for the disk or the engine, or is a listing.
fn is_slow(frontend: &Frontend, word: &str) -> bool {
    (is_listing(word) || matches!(word, "conf" | "dirs" | "mntr"))
        && frontend.client_config().allows_word(word)
}

/// Runs a slow word on a blocking thread. A listing comes with its permit: the caller holds it until
/// the answer is sent, which limits the memory for clients that don't read.
async fn execute_slow(
    context: Arc<AdminContext>,
    word: &'static str,
) -> (String, Option<OwnedSemaphorePermit>) {
    /// Without it, connections would accumulate while a disk is stalled.
    const TIMEOUT: Duration = Duration::from_secs(30);
    let answer = tokio::time::timeout(TIMEOUT, async {
        let permits = if is_listing(word) {
            &context.listing_word_permits
        } else {
            &context.slow_word_permits
        };
        let permit = Arc::clone(permits).acquire_owned().await.ok();
        let run = move || {
            let answer = execute(&context, word, &[]);
            let kept_permit = if is_listing(word) { permit } else { None };
            (answer, kept_permit)
        };
        tokio::task::spawn_blocking(run).await
    });
    let problem = match answer.await {
        Ok(Ok(answer)) => return answer,
        Ok(Err(error)) => format!("{word} failed: {error}\n"),
        Err(_) => format!("{word} timed out: the member or its disk is too busy; try again.\n"),
    };
    (problem, None)
}

/// Runs a four-letter word and returns the response. `argument` is the input behind the word.
#[must_use]
pub fn execute(context: &AdminContext, word: &str, argument: &[u8]) -> String {
    if !context.frontend.client_config().allows_word(word) {
        return format!("{word} is not executed because it is not in the whitelist.\n");
    }
    if word == "stmk"
        && let Some(mask) = argument.first_chunk()
    {
        *context.trace_mask.lock() = i64::from_be_bytes(*mask);
    }
    if matches!(word, "gtmk" | "stmk") {
        return context.trace_mask.lock().to_string();
    }
    let Some(serving) = context.frontend.serving_with_contact() else {
        return match word {
            "ruok" => "imok".to_owned(),
            "isro" => "null".to_owned(),
            "envi" => envi(),
            _ => format!("{NOT_SERVING}\n"),
        };
    };
    match word {
        "ruok" => "imok".to_owned(),
        "isro" if serving == Serving::ReadOnly => "ro".to_owned(),
        "isro" => "rw".to_owned(),
        "srvr" => srvr(&context.frontend, serving, false),
        "stat" => srvr(&context.frontend, serving, true),
        "mntr" => mntr(context),
        "conf" => conf(context),
        "cons" => cons(&context.frontend),
        "crst" => {
            context.frontend.connections.reset_stats();
            "Connection stats reset.\n".to_owned()
        }
        "srst" => {
            context.frontend.stats.reset();
            "Server stats reset.\n".to_owned()
        }
        "dirs" => match directory_sizes(context) {
            Ok(sizes) => format!("datadir_size: {}\nlogdir_size: {}\n", sizes.data, sizes.log),
            Err(problem) => format!("{problem}\n"),
        },
        "dump" | "wchp" | "wchc" => {
            let listing = match word {
                "dump" => dump(context),
                "wchp" => watches_by_path(&context.frontend),
                _ => watches_by_session(&context.frontend),
            };
            listing.unwrap_or_else(|problem| format!("{problem}\n"))
        }
        "envi" => envi(),
        "wchs" => {
            let (connections, paths, total) = context.frontend.replica.watches().data_summary();
            format!("{connections} connections watching {paths} paths\nTotal watches:{total}\n")
        }
        "ftfl" => {
            let with_writes = context.frontend.announces_keeper_writes();
            FEATURES
                .map(|feature| {
                    format!("{}\t{}\n", feature.name, u8::from(feature.is_announced(with_writes)))
                })
                .concat()
        }
        "hash" => {
            let digests: Vec<_> = context.frontend.replica.read().digest_log().collect();
            digests.into_iter().map(|(zxid, digest)| format!("{:x}: {digest}\n", zxid.0)).collect()
        }
        _ => format!("{word} is not implemented.\n"),
    }
}

/// The answer to `srvr`. With `clients`, the answer to `stat`, which also lists the connections.
/// Source: `StatCommand.java`, `ServerStats.java` toString.
fn srvr(frontend: &Frontend, serving: Serving, clients: bool) -> String {
    let mut out = format!("Zookeeper version: {}\n", full_version());
    if serving == Serving::ReadOnly {
        out.push_str("READ-ONLY mode; serving only read-only clients\n");
    }
    if clients {
        out.push_str("Clients:\n");
        frontend
            .connections
            .summaries()
            .for_each(|connection| describe(&connection, true, &mut out));
        out.push('\n');
    }
    let (zxid, nodes) = {
        let db = frontend.replica.read();
        (db.last_processed(), values::java_node_count(&db))
    };
    let latency = frontend.stats.latency();
    let _ = write!(
        out,
        "Latency min/avg/max: {}/{:?}/{}\nReceived: {}\nSent: {}\nConnections: {}\nOutstanding: {}\nZxid: {zxid}\nMode: {}\nNode count: {nodes}\n",
        latency.min_ms,
        latency.average_ms(),
        latency.max_ms,
        frontend.stats.packets_received(),
        frontend.stats.packets_sent(),
        frontend.connections.count(),
        frontend.admission.outstanding_writes(),
        serving.as_str(),
    );
    if serving == Serving::Leader {
        let (last, min, max) = PROPOSAL_SIZES.get();
        let _ = writeln!(out, "Proposal sizes last/min/max: {last}/{min}/{max}");
    }
    out
}

/// Appends a connection's line. `brief` leaves out its session and latencies. Source: `ServerCnxn.java`
/// dumpConnectionInfo.
fn describe(connection: &ConnectionSummary, brief: bool, out: &mut String) {
    let info = &connection.stats;
    let interest = u8::from(connection.is_open);
    let _ = write!(
        out,
        " /{}[{interest}](queued={},recved={},sent={}",
        values::java_address(connection.peer),
        connection.outstanding_requests,
        info.received,
        info.sent
    );
    if !brief && connection.session.0 != 0 {
        let _ = write!(
            out,
            ",sid={},lop={},est={},to={}",
            connection.session,
            info.last_op,
            values::epoch_ms(Some(connection.established)),
            connection.timeout_ms
        );
        if info.last_cxid >= 0 {
            let _ = write!(out, ",lcxid={:#x}", info.last_cxid);
        }
        let average = info.latency.total_ms.checked_div(info.latency.count);
        let _ = write!(
            out,
            ",lzxid={:#x},lresp={},llat={},minlat={},avglat={},maxlat={}",
            info.last_zxid.0,
            values::epoch_ms(info.last_response.and_then(values::wall_time)),
            info.last_latency_ms,
            info.latency.min_ms,
            average.unwrap_or(0),
            info.latency.max_ms
        );
    }
    out.push_str(")\n");
}

fn cons(frontend: &Frontend) -> String {
    let mut out = String::new();
    frontend.connections.summaries().for_each(|connection| describe(&connection, false, &mut out));
    out.push('\n');
    out
}

/// The answer to `mntr`: one line for each metric. Source: `MonitorCommand.java`.
fn mntr(context: &AdminContext) -> String {
    let mut out = String::new();
    for (name, value) in super::metrics::monitor_values(context) {
        let _ = match value.as_str() {
            Some(text) => writeln!(out, "zk_{name}\t{text}"),
            None => writeln!(out, "zk_{name}\t{value}"),
        };
    }
    out
}

/// The answer to `conf`: the settings, the directories' sizes and the membership. Source:
/// `ZooKeeperServer.java` and `QuorumZooKeeperServer.java` dumpConf.
fn conf(context: &AdminContext) -> String {
    let mut out = String::new();
    let sizes = directory_sizes(context);
    for (key, value) in &context.configuration_lines() {
        let _ = writeln!(out, "{key}={value}");
        let _ = match (key.as_str(), &sizes) {
            ("dataDir", Ok(sizes)) => writeln!(out, "dataDirSize={}", sizes.data),
            ("dataLogDir", Ok(sizes)) => writeln!(out, "dataLogSize={}", sizes.log),
            _ => Ok(()),
        };
    }
    let status = context.status.read();
    if context.frontend.serving() != Some(Serving::Standalone) {
        let _ = write!(out, "membership: \n{}", status.config_text);
    }
    out
}

/// The answer to `dump`: sessions, ephemeral nodes and connections. Source: `DumpCommand.java`,
/// `LearnerSessionTracker.java` dumpSessions, `DataTree.java` dumpEphemerals.
fn dump(context: &AdminContext) -> Listing {
    let mut page = PageLimit::new(&context.frontend);
    let mut out = String::from("SessionTracker dump:\n");
    let frozen = context.frontend.replica.read().freeze();
    let expires_sessions =
        matches!(context.frontend.serving(), Some(Serving::Leader | Serving::Standalone));
    let engine = if expires_sessions { context.maintenance.as_ref() } else { None };
    if let Some(expiries) = engine.and_then(|engine| engine.session_expiries()) {
        write_expiries("Session", &expiries, |session| format!("{session:#x}"), &mut out);
    } else {
        let mut sessions: Vec<_> = frozen.sessions().iter().collect();
        sessions.sort_unstable();
        let _ = writeln!(out, "Global Sessions({}):", sessions.len());
        for (session, timeout_ms) in sessions {
            let _ = writeln!(out, "{session}\t{timeout_ms}ms");
        }
    }
    let mut owners: Vec<_> = frozen.sessions_with_ephemerals().collect();
    owners.sort_unstable();
    out.push_str("ephemeral nodes dump:\n");
    let _ = writeln!(out, "Sessions with Ephemerals ({}):", owners.len());
    for owner in owners {
        let _ = writeln!(out, "{owner}:");
        for node in frozen.ephemerals(owner) {
            let path = node.path();
            page.count_entry(&path)?;
            let _ = writeln!(out, "\t{path}");
        }
    }
    drop(frozen);
    out.push_str("Connections dump:\n");
    let mut expiries = BTreeMap::<_, Vec<_>>::new();
    for connection in context.frontend.connections.summaries() {
        expiries
            .entry(expiry_ms(&connection))
            .or_default()
            .push((connection.peer, connection.session));
    }
    // Source: `NIOServerCnxn.java` toString.
    let line =
        |&(peer, session): &_| format!("ip: /{} sessionId: {session}", values::java_address(peer));
    write_expiries("Connections", &expiries, line, &mut out);
    Ok(out)
}

/// When a silent connection is closed, rounded up as by `NIOServerCnxnFactory.java` cnxnExpiryQueue.
fn expiry_ms(connection: &ConnectionSummary) -> i64 {
    const INTERVAL_MS: i64 = 10_000;
    let answered = connection.stats.last_response.and_then(values::wall_time);
    let active_ms = values::epoch_ms(answered.or(Some(connection.established)));
    let at_ms = i64::try_from(active_ms).unwrap_or(0) + i64::from(connection.timeout_ms);
    (at_ms / INTERVAL_MS + 1) * INTERVAL_MS
}

/// Appends entries grouped by their time of expiry, in milliseconds since 1970. `line` formats one
/// entry. Source: `ExpiryQueue.java` dump.
fn write_expiries<T>(
    name: &str,
    expiries: &BTreeMap<i64, Vec<T>>,
    line: impl Fn(&T) -> String,
    out: &mut String,
) {
    let count: usize = expiries.values().map(Vec::len).sum();
    let _ = writeln!(out, "{name} Sets ({})/({count}):", expiries.len());
    for (at_ms, entries) in expiries {
        let at = jiff::Timestamp::from_millisecond(*at_ms).unwrap_or_default();
        let _ = writeln!(out, "{} expire at {}:", entries.len(), at.strftime("%a %b %d %T UTC %Y"));
        for entry in entries {
            let _ = writeln!(out, "\t{}", line(entry));
        }
    }
}

/// Source: `EnvCommand.java`.
fn envi() -> String {
    let mut out = String::from("Environment:\n");
    for (key, value) in environment() {
        let _ = writeln!(out, "{key}={value}");
    }
    out
}

/// The answer to `wchp`: each path with data watches, followed by the sessions that watch it. Source:
/// `WatchManager.java` dumpWatches.
fn watches_by_path(frontend: &Frontend) -> Listing {
    let sessions = values::sessions_by_connection(frontend);
    let mut page = PageLimit::new(frontend);
    let mut out = String::new();
    let parts = frontend.replica.watches().data_shard_count();
    for part in 0..parts {
        for (path, conns) in frontend.replica.watches().data_by_path(part) {
            page.count_entry(path)?;
            let _ = writeln!(out, "{path}");
            for session in conns.filter_map(|conn| sessions.get(&conn)) {
                page.count_entry("")?;
                let _ = writeln!(out, "\t{session}");
            }
        }
    }
    out.push('\n');
    Ok(out)
}

/// The answer to `wchc`: each session with data watches, followed by its paths.
fn watches_by_session(frontend: &Frontend) -> Listing {
    let mut out = String::new();
    for (session, paths) in values::watched_paths_by_session(frontend)? {
        let _ = writeln!(out, "{session}");
        for path in paths {
            let _ = writeln!(out, "\t{path}");
        }
    }
    out.push('\n');
    Ok(out)
}
