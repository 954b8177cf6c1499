//! What the machine allows: a disk that only syncs, and a server that does nothing.

use crate::figures::{Figure, Figures};
use crate::load::{DATA_BYTES, latency_figures};
use harness::wire::{Decoder, Encoder, op};
use harness::{Context, Outcome};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::mem;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::FileExt as _;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Set in the process of a [`ReferenceServer`].
pub(crate) const REFERENCE_SERVER: &str = "BENCHMARK_REFERENCE_SERVER";
/// About the length of a write in the log.
pub(crate) const RECORD_BYTES: usize = 250;
/// Bytes of a node's stat.
const STAT_BYTES: usize = 68;

/// The process of a server that does nothing.
pub(crate) struct ReferenceServer {
    pub(crate) process: Child,
    pub(crate) client: SocketAddr,
}

impl ReferenceServer {
    pub(crate) fn start() -> Outcome<Self> {
        const DOING: &str = "start a reference server";
        let mut process = Command::new(std::env::current_exe().context(DOING)?)
            .env(REFERENCE_SERVER, "1")
            .stdout(Stdio::piped())
            .spawn()
            .context(DOING)?;
        let mut address = String::new();
        if let Some(output) = process.stdout.take() {
            let read = BufReader::new(output).read_line(&mut address);
            read.context(DOING)?;
        }
        let client = address.trim().parse().context(DOING)?;
        Ok(ReferenceServer { process, client })
    }
}

impl Drop for ReferenceServer {
    fn drop(&mut self) {
        crate::kill(&mut self.process);
    }
}

/// Runs a reference server until the process is killed.
pub(crate) fn serve() -> Outcome {
    let listener = TcpListener::bind("127.0.0.1:0").context("listen")?;
    println!("{}", listener.local_addr().context("listen")?);
    for client in listener.incoming().flatten() {
        // A client that disconnects ends its thread.
        std::thread::spawn(move || answer(client));
    }
    Ok(())
}

/// Answers each request at once.
fn answer(mut client: TcpStream) -> io::Result<()> {
    client.set_nodelay(true)?;
    let (mut input, mut filled) = (vec![0; 64 << 10], 0);
    let (mut replies, mut output) = (Replies::default(), Vec::new());
    loop {
        filled += match client.read(&mut input[filled..])? {
            0 => return Ok(()),
            read => read,
        };
        output.clear();
        let consumed = replies.write(&input[..filled], &mut output)?;
        input.copy_within(consumed..filled, 0);
        filled -= consumed;
        client.write_all(&output)?;
    }
}

/// Writes a connection's replies, which have the usual lengths.
#[derive(Default)]
struct Replies {
    has_session: bool,
    reply: Encoder,
}

impl Replies {
    /// Appends the replies to the complete requests in `input`. Returns their length.
    fn write(&mut self, input: &[u8], output: &mut Vec<u8>) -> io::Result<usize> {
        let mut rest = input;
        while let Some((length, content)) = rest.split_first_chunk()
            && let Some((request, after)) =
                content.split_at_checked(u32::from_be_bytes(*length) as usize)
        {
            self.encode_reply(Decoder(request))?;
            output.extend_from_slice(&(self.reply.0.len() as u32).to_be_bytes());
            output.extend_from_slice(&self.reply.0);
            rest = after;
        }
        Ok(input.len() - rest.len())
    }

    fn encode_reply(&mut self, mut request: Decoder<'_>) -> io::Result<()> {
        let out = &mut self.reply;
        out.0.clear();
        if !mem::replace(&mut self.has_session, true) {
            out.int(0).int(40_000).long(1);
            out.buffer(&[0; 16]).boolean(false);
            return Ok(());
        }
        out.int(request.int()?).long(1).int(0);
        match request.int()? {
            op::CREATE => out.buffer(request.buffer()?),
            op::GET_DATA => out.buffer(&[0; DATA_BYTES]),
            _ => out,
        };
        self.reply.0.extend([0; STAT_BYTES]);
        Ok(())
    }
}

/// Measures writes with fdatasync, one after the other. They overwrite the same blocks again and
/// again, which is the fastest way: a real log also has to allocate them, or to fill them with zeros.
pub(crate) fn measure_disk(length: Duration) -> io::Result<Figures> {
    const FILE_BYTES: u64 = 16 << 20;
    let mut file = tempfile::tempfile()?;
    io::copy(&mut io::repeat(0).take(FILE_BYTES), &mut file)?;
    file.sync_all()?;
    let (mut latencies_us, begun) = (Vec::new(), Instant::now());
    while begun.elapsed() < length {
        let sent = Instant::now();
        let position = (latencies_us.len() * RECORD_BYTES) as u64 % FILE_BYTES;
        file.write_all_at(&[1; RECORD_BYTES], position)?;
        file.sync_data()?;
        latencies_us.push(u32::try_from(sent.elapsed().as_micros()).unwrap_or(u32::MAX));
    }
    let mut figures = latency_figures(&mut latencies_us);
    let per_second = latencies_us.len() as f64 / begun.elapsed().as_secs_f64();
    figures.insert(Figure::PerSecond, per_second);
    Ok(figures)
}
