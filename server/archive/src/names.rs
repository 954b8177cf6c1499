//! The names of snapshots, segments and heartbeats. A listing of them shows what an archive can
//! restore, and which object follows which. No I/O.

use std::fmt;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::Position;

pub(crate) const LOGS: &str = "logs";
pub(crate) const SNAPSHOTS: &str = "snapshots";
pub(crate) const HEARTBEATS: &str = "heartbeats";

/// One process, for as long as it continues its own uploads. So a writer's objects are one history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Writer(pub(crate) u64);

impl Writer {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        u64::from_str_radix(text, 16).ok().map(Writer).filter(|writer| writer.to_string() == text)
    }
}

impl fmt::Display for Writer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// Tells histories apart that have the same zxid. Each part is a hash, or 0 if it is not known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Mark {
    /// Of the tree's digest.
    pub(crate) tree: u32,
    /// Of the transaction. A snapshot has none.
    pub(crate) transaction: u32,
}

/// Whether two histories are the same up to a zxid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Likeness {
    Same,
    Different,
    Unknown,
}

impl Mark {
    pub(crate) fn compare(self, other: Mark) -> Likeness {
        let parts = [(self.transaction, other.transaction), (self.tree, other.tree)];
        match parts.into_iter().find(|(own, other)| *own != 0 && *other != 0) {
            Some((own, other)) if own == other => Likeness::Same,
            Some(_) => Likeness::Different,
            None => Likeness::Unknown,
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let (tree, transaction) = text.split_at_checked(8)?;
        let part = |digits| u32::from_str_radix(digits, 16).ok();
        Some(Mark { tree: part(tree)?, transaction: part(transaction)? })
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}{:08x}", self.tree, self.transaction)
    }
}

/// A place in one history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Point {
    pub(crate) zxid: Zxid,
    pub(crate) mark: Mark,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Segment,
    Snapshot,
    /// It is empty, and says that the ensemble had no later transaction at its time.
    Heartbeat,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Compression {
    None,
    Gzip,
    Snappy,
}

impl Compression {
    const ALL: [Compression; 3] = [Compression::Gzip, Compression::Snappy, Compression::None];

    fn suffix(self) -> &'static str {
        match self {
            Compression::None => "",
            Compression::Gzip => ".gz",
            Compression::Snappy => ".snappy",
        }
    }
}

/// How an object is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Layout {
    Current,
    /// As formats 1 and 2 did: see `first_layout`. The name has no marks.
    First,
}

/// An object, as its name describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Object {
    /// The transaction before a segment's first, or the one from which a snapshot's ensemble was
    /// rebuilt. Otherwise it equals `last`.
    pub(crate) after: Zxid,
    /// Its last transaction.
    pub(crate) last: Zxid,
    /// The time of a segment's last transaction, or when a snapshot or heartbeat was taken.
    pub(crate) time: WallMs,
    pub(crate) kind: Kind,
    /// The mark of `after`.
    pub(crate) previous: Mark,
    /// The mark of `last`.
    pub(crate) mark: Mark,
    pub(crate) writer: Writer,
    /// Random, so that a repeated upload gets another name. In [`Layout::First`], a checksum.
    pub(crate) nonce: u64,
    pub(crate) compression: Compression,
    pub(crate) layout: Layout,
    /// Its size in the storage.
    pub bytes: u64,
}

impl Object {
    /// An object that begins and ends at `at`, and has no content yet.
    pub(crate) fn at(kind: Kind, writer: Writer, at: Point, time: WallMs) -> Self {
        Object {
            after: at.zxid,
            last: at.zxid,
            time: time.max(WallMs(0)),
            kind,
            previous: at.mark,
            mark: at.mark,
            writer,
            nonce: 0,
            compression: Compression::None,
            layout: Layout::Current,
            bytes: 0,
        }
    }

    /// The same object as the successor of `start`.
    pub(crate) fn following(self, start: Point) -> Self {
        Object { after: start.zxid, previous: start.mark, ..self }
    }

