//! Server processes.

use crate::http::{Request, Response};
use crate::{Outcome, PATIENCE, four_letter_word, mode, wait_for, wait_until};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use std::ffi::OsString;
use std::fs;
use std::io::{self, Error, ErrorKind};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// How long a four-letter word may take.
const RESPONSE_LIMIT: Duration = Duration::from_secs(5);

/// The program that a server runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Program {
    /// This project's, by its binary.
    Ours(PathBuf),
    /// Apache ZooKeeper's, by its class path.
    Java(String),
}

impl std::fmt::Display for Program {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Program::Ours(_) => "ours",
            Program::Java(_) => "Java",
        })
    }
}

/// Where the programs are.
#[derive(Clone, Debug)]
pub struct Programs {
    /// This project's server.
    pub server: PathBuf,
    /// The class path with Apache ZooKeeper; `None` if the test needs none.
    pub classpath: Option<String>,
}

impl Programs {
    /// This project's server alone.
    #[must_use]
    pub fn ours(server: impl Into<PathBuf>) -> Self {
        Programs { server: server.into(), classpath: None }
    }

    /// Both programs, from the environment variables `ZABRA_SERVER` and `ZOOKEEPER_CLASSPATH`.
    ///
    /// # Errors
    /// A variable is not set, or names a file that does not exist.
    pub fn from_env() -> Outcome<Self> {
        let read = |name: &str| {
            let value = std::env::var(name).unwrap_or_default();
            let exists = |path: &&str| Path::new(path.trim_end_matches('*')).exists();
            match value.split(':').find(|path| !exists(path)) {
                None => Ok(value),
                Some("") => Err(format!("{name} is not set; `cargo xtask test` sets it")),
                Some(path) => Err(format!("{name} names {path}, which does not exist")),
            }
        };
        Ok(Programs {
            server: read("ZABRA_SERVER")?.into(),
            classpath: Some(read("ZOOKEEPER_CLASSPATH")?),
        })
    }

    /// The program that a letter of a layout names: `S` is this project's server, `J` is Java's.
    ///
    /// # Errors
    /// The letter is another one, or there is no class path for Java.
    pub fn by_letter(&self, letter: char) -> Outcome<Program> {
        match (letter.to_ascii_uppercase(), &self.classpath) {
            ('S', _) => Ok(Program::Ours(self.server.clone())),
            ('J', Some(classpath)) => Ok(Program::Java(classpath.clone())),
            ('J', None) => Err("a class path with Apache ZooKeeper's jars is needed".into()),
            _ => Err(format!("`{letter}` names no server: use S or J")),
        }
    }
}

/// A server with its directory, whether it runs or not. It is killed when it is dropped.
#[derive(Debug)]
pub struct Server {
    /// Its number in the ensemble, from 1.
    pub id: usize,
    /// What it runs. A test may change it while the server is stopped.
    pub program: Program,
    /// The directory with `zoo.cfg`, `data` and `log.txt`.
    pub dir: PathBuf,
    /// Where clients connect.
    pub client: SocketAddr,
    /// The AdminServer's port.
    pub admin_port: u16,
    /// The port for learners.
    pub quorum_port: u16,
    /// The port for elections.
    pub election_port: u16,
    /// Whether it has no vote.
    pub is_observer: bool,
    /// Options of the program in front of `zoo.cfg`: of the JVM, or `--log-level`.
    pub options: Vec<String>,
    /// A command that starts the program, such as `setpriv …`.
    pub wrapper: Vec<OsString>,
    /// Environment variables.
    pub variables: Vec<(OsString, OsString)>,
    child: Option<Child>,
}

/// A figure of `/proc/PID/status`. Source: proc_pid_status(5).
#[derive(Clone, Copy, Debug)]
pub enum Memory {
    /// Resident pages.
    Resident,
    /// Resident pages without those of files, such as the program.
    Anonymous,
    /// The most resident pages so far.
    Peak,
}

impl Memory {
    /// This figure of a process.
    ///
    /// # Errors
    /// The process has ended.
    pub fn bytes_of(self, pid: u32) -> Outcome<u64> {
        let path = format!("/proc/{pid}/status");
        let status = fs::read_to_string(&path).map_err(|error| format!("{path}: {error}"))?;
        let field = match self {
            Memory::Resident => "VmRSS:",
            Memory::Anonymous => "RssAnon:",
            Memory::Peak => "VmHWM:",
        };
        let kib = status
            .lines()
            .find_map(|line| line.strip_prefix(field)?.trim().strip_suffix(" kB"))
            .and_then(|number| number.parse::<u64>().ok());
        kib.map(|kib| kib << 10).ok_or_else(|| format!("process {pid} has ended"))
    }
}

