//! The session journals. A member's files grow, so it uploads each in pieces of whole lines.

use crate::download::unless_damaged;
use crate::names::Writer;
use crate::objects::{GZIP_LEVEL, Objects, new_nonce};
use crate::store::Listed;
use crate::{Archive, ArchiveError, Result};
use flate2::bufread::GzEncoder;
use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};
use zk_admin_api::history::JournalEntry;
use zk_config::JOURNAL_RENEWAL_INTERVAL;
use zk_protocol::ids::WallMs;
use zk_storage::files;

const SESSIONS: &str = "sessions";

/// The name and the content of a piece.
type NamedLines = (String, Vec<u8>);

/// An object `sessions/START-SERVER-FROM-TO-WRITER-NONCE.jsonl.gz`.
pub(crate) struct Piece {
    /// `START-SERVER`.
    pub(crate) journal: String,
    /// When its file was begun.
    start: WallMs,
    /// Its place in the file. Empty in the first layout, where an object is a whole file.
    bytes: (u64, u64),
    pub(crate) listed: Listed,
}

impl Piece {
    fn parse(objects: &Objects, listed: Listed) -> Option<Self> {
        let fields = Vec::from_iter(listed.name.rsplit('/').next()?.split(['-', '.']));
        let (start, server, bytes) = match fields[..] {
            [start, server, "jsonl"] => (start, server, (0, 0)),
            [start, server, from, to, writer, _, "jsonl", "gz"]
                if objects.has_key_of(Writer::parse(writer)?) =>
            {
                (start, server, (from.parse().ok()?, to.parse().ok()?))
            }
            _ => return None,
        };
        let journal = format!("{start}-{server}");
        Some(Piece { journal, start: WallMs(start.parse().ok()?), bytes, listed })
    }
}

fn list_pieces(objects: &Objects, dir: &str, pieces: &mut Vec<Piece>) -> Result<()> {
    objects.store.list(dir, None, |listed| pieces.extend(Piece::parse(objects, listed)))?;
    pieces.sort_by_key(|piece| (piece.start, piece.bytes));
    Ok(())
}

/// How much of each journal is there, from its start and without a hole. `pieces` are sorted.
pub(crate) fn lengths<'a>(pieces: impl Iterator<Item = &'a Piece>) -> BTreeMap<String, u64> {
    let mut lengths = BTreeMap::<String, u64>::new();
    for Piece { journal, bytes: (from, to), .. } in pieces.filter(|piece| piece.bytes.1 > 0) {
        let length = lengths.entry(journal.clone()).or_default();
        if *from <= *length {
            *length = (*length).max(*to);
        }
    }
    lengths
}

/// Uploads one member's journal.
#[derive(Default)]
pub(crate) struct JournalShipper {
    /// Its writer, and the archived length of each journal. `None` until the archive was listed.
    known: Option<(Writer, BTreeMap<String, u64>)>,
}

impl JournalShipper {
    /// Uploads the new lines, those of the newest file first.
    pub(crate) fn upload(&mut self, objects: &Objects, data_dir: &Path, server: i64) -> Result<()> {
        let mut paths = files::list_with_prefix(&data_dir.join(SESSIONS), "")?;
        paths.sort();
        self.known.take_if(|(writer, _)| !objects.has_key_of(*writer));
        let (writer, archived) = match &mut self.known {
            _ if paths.is_empty() => return Ok(()),
            Some(known) => known,
            None => {
                objects.check_key_for_uploads()?;
                let mut pieces = Vec::new();
                list_pieces(objects, SESSIONS, &mut pieces)?;
                self.known.insert((objects.new_writer()?, lengths(pieces.iter())))
            }
        };

        let mut local = Vec::new();
        for path in paths.iter().rev() {
            let Some(start) =
                path.file_name().and_then(|name| name.to_str()?.strip_suffix(".jsonl"))
            else {
                continue;
            };
            let journal = format!("{start}-{server}");
            let from = archived.get(&journal).copied().unwrap_or(0);
            let lines = read_lines_after(path, from).map_err(|error| {
                ArchiveError::Local(format!("can't read {}: {error}", path.display()))
            })?;
            if !lines.is_empty() {
                let (to, nonce) = (from + lines.len() as u64, new_nonce()?);
                let name =
                    format!("{SESSIONS}/{journal}-{from}-{to}-{writer}-{nonce:08x}.jsonl.gz");
                objects.put(&name, GzEncoder::new(&lines[..], GZIP_LEVEL))?;
                archived.insert(journal.clone(), to);
            }
            local.push(journal);
        }
        archived.retain(|journal, _| local.contains(journal));
        Ok(())
    }
}

