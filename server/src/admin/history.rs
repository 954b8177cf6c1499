//! `/commands/history`, `session_journal` and `has_session`, not in Java: what the tools `history`
//! and `restore` read. They are for the superuser only. The first two stream [`Item`]s.

use super::context::AdminContext;
use super::page::{Fields, fields};
use super::recent::send_recent;
use super::subtree::{Sink, SubtreeReader};
use axum::body::Body;
use axum::extract::Query;
use axum::http::Uri;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use serde_json::json;
use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc};
use zk_admin_api::commands::HasSession;
use zk_admin_api::history::{ITEMS_TYPE, Item, JournalEntry, Selection};
use zk_archive::Archive;
use zk_frontend::{Frontend, Serving};
use zk_os::low_priority;
use zk_protocol::ids::{SessionId, WallMs, Zxid};
use zk_protocol::jute::{Record, Writer};
use zk_protocol::moment::Moment;
use zk_protocol::paths;
use zk_storage::timeline::Source;
use zk_tree::Database;

const PIECE_BYTES: usize = 64 << 10;
const PIECES_MAX: usize = 4;
const REPORT_INTERVAL: Duration = Duration::from_millis(250);
/// How long to wait for an election, and for a transaction that another member has applied.
const LAG_MAX: Duration = Duration::from_secs(10);
/// A member applies what a quorum has stored, so its own log can be behind its tree for this long.
const LOG_DELAY_MAX: Duration = Duration::from_secs(30);

/// The error's text is for the tool's user.
type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// The page `has_session`: whether this member knows the session with this decimal id. A missing or
/// invalid id gives false.
pub(super) fn has_session(frontend: &Frontend, id: Option<&str>) -> Fields {
    // A local session has only its connection.
    let exists = id.and_then(|id| id.parse().ok()).map(SessionId).is_some_and(|id| {
        frontend.connections.has_session(id) || frontend.replica.read().sessions().contains_key(&id)
    });
    fields(json!(HasSession { exists }))
}

/// Responds with what `read` sends from a low-priority thread, which waits for one of `permits`.
pub(super) fn stream(
    context: &Arc<AdminContext>,
    permits: &Arc<Semaphore>,
    uri: &Uri,
    read: fn(&AdminContext, &Handle, &Uri, &dyn Sink) -> Outcome,
) -> Response {
    let (context, permits, uri) = (Arc::clone(context), Arc::clone(permits), uri.clone());
    let (pieces, received) = mpsc::channel(PIECES_MAX);
    tokio::spawn(async move {
        let permit = tokio::select! {
            permit = permits.acquire_owned() => permit,
            () = pieces.closed() => return,
        };
        let runtime = Handle::current();
        let started = low_priority::spawn("history", move || {
            let sink =
                BodySink { pieces, piece: RefCell::default(), reported: Instant::now().into() };
            let error = read(&context, &runtime, &uri, &sink).err();
            sink.send(&Item::End(error.map(|error| error.to_string())));
            sink.flush();
            drop(permit);
        });
        if let Err(error) = started {
            tracing::warn!(%error, "can't start a thread to read the history");
        }
    });
    let body = futures::stream::unfold(received, |mut received| async move {
        let piece = tokio::time::timeout(2 * REPORT_INTERVAL, received.recv()).await;
        // An empty item keeps the tool from timing out.
        let piece = piece.unwrap_or_else(|_| Some(vec![0; 4]))?;
        Some((io::Result::Ok(piece), received))
    });
    ([(CONTENT_TYPE, ITEMS_TYPE)], Body::from_stream(body)).into_response()
}

/// Collects items into pieces of the response's body. Each piece has only complete items.
struct BodySink {
    pieces: mpsc::Sender<Vec<u8>>,
    piece: RefCell<Writer>,
    reported: Cell<Instant>,
}

impl BodySink {
    fn flush(&self) {
        // The next report notices a closed channel.
        drop(self.pieces.blocking_send(self.piece.take().into_vec()));
    }
}

impl Sink for BodySink {
    fn send(&self, item: &Item) {
        self.piece.borrow_mut().buffer(&item.to_vec());
        if self.piece.borrow().len() >= PIECE_BYTES {
            self.flush();
        }
    }

    fn report(&self, label: &str, part_done: f64) -> io::Result<()> {
        if self.pieces.is_closed() {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        if self.reported.get().elapsed() >= REPORT_INTERVAL {
            let done = (part_done.clamp(0.0, 1.0) * 1000.0) as i32;
            self.send(&Item::Progress(label.to_owned(), done));
            self.flush();
            self.reported.set(Instant::now());
        }
        Ok(())
    }
}

/// The part of the history that a request asks for. The tool joins the parts that several members and
/// the archive have.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Part {
    /// The list of snapshots.
    Snapshots,
    /// The nodes of the snapshot `zxid`.
    Snapshot,
    /// The transactions after `zxid`, up to `until`.
    Log,
    /// The start of the last `count` changes up to `until`.
    Recent,
    /// The current nodes.
    Tree,
}

#[derive(Deserialize)]
struct HistoryQuery {
    part: Part,
    #[serde(default)]
    zxid: Zxid,
    until: Option<String>,
    #[serde(default)]
    count: usize,
    /// A zxid that the member must have applied.
    seen: Zxid,
    archive: bool,
}

