//! `/commands/history` and `/commands/session_journal`, not in Java: what the tools `history` and
//! `restore` read. Both are for the superuser only, and respond with a stream of [`Item`]s.

use super::backup::{refuse, require_superuser};
use super::http::AdminState;
use crate::archive::Archive;
use crate::background;
use crate::history::Source;
use crate::history::items::{ITEMS_TYPE, Item};
use crate::history::subtree::{Sink, SubtreeReader};
use crate::jute::{Record, Writer};
use crate::service::{JournalEntry, Service, Serving};
use crate::tree::paths;
use axum::body::Body;
use axum::extract::Query;
use axum::http::Uri;
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};
use tokio::sync::mpsc;

/// The number of [`AdminState::history_permits`]. Further requests wait.
pub(super) const READERS_MAX: usize = 2;
const PIECE_BYTES: usize = 64 << 10;
const PIECES_MAX: usize = 4;
const REPORT_INTERVAL: Duration = Duration::from_millis(250);
/// How long to wait for a transaction that another member has applied.
const LAG_MAX: Duration = Duration::from_secs(10);

/// The error's text is for the tool's user.
type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// Responds with what `read` sends from a low-priority thread.
pub(super) fn stream(
    admin: &AdminState,
    name: &str,
    request: &Parts,
    from: SocketAddr,
    read: fn(&Service, &Uri, &dyn Sink) -> Outcome,
) -> Response {
    if let Err(refusal) = require_superuser(admin, request, from.ip()) {
        return refuse(name, from, refusal);
    }
    let (service, uri) = (Arc::clone(&admin.service), request.uri.clone());
    let permits = Arc::clone(&admin.history_permits);
    let (pieces, received) = mpsc::channel(PIECES_MAX);
    tokio::spawn(async move {
        let permit = tokio::select! {
            permit = permits.acquire_owned() => permit,
            () = pieces.closed() => return,
        };
        let started = background::spawn("history", move || {
            let sink = BodySink {
                pieces,
                piece: RefCell::default(),
                reported: Instant::now().into(),
            };
            let error = read(&service, &uri, &sink).err();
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

/// Each piece has only complete items.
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

#[derive(Default, Deserialize)]
#[serde(default)]
struct HistoryQuery {
    path: String,
    recursive: bool,
    since: Option<String>,
    until: String,
    /// A zxid that the history must include.
    seen: i64,
    archive: bool,
    /// Also send the ancestors, the later sequence counters and the current nodes.
    restore: bool,
}

pub(super) fn read_history(service: &Service, uri: &Uri, sink: &dyn Sink) -> Outcome {
    let Query(query) = Query::<HistoryQuery>::try_from_uri(uri)?;
    paths::validate(&query.path)?;
    let deadline = Instant::now() + LAG_MAX;
    while require_quorum(service).is_ok() && service.applied().0 < query.seen {
        if Instant::now() > deadline {
            return Err("the member is behind the others".into());
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    require_quorum(service)?;
    let end = service.applied();
    let maintenance = service.maintenance().ok_or("the server has no disk")?;
    let archive = query.archive.then(|| open_archive(service)).transpose()?;
    let extended_types = service.database.read().tree.extended_types();
    let reader = SubtreeReader {
        disk: &maintenance.history(end),
        archive: archive.as_ref().map(|archive| archive as &dyn Source),
        end,
        extended_types,
        root: &query.path,
        is_recursive: query.recursive,
        is_restore: query.restore,
        until: query.until.parse()?,
        sink,
    };
    reader.send_past(query.since.map(|since| since.parse()).transpose()?)?;
    if query.restore {
        let tree = service.database.read().freeze();
        require_quorum(service)?;
        let bytes_max = service.settings.client.jute_buffer_bytes_max.try_into()?;
        sink.send(&Item::Current(tree.last_processed(), bytes_max));
        reader.send_tree(&tree)?;
    }
    Ok(())
}

fn open_archive(service: &Service) -> Outcome<Archive> {
    let archiver = service.archiver.get().ok_or("archive.url is not set")?;
    Ok(Archive::open(archiver.location())?)
}

/// Without a quorum, a member does not know which of its transactions are committed.
fn require_quorum(service: &Service) -> Outcome {
    match service.serving() {
        None | Some(Serving::ReadOnly) => Err("the member is not part of a quorum".into()),
        Some(_) => Ok(()),
    }
}

#[derive(Deserialize)]
struct JournalQuery {
    /// Ids, separated by commas.
    sessions: String,
    archive: bool,
}

pub(super) fn read_journal(service: &Service, uri: &Uri, sink: &dyn Sink) -> Outcome {
    let Query(query) = Query::<JournalQuery>::try_from_uri(uri)?;
    let sessions: HashSet<_> = query.sessions.split(',').collect();
    let mut send_lines = |file: &[u8]| {
        for line in String::from_utf8_lossy(file).lines() {
            // A crash may have left half a line.
            let entry = serde_json::from_str::<JournalEntry>(line);
            if entry.is_ok_and(|entry| sessions.contains(entry.session.as_str())) {
                sink.send(&Item::Session(line.to_owned()));
            }
        }
    };
    if query.archive {
        return Ok(open_archive(service)?.read_sessions(&mut send_lines)?);
    }
    let journal = service.journal.get().ok_or("the server has no disk")?;
    for path in journal.files()? {
        match fs::read(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            file => send_lines(&file?),
        }
    }
    Ok(())
}