/// The complete lines after the first `from` bytes.
fn read_lines_after(path: &Path, from: u64) -> io::Result<Vec<u8>> {
    let has_grown = fs::metadata(path).map(|meta| meta.len() > from);
    let read =
        has_grown.and_then(|has_grown| if has_grown { fs::read(path) } else { Ok(Vec::new()) });
    let file = match read {
        // Old journals are deleted at any time.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        read => read?,
    };
    let end = file.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
    Ok(file.get(from as usize..end).unwrap_or_default().to_vec())
}

impl Archive {
    pub(crate) fn list_journals(&self) -> Result<Vec<Piece>> {
        let mut pieces = Vec::new();
        let earlier = self.survey.histories.iter().map(|history| history.dir(SESSIONS));
        for dir in earlier.chain([SESSIONS.to_owned()]) {
            list_pieces(self.objects(), &dir, &mut pieces)?;
        }
        Ok(pieces)
    }

    /// How many pieces of session journals can name the authors of the transactions between two
    /// times, and those pieces with their names. They are downloaded as the iterator advances.
    ///
    /// # Errors
    /// [`ArchiveError::Storage`].
    pub fn read_sessions(
        &self,
        since: WallMs,
        until: WallMs,
    ) -> Result<(usize, impl Iterator<Item = Result<NamedLines>>)> {
        const CLOCK_MARGIN_MS: i64 = 3_600_000;
        let entry_age_max_ms = JOURNAL_RENEWAL_INTERVAL.as_millis() as i64 + CLOCK_MARGIN_MS;
        let mut pieces = self.list_journals()?;
        pieces.retain(|piece| {
            piece.start.0 <= until.0.saturating_add(CLOCK_MARGIN_MS)
                && piece.listed.uploaded.0 >= since.0.saturating_sub(entry_age_max_ms)
        });
        let count = pieces.len();
        let read = self.objects().read_all(pieces.into_iter().map(|piece| ((), piece.listed)));
        Ok((
            count,
            read.map(|((), listed, lines)| {
                Ok((listed.name, unless_damaged(lines)?.unwrap_or_default()))
            }),
        ))
    }

    /// Adds an error to `errors` for each session journal that was deleted, truncated or damaged.
    pub(crate) fn verify_journals(&self, errors: &mut Vec<ArchiveError>) -> Result<()> {
        let pieces = self.list_journals()?;
        let found = lengths(pieces.iter());
        for (journal, expected) in &self.inventory.journal_bytes {
            if found.get(journal) < Some(expected) && !self.has_expiry_begun()? {
                errors.push(ArchiveError::Lost {
                    name: format!("{SESSIONS}/{journal}"),
                    problem: "was deleted in whole or in part, so `history` can't name some clients",
                });
            }
        }

        for ((), listed, content) in
            self.objects().read_all(pieces.into_iter().map(|piece| ((), piece.listed)))
        {
            let content = match content {
                Err(error @ ArchiveError::Damaged { .. }) => {
                    errors.push(error);
                    continue;
                }
                Err(error) if error.is_not_found() => continue,
                content => content?,
            };
            // In the first layout, the member may have been writing the last line.
            let mut lines = content.rsplit(|byte| *byte == b'\n').skip(1);
            if lines.any(|line| serde_json::from_slice::<JournalEntry>(line).is_err()) {
                errors.push(ArchiveError::damaged(&listed.name, "a line is invalid"));
            }
        }
        Ok(())
    }
}