/// Sends the [`Part`] that the query in `uri` asks for, from this member or from its archive. First
/// waits up to [`LAG_MAX`] until this member has applied the query's `seen`.
pub(super) fn read_history(
    context: &AdminContext,
    runtime: &Handle,
    uri: &Uri,
    sink: &dyn Sink,
) -> Outcome {
    let Query(query) = Query::<HistoryQuery>::try_from_uri(uri)?;
    let Query(selection) = Query::<Selection>::try_from_uri(uri)?;
    paths::validate(&selection.path)?;
    let deadline = Instant::now() + LAG_MAX;
    while let Err(error) = require_applied(context, query.seen) {
        if Instant::now() > deadline {
            return Err(error);
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    let maintenance = context.maintenance.as_ref().ok_or("the server has no disk")?;
    let source: &dyn Source = match query.archive {
        true => &open_archive(context)?,
        false => &maintenance.history(committed(context)?),
    };
    let reader = SubtreeReader { selection, only: None, sink };
    let until = Moment::parse(query.until.as_deref().unwrap_or("latest"), zk_os::now())?;
    let patience = if query.archive { Duration::ZERO } else { LOG_DELAY_MAX };
    let extended_types = || read_database(context, runtime, |db| db.tree.extended_types());
    match query.part {
        Part::Snapshots => {
            for snapshot in source.snapshots()? {
                sink.send(&Item::Snapshot(snapshot.position()));
            }
        }
        Part::Snapshot => {
            let snapshot =
                source.snapshots()?.into_iter().find(|snapshot| snapshot.zxid == query.zxid);
            let snapshot = snapshot.ok_or("the snapshot was deleted meanwhile")?;
            reader.send_snapshot(source, &snapshot, extended_types()?)?;
        }
        Part::Log => reader.send_log(source, query.zxid, until, patience)?,
        Part::Recent => {
            send_recent(reader, source, (until, query.count), patience, extended_types()?)?;
        }
        Part::Tree => {
            let tree = read_database(context, runtime, Database::freeze)?;
            if tree.last_processed() <= Zxid::ZERO && context.frontend.serving().is_none() {
                return Err("the observer is replacing its tree".into());
            }
            require_applied(context, query.seen)?;
            let bytes_max = context.frontend.config.client.jute_buffer_bytes_max.try_into()?;
            sink.send(&Item::Current(tree.last_processed(), bytes_max));
            reader.send_tree(&tree)?;
        }
    }
    Ok(())
}

/// Calls `read` with the locked database, and waits for its result. That happens in a task of
/// `runtime`, because the calling thread has a low priority and must not hold the lock.
fn read_database<T: Send + 'static>(
    context: &AdminContext,
    runtime: &Handle,
    read: fn(&Database) -> T,
) -> Outcome<T> {
    let replica = Arc::clone(&context.frontend.replica);
    let task = runtime.spawn(async move { read(&replica.read()) });
    Ok(runtime.block_on(task)?)
}

/// Opens the branch of the archive that this member writes.
fn open_archive(context: &AdminContext) -> Outcome<Archive> {
    Ok(context.archiver.as_ref().ok_or("archive.url is not set")?.open()?)
}

/// The last transaction that this server has applied and knows to be committed. Without a quorum, a
/// member does not know that. An unlisted observer has recorded it.
fn committed(context: &AdminContext) -> Outcome<Zxid> {
    let applied = context.frontend.replica.applied();
    match (context.frontend.serving(), &context.status.read().observation) {
        (None | Some(Serving::ReadOnly), None) => Err("the member is not part of a quorum".into()),
        // It has freed its tree for a leader's snapshot, which it may refuse. Its disk is unchanged.
        (None | Some(Serving::ReadOnly), Some(observation)) if applied <= Zxid::ZERO => {
            Ok(observation.committed)
        }
        // Leaders send it only committed transactions.
        _ => Ok(applied),
    }
}

/// Fails unless `zxid` is committed and applied here.
fn require_applied(context: &AdminContext, zxid: Zxid) -> Outcome {
    if committed(context)? < zxid { Err("the member is behind the others".into()) } else { Ok(()) }
}

#[derive(Deserialize)]
struct JournalQuery {
    /// Ids, separated by commas.
    sessions: String,
    /// The times of their first and last transaction, in milliseconds.
    since: i64,
    until: i64,
    archive: bool,
}

/// Sends the session journal's lines about the sessions that the query in `uri` names, from this member
/// or from its archive.
pub(super) fn read_journal(
    context: &AdminContext,
    _: &Handle,
    uri: &Uri,
    sink: &dyn Sink,
) -> Outcome {
    let Query(query) = Query::<JournalQuery>::try_from_uri(uri)?;
    let sessions: HashSet<_> = query.sessions.split(',').collect();
    let send_lines = |name: &str, file: &[u8]| {
        let mut damaged = 0;
        for line in String::from_utf8_lossy(file).split_inclusive('\n') {
            match serde_json::from_str::<JournalEntry>(line) {
                Ok(entry) if sessions.contains(entry.session.as_str()) => {
                    sink.send(&Item::Session(line.trim_end().to_owned()));
                }
                Ok(_) => {}
                // A crash may have left half a line.
                Err(_) => damaged += usize::from(line.ends_with('\n')),
            }
        }
        if damaged > 0 {
            tracing::warn!(
                name,
                damaged,
                "can't read lines of a session journal, so authors are missing"
            );
        }
    };
    if query.archive {
        let archive = open_archive(context)?;
        let (total, files) = archive.read_sessions(WallMs(query.since), WallMs(query.until))?;
        for (done, file) in files.enumerate() {
            let (name, lines) = file?;
            send_lines(&name, &lines);
            sink.report("reading session journals", done as f64 / total as f64)?;
        }
        return Ok(());
    }
    let journal = context.frontend.journal.as_ref().ok_or("the server has no disk")?;
    for path in journal.files()? {
        match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            file => send_lines(&path.to_string_lossy(), &file?),
        }
    }
    Ok(())
}
