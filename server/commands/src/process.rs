//! How a command runs and ends.

use crate::arguments::Output;
use crate::text::json_line;
use serde::Serialize;
use serde_json::{Value, json};
use std::fmt::Display;
use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use zk_protocol::client::ErrorCode;

/// Whether the command line has `--output json`.
static HAS_JSON_ERRORS: AtomicBool = AtomicBool::new(false);

pub(crate) fn set_json_errors(is_json: bool) {
    HAS_JSON_ERRORS.store(is_json, Ordering::Relaxed);
}

/// The exit codes of all commands. 0 means that all is well.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Exit {
    /// The command failed, or a check found an error.
    Failed = 1,
    /// The command line or the configuration is invalid.
    Usage = 2,
    /// The result is incomplete, or a check has only warnings.
    Partial = 3,
    /// The cluster, node, moment or archive does not exist.
    NotFound = 4,
    /// A key or a password is wrong, or a permission is missing.
    Denied = 5,
    /// Kubernetes, the members or the storage can't be reached.
    Unavailable = 6,
    /// A restore has written all nodes, but Apache's leader has not raised their versions or counters.
    LowVersions = 7,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        ExitCode::from(exit as u8)
    }
}

/// For a file that can't be used.
impl From<&io::Error> for Exit {
    fn from(error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::NotFound => Exit::NotFound,
            io::ErrorKind::PermissionDenied => Exit::Denied,
            _ => Exit::Failed,
        }
    }
}

impl From<ErrorCode> for Exit {
    fn from(code: ErrorCode) -> Self {
        match code {
            ErrorCode::NO_NODE => Exit::NotFound,
            ErrorCode::NO_AUTH
            | ErrorCode::AUTH_FAILED
            | ErrorCode::SESSION_CLOSED_REQUIRE_SASL_AUTH => Exit::Denied,
            ErrorCode::CONNECTION_LOSS
            | ErrorCode::OPERATION_TIMEOUT
            | ErrorCode::SESSION_EXPIRED
            | ErrorCode::NOT_READ_ONLY => Exit::Unavailable,
            _ => Exit::Failed,
        }
    }
}

/// Why a tool failed. The program prints it on standard error.
#[derive(Debug)]
pub struct Failure {
    /// The kind of the error.
    pub exit: Exit,
    /// The error.
    pub message: String,
}

impl Failure {
    /// A failure with the text of `error`.
    pub fn new(exit: Exit, error: impl Display) -> Self {
        Failure { exit, message: error.to_string() }
    }

    /// The text for standard error, in the format that the command line selects.
    pub fn line(&self, program: &str) -> String {
        let Failure { exit, message } = self;
        if !HAS_JSON_ERRORS.load(Ordering::Relaxed) {
            return format!("{program}: {message}\n");
        }
        let json = json!({"error": {"reason": exit, "message": message, "exitCode": *exit as u8}});
        json_line(&json)
    }
}

/// Runs a future on the current thread.
///
/// # Errors
/// The runtime can't start.
pub fn block_on<T>(future: impl Future<Output = T>) -> io::Result<T> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(future))
}

/// Runs a tool. A worker reads kubectl's output while the tool waits for a person or a full pipe.
pub fn run<T, E: Into<Failure>>(tool: impl Future<Output = Result<T, E>>) -> Result<T, Failure> {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let failed = |error| Failure::new(Exit::Failed, format!("can't start threads: {error}"));
    runtime.map_err(failed)?.block_on(tool).map_err(Into::into)
}

/// Writes to standard output. A closed pipe (`| head`) is no failure.
pub fn print(text: &(impl AsRef<[u8]> + ?Sized)) -> Result<(), Failure> {
    print_part(text.as_ref()).map(drop)
}

/// Prints a part of an endless output. Returns whether the pipe is still open.
pub(crate) fn print_part(text: impl AsRef<[u8]>) -> Result<bool, Failure> {
    match io::stdout().write_all(text.as_ref()).and_then(|()| io::stdout().flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(Failure::new(Exit::Failed, format!("can't write to standard output: {error}")))
        }
        written => Ok(written.is_ok()),
    }
}

/// Prints a line of the result. The caller escapes `text`.
pub(crate) fn print_line(output: Output, json: &Value, text: &str) -> Result<(), Failure> {
    match output {
        Output::Json => print_json(json),
        Output::Text => print(&format!("{}\n", text.trim_end())),
    }
}

pub(crate) fn print_json(json: &Value) -> Result<(), Failure> {
    print(&json_line(json))
}
