//! How a command runs and ends.

use std::fmt::Display;
use std::io::{self, Write};

/// The exit code of a command that failed.
pub const FAILED: u8 = 1;
/// The exit code for an invalid configuration or command line.
pub const USAGE: u8 = 2;

/// Why a tool failed. The program prints the message after its own name.
#[derive(Debug)]
pub struct Failure {
    /// [`FAILED`] or [`USAGE`].
    pub exit_code: u8,
    /// The error.
    pub message: String,
}

impl Failure {
    pub(crate) fn new(exit_code: u8, error: impl Display) -> Self {
        Failure { exit_code, message: error.to_string() }
    }
}

/// Runs a future on the current thread.
///
/// # Errors
/// The runtime can't start.
pub fn block_on<T>(future: impl Future<Output = T>) -> io::Result<T> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(future))
}

/// Writes to standard output, or fails with `exit_code`. A closed pipe (`| head`) is no failure.
pub(crate) fn print(text: &str, exit_code: u8) -> Result<(), Failure> {
    match io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(Failure::new(exit_code, format!("can't write to standard output: {error}")))
        }
        _ => Ok(()),
    }
}