#[allow(clippy::missing_errors_doc)]
impl Server {
    /// A server that does not run. Its files are the caller's.
    #[must_use]
    pub fn new(id: usize, program: Program, dir: PathBuf, client: SocketAddr) -> Self {
        Server {
            id,
            program,
            dir,
            client,
            admin_port: 0,
            quorum_port: 0,
            election_port: 0,
            is_observer: false,
            options: Vec::new(),
            wrapper: Vec::new(),
            variables: Vec::new(),
            child: None,
        }
    }

    /// Whether it runs Apache's server.
    #[must_use]
    pub fn is_java(&self) -> bool {
        matches!(self.program, Program::Java(_))
    }

    fn command_line(&self) -> Vec<OsString> {
        let mut line = self.wrapper.clone();
        match &self.program {
            Program::Ours(binary) => {
                line.extend([binary.into(), "run".into()]);
                line.extend(self.options.iter().map(OsString::from));
            }
            Program::Java(classpath) => {
                // A small heap and a quick start: several of them share a small machine.
                line.extend(
                    [
                        "java",
                        "-Xmx256m",
                        "-XX:+UseSerialGC",
                        "-XX:TieredStopAtLevel=1",
                        "-Dorg.slf4j.simpleLogger.showDateTime=true",
                        "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS",
                    ]
                    .map(OsString::from),
                );
                line.extend(self.options.iter().map(OsString::from));
                line.extend(["-cp".into(), classpath.into()]);
                line.push("org.apache.zookeeper.server.quorum.QuorumPeerMain".into());
            }
        }
        line.push(self.dir.join("zoo.cfg").into());
        line
    }

    /// Starts the process. Its output is appended to `log.txt`.
    pub fn start(&mut self) -> Outcome {
        if self.child.is_some() {
            return Err(format!("{self} runs already"));
        }
        let failed = |error: io::Error| format!("can't start {self}: {error}");
        let log = fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.log_path())
            .map_err(failed)?;
        let line = self.command_line();
        let child = Command::new(&line[0])
            .args(&line[1..])
            .envs(self.variables.iter().cloned())
            .current_dir(&self.dir)
            .stdin(Stdio::null())
            .stdout(log.try_clone().map_err(failed)?)
            .stderr(log)
            .spawn()
            .map_err(failed)?;
        self.child = Some(child);
        Ok(())
    }

    /// Whether the process was started, and not ended by the test.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// Fails if the process has ended by itself.
    pub fn check(&mut self) -> Outcome {
        let Some(child) = &mut self.child else {
            return Ok(());
        };
        match child.try_wait() {
            Ok(None) => Ok(()),
            ended => Err(format!("{self} ended by itself: {ended:?}\n{}", self.log_tail(20))),
        }
    }

    /// Sends SIGKILL and waits for the end.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // A process that has ended by itself can't be killed, and must be waited for.
            let _ended = child.kill();
            let _status = child.wait();
        }
    }

    /// Sends SIGTERM and waits for the end.
    pub fn terminate(&mut self) -> Outcome<ExitStatus> {
        let child = self.child.take();
        let child = child.ok_or_else(|| format!("{self} does not run"))?;
        terminate(child, PATIENCE).map_err(|error| format!("SIGTERM did not end {self}: {error}"))
    }

    /// Sends SIGTERM, waits for the end, and fails if the exit status reports an error.
    pub fn stop(&mut self) -> Outcome {
        let status = self.terminate()?;
        // A Java virtual machine exits with 128 and the signal's number.
        let is_expected = status.success() || self.is_java() && status.code() == Some(128 + 15);
        is_expected.then_some(()).ok_or_else(|| format!("{self} ended with {status}"))
    }

    /// Sends SIGSTOP and waits until the process has stopped. Its connections stay open.
    pub fn pause(&self) -> Outcome {
        let pid = self.signal(Signal::SIGSTOP)?;
        // The signal takes effect later on a busy machine.
        match waitpid(pid, Some(WaitPidFlag::WUNTRACED)) {
            Ok(WaitStatus::Stopped(..)) => Ok(()),
            other => Err(format!("{self} did not stop: {other:?}")),
        }
    }

    /// Sends SIGCONT.
    pub fn resume(&self) -> Outcome {
        self.signal(Signal::SIGCONT).map(drop)
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) -> Outcome<Pid> {
        let pid = i32::try_from(self.pid()?).map_err(|error| error.to_string())?;
        let pid = Pid::from_raw(pid);
        kill(pid, signal).map_err(|error| format!("can't send {signal} to {self}: {error}"))?;
        Ok(pid)
    }

    /// The number of its process.
    pub fn pid(&self) -> Outcome<u32> {
        let child = self.child.as_ref();
        let child = child.ok_or_else(|| format!("{self} does not run"))?;
        Ok(child.id())
    }

    /// The memory that its process uses, in bytes.
    pub fn memory_bytes(&self, which: Memory) -> Outcome<u64> {
        which.bytes_of(self.pid()?).map_err(|error| format!("{self}: {error}"))
    }

    /// The response to a four-letter word, if there is one.
    #[must_use]
    pub fn ask(&self, word: &str) -> Option<String> {
        four_letter_word(self.client, word, RESPONSE_LIMIT)
    }

    /// `leader`, `follower`, `observer` or `standalone`; `None` if it does not serve.
    #[must_use]
    pub fn mode(&self) -> Option<String> {
        self.child.as_ref()?;
        mode(self.client, RESPONSE_LIMIT)
    }

    /// A request to its AdminServer.
    pub fn admin_request(&self, method: &str, path: &str) -> Request {
        Request::new(SocketAddr::new(self.client.ip(), self.admin_port), method, path)
    }

    /// A page of its AdminServer, if it answers.
    #[must_use]
    pub fn admin_page(&self, path: &str) -> Option<Response> {
        self.admin_request("GET", path).send().ok()
    }

    /// A value of `mntr`, without its fraction. `name` begins with `zk_`.
    pub fn metric(&self, name: &str) -> Outcome<i64> {
        let response = self.ask("mntr").ok_or_else(|| format!("{self} does not answer mntr"))?;
        let value = response
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix('\t')?.parse().ok());
        value
            .map(|value: f64| value as i64)
            .ok_or_else(|| format!("{self} has no metric {name}: {response}"))
    }

    /// Waits until a line of its log contains all `parts`.
    pub fn wait_for_line(&self, parts: &[&str]) -> Outcome {
        let has_all = |line: &str| parts.iter().all(|part| line.contains(part));
        let what = format!("a line with {parts:?} in the log of {self}");
        wait_until(&what, PATIENCE, || self.log().lines().any(has_all))
    }

    /// Waits until it serves.
    pub fn wait_until_it_serves(&mut self) -> Outcome {
        let what = format!("{self} to serve");
        wait_for(&what, PATIENCE, || match self.check() {
            Ok(()) => self.mode().map(|_| Ok(())),
            Err(error) => Some(Err(error)),
        })?
    }

    /// Waits until it serves in a mode, such as `observer`.
    pub fn wait_for_mode(&self, mode: &str) -> Outcome {
        let what = format!("{self} to be in the mode {mode}");
        wait_until(&what, PATIENCE, || self.mode().as_deref() == Some(mode))
    }

    /// Finds its newest transaction log that contains these bytes.
    #[must_use]
    pub fn find_log_with(&self, bytes: &[u8]) -> Option<PathBuf> {
        let entries = fs::read_dir(self.dir.join("data/version-2")).ok()?;
        let files = entries.filter_map(|entry| Some(entry.ok()?.path()));
        let is_log = |path: &PathBuf| path.file_stem().is_some_and(|stem| stem == "log");
        let mut logs = files.filter(is_log).collect::<Vec<_>>();
        logs.sort();
        let contains = |path: &PathBuf| {
            let content = fs::read(path).unwrap_or_default();
            content.windows(bytes.len()).any(|window| window == bytes)
        };
        logs.into_iter().rev().find(contains)
    }

    fn log_path(&self) -> PathBuf {
        self.dir.join("log.txt")
    }

    /// All output of its processes.
    #[must_use]
    pub fn log(&self) -> String {
        let bytes = fs::read(self.log_path()).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// The last lines of its log, with a heading.
    #[must_use]
    pub fn log_tail(&self, lines: usize) -> String {
        let tail = crate::log_tail(&self.log_path(), lines);
        format!("--- the end of the log of {self}\n{tail}")
    }
}

