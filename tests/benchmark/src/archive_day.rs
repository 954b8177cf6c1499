//! What a day of archiving costs at a steady rate of writes: requests, stored bytes and memory.
//! Two minutes are measured and scaled up, so the daily snapshot and the drill are not included.

use crate::client::ReconnectingClient;
use crate::figures::{Figure, Figures, count};
use crate::{backup, ensemble};
use harness::wire::{Encoder, op};
use harness::{Context, Memory, Outcome, Programs, S3, random};
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use std::{fmt, fs, thread};

const LENGTH: Duration = Duration::from_secs(120);
const DAY: Duration = Duration::from_hours(24);
/// Until the first snapshot is verified, and the first segment uploaded.
const SETTLING: Duration = Duration::from_secs(15);

/// A tree, and how often its nodes are rewritten.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Day {
    nodes: usize,
    writes_per_second: u64,
}

pub(crate) const DAYS: [Day; 3] = [
    Day { nodes: 10_000, writes_per_second: 0 },
    Day { nodes: 10_000, writes_per_second: 10 },
    Day { nodes: 100_000, writes_per_second: 100 },
];

impl fmt::Display for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = count(self.nodes as u64);
        write!(f, "a day with {nodes} znodes and {} writes/s", self.writes_per_second)
    }
}

impl Day {
    pub(crate) fn measure(self, programs: &Programs) -> Outcome<Figures> {
        let s3 = S3::start()?;
        let (relay, requests) = count_requests(s3.address()).context("start a relay")?;
        let config = backup::config(&s3).replace(&s3.address().to_string(), &relay.to_string());
        let ensemble = ensemble::start(programs, "S", &config)?;
        let member = &ensemble.members[0];
        let mut rng = random::for_part(0, 0);
        let mut client = ReconnectingClient::new(member.client);
        for node in 0..self.nodes {
            client.create(&format!("/{node}"), &metadata(&mut rng))?;
        }
        // Its session would expire during an idle day, which is a transaction.
        client.connection.take().map(|mut client| client.close()).transpose().context("close")?;
        backup::start_archiving(member)?;
        thread::sleep(SETTLING);

        let before = (requests.load(Ordering::Relaxed), stored_bytes(&s3)?);
        let (begun, mut memory) = (Instant::now(), 0);
        for second in 1..=LENGTH.as_secs() {
            for _ in 0..self.writes_per_second {
                let mut write = Encoder::default();
                write.string(&format!("/{}", rng.usize(..self.nodes)));
                client.ask_ok(op::SET_DATA, write.buffer(&metadata(&mut rng)).int(-1))?;
            }
            memory = memory.max(member.memory_bytes(Memory::Anonymous)?);
            thread::sleep(Duration::from_secs(second).saturating_sub(begun.elapsed()));
        }
        let a_day = |amount: u64| amount as f64 * DAY.div_duration_f64(begun.elapsed());
        Ok(Figures::from([
            (Figure::MemoryMib, (memory >> 20) as f64),
            (Figure::ArchiveMb, before.1 as f64 / 1e6),
            (Figure::DailyMb, a_day(stored_bytes(&s3)?.saturating_sub(before.1)) / 1e6),
            (Figure::DailyRequests, a_day(requests.load(Ordering::Relaxed) - before.0)),
        ]))
    }
}

/// About 1 kB of JSON, with random numbers and checksums.
fn metadata(rng: &mut fastrand::Rng) -> Vec<u8> {
    let segment = |_| {
        let (crc, rows, time) = (rng.u64(..), rng.u32(..), rng.u32(..));
        format!(r#"{{"state":"ONLINE","crc":"{crc:016x}","rows":{rows},"updated":{time}}}"#)
    };
    format!("[{}]", Vec::from_iter((0..12).map(segment)).join(",")).into_bytes()
}

/// The size of the snapshots and the logs.
fn stored_bytes(s3: &S3) -> Outcome<u64> {
    bytes_under(&s3.objects(backup::PREFIX)).context("list the archive")
}

fn bytes_under(dir: &Path) -> io::Result<u64> {
    // An upload's temporary file may vanish meanwhile.
    let entries = fs::read_dir(dir)?
        .flatten()
        .filter_map(|entry| Some((entry.path(), entry.metadata().ok()?)));
    entries
        .map(|(path, file)| if file.is_dir() { bytes_under(&path) } else { Ok(file.len()) })
        .sum()
}

/// Relays connections to `server` until the program ends, and counts their HTTP requests.
fn count_requests(server: SocketAddr) -> io::Result<(SocketAddr, Arc<AtomicU64>)> {
    let listener = TcpListener::bind((server.ip(), 0))?;
    let (address, requests) = (listener.local_addr()?, Arc::new(AtomicU64::new(0)));
    let counter = requests.clone();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let counter = counter.clone();
            thread::spawn(move || relay(client, server, &counter));
        }
    });
    Ok((address, requests))
}

fn relay(mut client: TcpStream, server: SocketAddr, requests: &AtomicU64) -> io::Result<()> {
    const END_OF_LINE: &[u8] = b" HTTP/1.1\r\n";
    let mut server = TcpStream::connect(server)?;
    let (mut responses, mut back) = (server.try_clone()?, client.try_clone()?);
    thread::spawn(move || io::copy(&mut responses, &mut back));
    let mut buffer = vec![0; 1 << 16];
    // A client waits for each response, so a request's first line begins a read.
    while let length @ 1.. = client.read(&mut buffer)? {
        let first_line = buffer[..length].split_inclusive(|byte| *byte == b'\n').next();
        if first_line.is_some_and(|line| line.ends_with(END_OF_LINE)) {
            requests.fetch_add(1, Ordering::Relaxed);
        }
        server.write_all(&buffer[..length])?;
    }
    server.shutdown(Shutdown::Both)
}
