//! Turns what a server sent into text that is equal for equal behaviour. Everything else stays as
//! its bytes are.
//!
//! These values may differ between servers and get names: session ids, zxids and times. Passwords
//! are verified. These lists have the order of hash tables in Java and are sorted: children,
//! ephemeral nodes, a connection's identities, and access lists, which `auth` fills with them.

use crate::execution::{Entry, Header, Received, SLOTS, header, write_zxid};
use crate::request::quote;
use harness::Decoder;
use harness::wire::op;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

/// The names of one server's values in one sequence.
pub(crate) struct Normalizer {
    /// No other sequence writes, so that differences of zxids are exact.
    is_exclusive: bool,
    /// The first zxid that the server sent.
    first_zxid: i64,
    /// The zxids of the sequence's writes, sorted.
    writes: Vec<i64>,
    /// The zxids that closed sessions.
    closes: Vec<i64>,
    /// The sessions, in the order in which they were opened.
    sessions: Vec<i64>,
    /// The time of each zxid.
    times: BTreeMap<i64, i64>,
}

impl Normalizer {
    /// Collects the values from all that the server sent.
    pub(crate) fn new(is_exclusive: bool, logs: &[&[Entry]; SLOTS]) -> Self {
        let mut first = None;
        let mut writes = Vec::new();
        let mut closes = Vec::new();
        let mut sessions: Vec<(usize, i64)> = Vec::new();
        for entry in logs.iter().copied().flatten() {
            match &entry.received {
                Received::Reply { op, frame } => {
                    let Ok(Header { zxid, error, .. }) = header(&mut Decoder(frame)) else {
                        continue;
                    };
                    if zxid > 0 && first.is_none_or(|first| (entry.step, zxid) < first) {
                        first = Some((entry.step, zxid));
                    }
                    let write = write_zxid(*op, zxid, error);
                    writes.extend(write);
                    if *op == op::CLOSE_SESSION {
                        closes.extend(write);
                    }
                }
                Received::Connected(frame) => {
                    let id = Decoder(frame.get(8..).unwrap_or_default()).long();
                    let id = id.unwrap_or(0);
                    if id != 0 && !sessions.iter().any(|(_, known)| *known == id) {
                        sessions.push((entry.step, id));
                    }
                }
                _ => {}
            }
        }
        writes.sort_unstable();
        writes.dedup();
        sessions.sort_unstable();
        Normalizer {
            is_exclusive,
            first_zxid: first.map_or(0, |(_, zxid)| zxid),
            writes,
            closes,
            sessions: sessions.into_iter().map(|(_, id)| id).collect(),
            times: BTreeMap::new(),
        }
    }

    fn zxid(&self, zxid: i64) -> String {
        if zxid <= 0 {
            format!("z={zxid}")
        } else if self.is_exclusive {
            format!("z{:+}", zxid - self.first_zxid)
        } else {
            // The number of the sequence's writes up to this zxid.
            format!("w{}", self.writes.partition_point(|write| *write <= zxid))
        }
    }

    fn session(&self, id: i64) -> String {
        match self.sessions.iter().position(|known| *known == id) {
            Some(at) => format!("s{at}"),
            None => format!("{id:#x}"),
        }
    }

    /// All nodes that a transaction changed must have the same time.
    fn time(&mut self, zxid: i64, time: i64) -> String {
        if time == 0 {
            return "t=0".to_owned();
        }
        match time - *self.times.entry(zxid).or_insert(time) {
            0 => "t".to_owned(),
            difference => format!("t{difference:+}!"),
        }
    }

    /// Normalizes a slot's log; each text has its step. The end of a session deletes its nodes in
    /// the order of a hash table, so the events of each end are sorted.
    pub(crate) fn normalize(&mut self, log: &[Entry]) -> Vec<(usize, String)> {
        let mut texts = Vec::with_capacity(log.len());
        let mut sorted_from = 0;
        let mut last_close = None;
        for entry in log {
            let close = match &entry.received {
                Received::Event(frame) => header(&mut Decoder(frame))
                    .ok()
                    .map(|header| header.zxid)
                    .filter(|zxid| self.closes.contains(zxid)),
                _ => None,
            };
            if close.is_none() || close != last_close {
                sorted_from = texts.len();
            }
            last_close = close;
            texts.push((entry.step, self.text(&entry.received)));
            texts[sorted_from..].sort_unstable();
        }
        texts
    }

    fn text(&mut self, received: &Received) -> String {
        let (kind, frame, text) = match received {
            Received::Closed => return "closed".to_owned(),
            Received::Timeout => return "timeout".to_owned(),
            Received::Connected(frame) => ("connect response", frame, self.connected(frame)),
            Received::Event(frame) => ("event", frame, self.event(frame)),
            Received::Reply { op, frame } => ("reply", frame, self.reply(*op, frame)),
        };
        text.unwrap_or_else(|_| format!("{kind} {}", quote(Some(frame))))
    }

    fn connected(&self, frame: &[u8]) -> io::Result<String> {
        let mut input = Decoder(frame);
        let (protocol, timeout, id) = (input.int()?, input.int()?, input.long()?);
        let password = match input.nullable_buffer()? {
            // Each server has its own passwords. Later steps resume the session with this one.
            Some(given) if id != 0 && given.len() == 16 => "given".to_owned(),
            given => quote(given),
        };
        Ok(format!(
            "connected protocol={protocol} timeout={timeout} session={} password={password} {}",
            self.session(id),
            quote(Some(input.0))
        ))
    }

