//! The process of `zabra observe`, and the tools that use it.

use crate::http::Request;
use crate::{Context as _, Ensemble, Outcome, PATIENCE, free_ports, wait_for};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use std::ffi::OsString;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// The line of zoo.cfg with which Zabra's members admit an observer on this machine.
pub const ADMITS_OBSERVER: &str = "quorum.allowedAddresses=127.0.0.1\n";

/// An unlisted observer, whether it runs or not. It is killed when it is dropped.
#[derive(Debug)]
pub struct Observer {
    /// The value of `--data-dir`.
    pub dir: PathBuf,
    /// The connect string that it is given.
    pub servers: String,
    /// Further options.
    pub options: Vec<String>,
    /// A command that starts the program and the tools, such as `nsenter …`.
    pub wrapper: Vec<OsString>,
    program: PathBuf,
    log: PathBuf,
    admin_port: u16,
    child: Option<Child>,
}

/// How a tool has ended.
#[derive(Debug)]
pub struct ToolOutput {
    /// Its exit code.
    pub code: i32,
    /// Its standard output, and then its standard error.
    pub text: String,
}

impl ToolOutput {
    /// Returns the text.
    ///
    /// # Errors
    /// The exit code is another one, or the text lacks `part`.
    pub fn expect(self, code: i32, part: &str) -> Outcome<String> {
        if self.code == code && self.text.contains(part) {
            return Ok(self.text);
        }
        Err(format!(
            "expected the exit code {code} and {part:?}, but got {}:\n{}",
            self.code, self.text
        ))
    }
}

#[allow(clippy::missing_errors_doc)]
impl Observer {
    /// An observer that does not run yet, and knows only the first member.
    #[must_use]
    pub fn new(program: &Path, ensemble: &Ensemble) -> Self {
        Observer {
            dir: ensemble.dir().join("observer"),
            servers: ensemble.members[0].client.to_string(),
            options: Vec::new(),
            wrapper: Vec::new(),
            program: program.to_owned(),
            log: ensemble.dir().join("observer.txt"),
            admin_port: free_ports(1)[0],
            child: None,
        }
    }

    fn program(&self) -> Command {
        let mut words =
            self.wrapper.iter().map(OsString::as_os_str).chain([self.program.as_os_str()]);
        let mut command = Command::new(words.next().unwrap_or_default());
        command.args(words).stdin(Stdio::null());
        command
    }

    fn command(&self) -> Command {
        let mut command = self.program();
        command.args(["observe", &self.servers, "--data-dir"]).arg(&self.dir);
        command.arg(format!("--admin-port={}", self.admin_port));
        command.args(["-DpreAllocSize=1024", "-Darchive.intervalMs=200"]).args(&self.options);
        command
    }

    /// Starts the process.
    pub fn start(&mut self) -> Outcome {
        let log =
            fs::OpenOptions::new().create(true).append(true).open(&self.log).context("the log")?;
        let output = log.try_clone().context("the log")?;
        self.child =
            Some(self.command().stdout(output).stderr(log).spawn().context("the observer")?);
        Ok(())
    }

    /// Runs the command to its end, for a start that fails or for `--dry-run`.
    pub fn run_once(&self, options: &[&str]) -> Outcome<ToolOutput> {
        output_of(self.command().args(options))
    }

    /// Sends SIGKILL and waits for the end.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ended = child.kill();
            let _status = child.wait();
        }
    }

    /// Sends SIGTERM, and fails unless the process ends without an error.
    pub fn stop(&mut self) -> Outcome {
        let child = self.child.take().ok_or("the observer does not run")?;
        let status = crate::terminate(child, PATIENCE).context("the observer")?;
        status.success().then_some(()).ok_or_else(|| format!("the observer ended with {status}"))
    }

    /// Sends SIGSTOP, or SIGCONT.
    pub fn set_paused(&self, is_paused: bool) -> Outcome {
        let pid = self.child.as_ref().ok_or("the observer does not run")?.id().cast_signed();
        let signal = if is_paused { Signal::SIGSTOP } else { Signal::SIGCONT };
        kill(Pid::from_raw(pid), signal).context("the observer")
    }

    /// Its page `/member`, if it answers.
    #[must_use]
    pub fn report(&self) -> Option<Value> {
        let admin = SocketAddr::from((Ipv4Addr::LOCALHOST, self.admin_port));
        Some(Request::new(admin, "GET", "/member").send().ok()?.json())
    }

    /// Waits until its page `/member` has a property, and returns the page.
    pub fn wait_until(&self, what: &str, holds: impl Fn(&Value) -> bool) -> Outcome<Value> {
        let found =
            wait_for(&format!("the observer {what}"), PATIENCE, || self.report().filter(&holds));
        found.map_err(|error| {
            format!("{error}: {:?}\n{}", self.report(), crate::log_tail(&self.log, 40))
        })
    }

    /// Waits until it is in sync with a leader.
    pub fn wait_until_it_follows(&self) -> Outcome<Value> {
        self.wait_until("to follow", |report| report["serving"] == true)
    }

    /// Runs a tool, such as `doctor`, with `--observer`.
    pub fn tool(&self, name: &str, arguments: &[&str]) -> Outcome<ToolOutput> {
        let mut command = self.program();
        output_of(command.args([name, "--timeout=60", "--observer"]).arg(&self.dir).args(arguments))
    }

    /// All output of its processes.
    #[must_use]
    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for Observer {
    fn drop(&mut self) {
        self.kill();
    }
}

fn output_of(command: &mut Command) -> Outcome<ToolOutput> {
    let output = command.output().context("the program")?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    Ok(ToolOutput { code: output.status.code().unwrap_or(-1), text })
}
