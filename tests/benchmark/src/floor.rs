//! What the machine allows: a server that does nothing, and a disk that only syncs.

use crate::load::latency_figures;
use crate::results::{Figure, Figures};
use harness::wire::{Decoder, Encoder, op};
use harness::{Context, Outcome, frame};
use std::io::{BufRead, BufReader, Read, Seek, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::NamedTempFile;

/// Set in the process of a [`NullServer`].
pub(crate) const NULL_SERVER: &str = "BENCHMARK_NULL_SERVER";
/// About the length of a write in the log.
pub(crate) const RECORD_BYTES: usize = 250;
/// Bytes of a node's stat.
const STAT_BYTES: usize = 68;

/// A process that answers each request at once, with a reply of the usual length.
pub(crate) struct NullServer {
    pub(crate) process: Child,
    pub(crate) client: SocketAddr,
}

impl NullServer {
    pub(crate) fn start() -> Outcome<Self> {
        let failed = |error: std::io::Error| format!("can't start the null server: {error}");
        let program = std::env::current_exe().map_err(failed)?;
        let mut process = Command::new(program)
            .env(NULL_SERVER, "1")
            .stdout(Stdio::piped())
            .spawn()
            .map_err(failed)?;
        let mut address = String::new();
        if let Some(output) = process.stdout.take() {
            BufReader::new(output)
                .read_line(&mut address)
                .map_err(failed)?;
        }
        let client = address.trim().parse();
        let client = client.map_err(|error| format!("the null server's address: {error}"))?;
        Ok(NullServer { process, client })
    }
}

impl Drop for NullServer {
    fn drop(&mut self) {
        // It may have ended.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Runs the null server until the process is killed. Each connection has a thread.
pub(crate) fn serve() -> Outcome {
    let listener = TcpListener::bind("127.0.0.1:0").map_err(|error| error.to_string())?;
    println!(
        "{}",
        listener.local_addr().map_err(|error| error.to_string())?
    );
    for client in listener.incoming().flatten() {
        // A client that disconnects ends its thread.
        std::thread::spawn(move || answer(client));
    }
    Ok(())
}

fn answer(mut client: TcpStream) -> std::io::Result<()> {
    client.set_nodelay(true)?;
    let mut input = vec![0; 64 << 10];
    let (mut filled, mut is_connected) = (0, false);
    loop {
        filled += match client.read(&mut input[filled..])? {
            0 => return Ok(()),
            read => read,
        };
        let (mut rest, mut replies) = (&input[..filled], Vec::new());
        while let Some((length, content)) = rest.split_first_chunk::<4>() {
            let Some(request) = content.get(..u32::from_be_bytes(*length) as usize) else {
                break;
            };
            let reply = if is_connected {
                reply(request)?
            } else {
                connect_response()
            };
            replies.extend(reply);
            is_connected = true;
            rest = &content[request.len()..];
        }
        let left = rest.len();
        input.copy_within(filled - left..filled, 0);
        filled = left;
        client.write_all(&replies)?;
    }
}

fn connect_response() -> Vec<u8> {
    let mut out = Encoder::default();
    out.int(0)
        .int(40_000)
        .long(1)
        .buffer(&[0; 16])
        .boolean(false);
    frame(&out.0)
}

fn reply(request: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut input = Decoder(request);
    let mut out = Encoder::default();
    out.int(input.int()?).long(1).int(0);
    match input.int()? {
        op::CREATE => out.buffer(input.buffer()?),
        // As many children as a client of the deletes may ask for.
        op::GET_ALL_CHILDREN_NUMBER => out.int(i32::MAX),
        op::GET_DATA => out.buffer(&[0; crate::load::DATA_BYTES]),
        _ => &mut out,
    };
    let mut reply = out.0;
    reply.extend([0; STAT_BYTES]);
    Ok(frame(&reply))
}

/// A temporary file that is written like a transaction log.
pub(crate) struct BareLog(NamedTempFile);

impl BareLog {
    pub(crate) fn new() -> std::io::Result<Self> {
        let mut file = NamedTempFile::new()?;
        // Written zeros make fdatasync faster, as in the server's log.
        std::io::copy(&mut std::io::repeat(0).take(16 << 20), &mut file)?;
        file.as_file().sync_all()?;
        file.rewind()?;
        Ok(BareLog(file))
    }

    pub(crate) fn append(&mut self) -> std::io::Result<()> {
        self.0.write_all(&[1; RECORD_BYTES])?;
        self.0.as_file().sync_data()
    }
}

/// Measures writes with fdatasync, one after the other.
pub(crate) fn measure_disk(length: Duration) -> Outcome<Figures> {
    let mut log = BareLog::new().context("create a file")?;
    measure_repeated(length, || log.append()).context("write to a file")
}

/// Repeats an operation for `length`.
pub(crate) fn measure_repeated(
    length: Duration,
    mut operation: impl FnMut() -> std::io::Result<()>,
) -> std::io::Result<Figures> {
    let (mut latencies_us, begun) = (Vec::new(), Instant::now());
    while begun.elapsed() < length {
        let sent = Instant::now();
        operation()?;
        latencies_us.push(u32::try_from(sent.elapsed().as_micros()).unwrap_or(u32::MAX));
    }
    let mut figures = latency_figures(&mut latencies_us);
    let per_second = latencies_us.len() as f64 / begun.elapsed().as_secs_f64();
    figures.insert(Figure::PerSecond, per_second);
    Ok(figures)
}
