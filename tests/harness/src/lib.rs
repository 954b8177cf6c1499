//! Starts servers and ensembles for tests and benchmarks, this project's and Apache's, and speaks
//! the client protocol with a codec of its own.
//!
//! Reading order: [`Ensemble`] and [`Server`] run processes; [`Client`] sends requests that
//! [`Encoder`] writes; [`Writers`] keep writing during faults; [`http`] reads pages; [`free_ports`], [`scratch`] and [`wait_for`] serve
//! everything else.

mod browser;
pub mod cgroup;
mod client;
mod console;
pub mod digest_md5;
mod ensemble;
mod four_letter_words;
pub mod http;
mod kdc;
pub mod keeper;
mod metrics;
mod minio;
mod observer;
pub mod overload;
pub mod pki;
mod ports;
pub mod random;
mod relay;
mod s3;
mod server;
pub mod sources;
pub mod suite;
pub mod wire;
mod writers;

pub use browser::Browser;
pub use client::{
    Client, Connect, REQUEST_HEADER_BYTES, Reply, Session, connect_tcp, disconnect, frame,
    is_closed, read_frame, request,
};
pub use console::Console;
pub use ensemble::Ensemble;
pub use four_letter_words::{four_letter_word, mode};
pub use kdc::Kdc;
pub use metrics::{MetricsPort, Scrape};
pub use minio::{LockedBucket, Versions};
pub use observer::{ADMITS_OBSERVER, Observer, ToolOutput};
pub use ports::free_ports;
pub use relay::Delay;
pub use s3::S3;
pub use server::{Memory, Program, Programs, Server, terminate};
pub use wire::{Decoder, Encoder, Stat};
pub use writers::{WriteKind, WriteRecord, Writers};

use std::fmt::Display;
use std::path::Path;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// A result whose error is a sentence for the person who reads the test's output.
pub type Outcome<T = ()> = Result<T, String>;

/// How long a test waits for a server. Machines that run tests stall.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// A new directory in `TMPDIR`. Without that variable, it is in memory where the machine has
/// `/dev/shm`: the disks of small machines stall.
///
/// # Errors
/// The system can't create one.
pub fn scratch() -> std::io::Result<TempDir> {
    let memory = Path::new("/dev/shm");
    if memory.is_dir() && std::env::var_os("TMPDIR").is_none() {
        TempDir::new_in(memory)
    } else {
        TempDir::new()
    }
}

/// Creates a named pipe.
///
/// # Errors
/// The system can't create it.
pub fn create_fifo(path: &Path) -> std::io::Result<()> {
    Ok(nix::unistd::mkfifo(path, nix::sys::stat::Mode::S_IRWXU)?)
}

/// The last `lines` of a log file, for an error message. If the file can't be read, the reason.
#[must_use]
pub fn log_tail(path: &Path, lines: usize) -> String {
    let bytes = match std::fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) => return format!("read {}: {error}", path.display()),
    };

    let text = String::from_utf8_lossy(&bytes);
    let all = Vec::from_iter(text.lines());
    all[all.len().saturating_sub(lines)..].join("\n")
}

/// Puts a description in front of an error.
pub trait Context<T> {
    /// Turns an error into the text `what: error`.
    ///
    /// # Errors
    /// The result was an error.
    fn context(self, what: impl Display) -> Outcome<T>;
}

impl<T, E: Display> Context<T> for Result<T, E> {
    fn context(self, what: impl Display) -> Outcome<T> {
        self.map_err(|error| format!("{what}: {error}"))
    }
}

/// Calls `ask` every 20 ms until it returns a value.
///
/// # Errors
/// It returned none for `limit`; the error names `what`.
pub fn wait_for<T>(what: &str, limit: Duration, mut ask: impl FnMut() -> Option<T>) -> Outcome<T> {
    let deadline = Instant::now() + limit;
    loop {
        if let Some(answer) = ask() {
            return Ok(answer);
        }
        if Instant::now() >= deadline {
            return Err(format!("waited {limit:?} in vain for {what}"));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Calls `holds` every 20 ms until it returns true.
///
/// # Errors
/// It returned false for `limit`; the error names `what`.
pub fn wait_until(what: &str, limit: Duration, mut holds: impl FnMut() -> bool) -> Outcome {
    wait_for(what, limit, || holds().then_some(()))
}