    fn event(&self, frame: &[u8]) -> io::Result<String> {
        let mut input = Decoder(frame);
        let Header { xid, zxid, error } = header(&mut input)?;
        let (kind, state) = (input.int()?, input.int()?);
        Ok(format!(
            "event xid={xid} {} err={error} type={kind} state={state} {} {}",
            self.zxid(zxid),
            string(&mut input)?,
            quote(Some(input.0))
        ))
    }

    fn reply(&mut self, op: i32, frame: &[u8]) -> io::Result<String> {
        let mut input = Decoder(frame);
        let Header { xid, zxid, error } = header(&mut input)?;
        let mut record = input;
        let body = match self.body(op, error, &mut record) {
            Ok(body) if record.0.is_empty() => body,
            _ => quote(Some(input.0)),
        };
        Ok(format!("xid={xid} {} err={error} {body}", self.zxid(zxid)))
    }

    fn body(&mut self, op: i32, error: i32, input: &mut Decoder<'_>) -> io::Result<String> {
        if input.0.is_empty() {
            return Ok(String::new());
        }
        if error != 0 && op != op::MULTI_READ {
            return Err(ErrorKind::InvalidData.into());
        }
        Ok(match op {
            op::CREATE | op::SYNC => string(input)?,
            op::CREATE2 | op::CREATE_CONTAINER | op::CREATE_TTL | op::GET_DATA => {
                format!("{} {}", string(input)?, self.stat(input)?)
            }
            op::SET_DATA | op::EXISTS | op::SET_ACL => self.stat(input)?,
            op::GET_ACL => {
                let entries = sorted(input, |input| {
                    let permissions = input.int()?;
                    Ok(format!("{permissions}:{}:{}", string(input)?, string(input)?))
                })?;
                format!("{entries} {}", self.stat(input)?)
            }
            op::WHO_AM_I => {
                sorted(input, |input| Ok(format!("{}:{}", string(input)?, string(input)?)))?
            }
            op::GET_CHILDREN | op::GET_EPHEMERALS => sorted(input, string)?,
            op::GET_CHILDREN2 => format!("{} {}", sorted(input, string)?, self.stat(input)?),
            op::MULTI | op::MULTI_READ => self.results(input)?,
            _ => return Err(ErrorKind::Unsupported.into()),
        })
    }

    fn stat(&mut self, input: &mut Decoder<'_>) -> io::Result<String> {
        let stat = input.stat()?;
        Ok(format!(
            "{{c:{} m:{} p:{} ct:{} mt:{} v:{} cv:{} av:{} owner:{} len:{} n:{}}}",
            self.zxid(stat.czxid),
            self.zxid(stat.mzxid),
            self.zxid(stat.pzxid),
            self.time(stat.czxid, stat.ctime),
            self.time(stat.mzxid, stat.mtime),
            stat.version,
            stat.cversion,
            stat.aversion,
            self.session(stat.ephemeral_owner),
            stat.data_length,
            stat.num_children,
        ))
    }

    /// The results of a multi.
    fn results(&mut self, input: &mut Decoder<'_>) -> io::Result<String> {
        let mut results = Vec::new();
        loop {
            let (op, is_last, error) = (input.int()?, input.byte()?, input.int()?);
            let body = match op {
                _ if is_last != 0 => String::new(),
                op::ERROR => input.int()?.to_string(),
                op::DELETE | op::CHECK => String::new(),
                op => self.body(op, 0, input)?,
            };
            results.push(format!("{op}/{is_last}/{error} {body}"));
            if is_last != 0 {
                return Ok(format!("{results:?}"));
            }
        }
    }
}

/// Reads a string or a buffer.
fn string(input: &mut Decoder<'_>) -> io::Result<String> {
    let bytes = input.nullable_buffer()?;
    Ok(quote(bytes.map(join_surrogates).as_deref()))
}

/// Reads a list and sorts it.
fn sorted(
    input: &mut Decoder<'_>,
    read: impl Fn(&mut Decoder<'_>) -> io::Result<String>,
) -> io::Result<String> {
    let mut entries = Vec::new();
    for _ in 0..input.int()? {
        entries.push(read(input)?);
    }
    entries.sort_unstable();
    Ok(format!("{entries:?}"))
}

/// Java writes a character beyond U+FFFF as two surrogates of three bytes each, which no client can
/// read. Replaces them by UTF-8. Source: `BinaryOutputArchive.java` stringToByteBuffer.
fn join_surrogates(bytes: &[u8]) -> Vec<u8> {
    let mut joined = Vec::with_capacity(bytes.len());
    let mut rest = bytes;
    while let [first, after @ ..] = rest {
        if let [0xed, a @ 0xa0..=0xaf, b, 0xed, c @ 0xb0..=0xbf, d, after @ ..] = rest {
            let high = u32::from(a & 0x0f) << 6 | u32::from(b & 0x3f);
            let low = u32::from(c & 0x0f) << 6 | u32::from(d & 0x3f);
            let code = 0x1_0000 + (high << 10 | low);
            let character = char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER);
            joined.extend(character.encode_utf8(&mut [0; 4]).as_bytes());
            rest = after;
        } else {
            joined.push(*first);
            rest = after;
        }
    }
    joined
}