    /// Its name below the archive's URL. The last zxid comes first, so that a listing can start at a
    /// known position.
    pub(crate) fn name(&self) -> String {
        let Object { previous, mark, writer, nonce, .. } = self;
        let (last, after, time) = (self.last.0, self.after.0, self.time.0);
        let dir = match self.kind {
            Kind::Segment => LOGS,
            Kind::Snapshot => SNAPSHOTS,
            Kind::Heartbeat => HEARTBEATS,
        };
        let stem = match (self.layout, self.kind) {
            (Layout::Current, _) => format!(
                "{dir}/{last:016x}-{after:016x}-{time}-{mark}-{previous}-{writer}-{nonce:08x}"
            ),
            (Layout::First, Kind::Segment) => {
                format!("{writer}/{dir}/{last:016x}-{after:016x}-{time}-{nonce:016x}")
            }
            (Layout::First, _) => format!("{writer}/{dir}/{last:016x}-{time}-{nonce:016x}"),
        };
        stem + self.compression.suffix()
    }

    /// The object that `name` describes, with the size `bytes`. `None` unless [`Object::name`]
    /// returns exactly this name.
    pub(crate) fn parse(name: &str, bytes: u64) -> Option<Self> {
        let (stem, compression) = Compression::ALL.into_iter().find_map(|compression| {
            Some((name.strip_suffix(compression.suffix())?, compression))
        })?;
        let (first, none) = (Layout::First, "0000000000000000");
        let (layout, dir, [last, after, time, mark, previous, writer, nonce]) =
            match Vec::from_iter(stem.split(['/', '-']))[..] {
                [dir, last, after, time, mark, previous, writer, nonce] => {
                    (Layout::Current, dir, [last, after, time, mark, previous, writer, nonce])
                }
                [writer, LOGS, last, after, time, sum] => {
                    (first, LOGS, [last, after, time, none, none, writer, sum])
                }
                [writer, SNAPSHOTS, at, time, sum] => {
                    (first, SNAPSHOTS, [at, at, time, none, none, writer, sum])
                }
                _ => return None,
            };
        let kind = match dir {
            LOGS if after < last => Kind::Segment,
            SNAPSHOTS if after <= last => Kind::Snapshot,
            HEARTBEATS if after == last => Kind::Heartbeat,
            _ => return None,
        };
        let object = Object {
            after: Zxid(i64::from_str_radix(after, 16).ok()?),
            last: Zxid(i64::from_str_radix(last, 16).ok()?),
            time: WallMs(time.parse().ok()?),
            kind,
            previous: Mark::parse(previous)?,
            mark: Mark::parse(mark)?,
            writer: Writer::parse(writer)?,
            nonce: u64::from_str_radix(nonce, 16).ok()?,
            compression,
            layout,
            bytes,
        };
        (object.name() == name).then_some(object)
    }

    pub(crate) fn is_snapshot(&self) -> bool {
        self.kind == Kind::Snapshot
    }

    /// Whether it is the first snapshot of a rebuilt ensemble, which has no transaction between
    /// `after` and `last`.
    pub(crate) fn is_rebuild(&self) -> bool {
        self.is_snapshot() && self.after < self.last
    }

    pub(crate) fn end(&self) -> Position {
        Position { zxid: self.last, time: self.time }
    }

    pub(crate) fn start_point(&self) -> Point {
        Point { zxid: self.after, mark: self.previous }
    }

    pub(crate) fn end_point(&self) -> Point {
        Point { zxid: self.last, mark: self.mark }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_names_are_objects() {
        let point = |zxid| Point { zxid: Zxid(zxid), mark: Mark { tree: 7, transaction: 9 } };
        let at = |kind| Object::at(kind, Writer(0xabc), point(1 << 32), WallMs(5));
        let segment = Object { compression: Compression::Gzip, ..at(Kind::Segment) };
        let rebuild = at(Kind::Snapshot).following(point(1));
        for object in [segment.following(point(1)), rebuild, at(Kind::Heartbeat)] {
            assert_eq!(Object::parse(&object.name(), 0), Some(object));
            assert_eq!(Object::parse(&(object.name() + "#1"), 0), None);
        }
        assert_eq!(Object::parse(&segment.name(), 0), None);
        assert_eq!(Object::parse("logs/2-1-5-abc", 1), None);
    }

    #[test]
    fn a_transaction_decides_before_a_digest() {
        let mark = |tree, transaction| Mark { tree, transaction };
        assert_eq!(mark(1, 2).compare(mark(1, 3)), Likeness::Different);
        assert_eq!(mark(1, 2).compare(mark(1, 0)), Likeness::Same);
        assert_eq!(mark(0, 2).compare(mark(1, 0)), Likeness::Unknown);
    }
}
