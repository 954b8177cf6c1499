//! Four-letter words, such as `echo srvr | nc host 2181`. Source: `server/command/*.java`.

use super::AdminContext;
use crate::admin::commands::{self, directory_sizes};
use crate::admin::environment::environment;
use crate::admin::values::PageLimit;
use crate::admin::{full_version, values};
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use zk_frontend::ports::{WordAnswer, WordHandler};
use zk_frontend::{Connection, Phase, Serving};
use zk_metrics::PROPOSAL_SIZES;

const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests\n";

/// A list of paths, or an error message.
type Listing = Result<String, &'static str>;

/// Source: `FourLetterCommands.java`.
const WORDS: [&str; 18] = [
    "conf", "cons", "crst", "dirs", "dump", "envi", "gtmk", "ruok", "stmk", "srst", "srvr", "stat",
    "wchc", "wchp", "wchs", "mntr", "isro", "hash",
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
        Some(if is_slow(&context, word) {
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
fn is_slow(service: &AdminContext, word: &str) -> bool {
    (is_listing(word) || matches!(word, "conf" | "dirs" | "mntr"))
        && service.settings.client.allows_word(word)
}

/// Runs a slow word on a blocking thread. A listing comes with its permit: the caller holds it until
/// the answer is sent, which limits the memory for clients that don't read.
async fn execute_slow(
    service: Arc<AdminContext>,
    word: &'static str,
) -> (String, Option<OwnedSemaphorePermit>) {
    /// Without it, connections would accumulate while a disk is stalled.
    const TIMEOUT: Duration = Duration::from_secs(30);
    let answer = tokio::time::timeout(TIMEOUT, async {
        let permits = if is_listing(word) {
            &service.listing_word_permits
        } else {
            &service.slow_word_permits
        };
        let permit = Arc::clone(permits).acquire_owned().await.ok();
        let run = move || {
            let answer = execute(&service, word, &[]);
            (answer, permit.filter(|_| is_listing(word)))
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
pub fn execute(service: &AdminContext, word: &str, argument: &[u8]) -> String {
    if !service.settings.client.allows_word(word) {
        return format!("{word} is not executed because it is not in the whitelist.\n");
    }
    if word == "stmk"
        && let Some(mask) = argument.first_chunk()
    {
        service.status.write().trace_mask = i64::from_be_bytes(*mask);
    }
    if matches!(word, "gtmk" | "stmk") {
        return service.status.read().trace_mask.to_string();
    }
    let Some(serving) = service.serving() else {
        return match word {
            "ruok" => "imok".to_owned(),
            "isro" => "null".to_owned(),
            "envi" => envi(),
            _ => NOT_SERVING.to_owned(),
        };
    };
    match word {
        "ruok" => "imok".to_owned(),
        "isro" if serving == Serving::ReadOnly => "ro".to_owned(),
        "isro" => "rw".to_owned(),
        "srvr" => srvr(service, serving, false),
        "stat" => srvr(service, serving, true),
        "mntr" => mntr(service),
        "conf" => conf(service),
        "cons" => cons(service),
        "crst" => {
            service.for_each_connection(|connection| {
                connection.state.lock().info = Default::default();
            });
            "Connection stats reset.\n".to_owned()
        }
        "srst" => {
            service.stats.reset();
            "Server stats reset.\n".to_owned()
        }
        "dirs" => match directory_sizes(service) {
            Ok(sizes) => format!("datadir_size: {}\nlogdir_size: {}\n", sizes.data, sizes.log),
            Err(problem) => format!("{problem}\n"),
        },
        "dump" | "wchp" | "wchc" => {
            let listing = match word {
                "dump" => dump(service),
                "wchp" => watches_by_path(service),
                _ => watches_by_session(service),
            };
            listing.unwrap_or_else(|problem| format!("{problem}\n"))
        }
        "envi" => envi(),
        "wchs" => {
            let (connections, paths, total) = service.watches.lock().data_summary();
            format!("{connections} connections watching {paths} paths\nTotal watches:{total}\n")
        }
        "hash" => {
            let digests: Vec<_> = service.database.read().digest_log().collect();
            digests.into_iter().map(|(zxid, digest)| format!("{:x}: {digest}\n", zxid.0)).collect()
        }
        _ => format!("{word} is not implemented.\n"),
    }
}

/// Source: `StatCommand.java`, `ServerStats.java` toString.
fn srvr(service: &AdminContext, serving: Serving, clients: bool) -> String {
    let mut out = format!("Zookeeper version: {}\n", full_version());
    if serving == Serving::ReadOnly {
        out.push_str("READ-ONLY mode; serving only read-only clients\n");
    }
    if clients {
        out.push_str("Clients:\n");
        service.for_each_connection(|connection| describe(connection, true, &mut out));
        out.push('\n');
    }
    let (zxid, nodes) = {
        let db = service.database.read();
        (db.last_processed(), values::java_node_count(&db))
    };
    let latency = service.stats.latency();
    let _ = write!(
        out,
        "Latency min/avg/max: {}/{:?}/{}\nReceived: {}\nSent: {}\nConnections: {}\nOutstanding: {}\nZxid: {zxid}\nMode: {}\nNode count: {nodes}\n",
        latency.min_ms,
        latency.average_ms(),
        latency.max_ms,
        service.stats.packets_received(),
        service.stats.packets_sent(),
        service.connection_count(),
        service.stats.outstanding(),
        serving.as_str(),
    );
    if serving == Serving::Leader {
        let (last, min, max) = PROPOSAL_SIZES.get();
        let _ = writeln!(out, "Proposal sizes last/min/max: {last}/{min}/{max}");
    }
    out
}

/// Source: `ServerCnxn.java` dumpConnectionInfo.
fn describe(connection: &Connection, brief: bool, out: &mut String) {
    let state = connection.state.lock();
    let info = &state.info;
    let interest = u8::from(state.phase == Phase::Open);
    let _ = write!(
        out,
        " /{}[{interest}](queued={},recved={},sent={}",
        values::java_address(connection.peer),
        state.outstanding(),
        info.received,
        info.sent
    );
    if !brief && state.session.0 != 0 {
        let _ = write!(
            out,
            ",sid={},lop={},est={},to={}",
            state.session,
            info.last_op,
            values::epoch_ms(Some(connection.established)),
            state.timeout_ms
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

fn cons(service: &AdminContext) -> String {
    let mut out = String::new();
    service.for_each_connection(|connection| describe(connection, false, &mut out));
    out.push('\n');
    out
}

/// Source: `MonitorCommand.java`.
fn mntr(service: &AdminContext) -> String {
    let mut out = String::new();
    for (name, value) in super::metrics::monitor_values(service) {
        let _ = match value.as_str() {
            Some(text) => writeln!(out, "zk_{name}\t{text}"),
            None => writeln!(out, "zk_{name}\t{value}"),
        };
    }
    out
}

/// Source: `ZooKeeperServer.java` and `QuorumZooKeeperServer.java` dumpConf.
fn conf(service: &AdminContext) -> String {
    let mut out = String::new();
    let sizes = directory_sizes(service);
    for (key, value) in &service.configuration() {
        let _ = writeln!(out, "{key}={value}");
        let _ = match (key.as_str(), &sizes) {
            ("dataDir", Ok(sizes)) => writeln!(out, "dataDirSize={}", sizes.data),
            ("dataLogDir", Ok(sizes)) => writeln!(out, "dataLogSize={}", sizes.log),
            _ => Ok(()),
        };
    }
    let status = service.status.read();
    if service.serving() != Some(Serving::Standalone) {
        let _ = write!(out, "membership: \n{}", status.config_text);
    }
    out
}

/// Source: `DumpCommand.java`, `ExpiryQueue.java` dump, `LearnerSessionTracker.java` dumpSessions,
/// `DataTree.java` dumpEphemerals.
fn dump(service: &AdminContext) -> Listing {
    let mut page = PageLimit::new(service);
    let mut out = String::from("SessionTracker dump:\n");
    let frozen = service.database.read().freeze();
    let expires_sessions = matches!(service.serving(), Some(Serving::Leader | Serving::Standalone));
    let node = service.maintenance.as_ref().filter(|_| expires_sessions);
    if let Some(expiries) = node.and_then(|node| node.session_expiries()) {
        let count: usize = expiries.values().map(Vec::len).sum();
        let _ = writeln!(out, "Session Sets ({})/({count}):", expiries.len());
        for (at_ms, sessions) in expiries {
            let at = jiff::Timestamp::from_millisecond(at_ms).unwrap_or_default();
            let at = at.strftime("%a %b %d %T UTC %Y");
            let _ = writeln!(out, "{} expire at {at}:", sessions.len());
            for session in sessions {
                let _ = writeln!(out, "\t{session:#x}");
            }
        }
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
    service.for_each_connection(|connection| describe(connection, true, &mut out));
    Ok(out)
}

/// Source: `EnvCommand.java`.
fn envi() -> String {
    let mut out = String::from("Environment:\n");
    for (key, value) in environment() {
        let _ = writeln!(out, "{key}={value}");
    }
    out
}

/// Source: `WatchManager.java` dumpWatches.
fn watches_by_path(service: &AdminContext) -> Listing {
    let sessions = values::sessions_by_connection(service);
    let mut page = PageLimit::new(service);
    let mut out = String::new();
    let parts = service.watches.lock().data_shard_count();
    for part in 0..parts {
        for (path, conns) in service.watches.lock().data_by_path(part) {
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

fn watches_by_session(service: &AdminContext) -> Listing {
    let mut out = String::new();
    for (session, paths) in values::watched_paths_by_session(service)? {
        let _ = writeln!(out, "{session}");
        for path in paths {
            let _ = writeln!(out, "\t{path}");
        }
    }
    out.push('\n');
    Ok(out)
}