impl std::fmt::Display for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "server {} ({})", self.id, self.program)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Sends SIGTERM and waits for the end. A process that takes longer than `limit` is killed.
///
/// # Errors
/// [`ErrorKind::TimedOut`] if the process was killed, or the error of a system call.
pub fn terminate(mut child: Child, limit: Duration) -> io::Result<ExitStatus> {
    let id = i32::try_from(child.id()).map_err(Error::other)?;
    kill(Pid::from_raw(id), Signal::SIGTERM)?;
    let deadline = Instant::now() + limit;
    while Instant::now() < deadline {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    child.kill()?;
    child.wait()?;
    Err(ErrorKind::TimedOut.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;

    #[test]
    fn terminate_kills_a_process_that_ignores_sigterm() {
        let sleeper = Command::new("sleep").arg("60").spawn().expect("sleep");
        let status = terminate(sleeper, Duration::from_secs(60)).expect("it ends");
        assert!(!status.success());
        let mut stubborn = Command::new("sh")
            .args(["-c", "trap '' TERM; echo; exec sleep 60"])
            .stdout(Stdio::piped())
            .spawn()
            .expect("sh");
        let mut line = [0];
        let mut output = stubborn.stdout.take().expect("a pipe");
        output.read_exact(&mut line).expect("the trap is set");
        let ended = terminate(stubborn, Duration::from_millis(50));
        assert_eq!(ended.unwrap_err().kind(), ErrorKind::TimedOut);
    }
}
