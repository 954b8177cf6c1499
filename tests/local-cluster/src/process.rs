//! Starts the processes of the cluster in their namespaces, records their ids, and kills them.
//!
//! Each machine has a *holder*: the first process of its PID namespace, with its own mounts. When the holder
//! ends, the kernel kills all other processes of the machine, including containers, and removes the mounts.

#[cfg_attr(not(target_os = "linux"), path = "process/unsupported.rs")]
mod namespaces;

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use fs_err as fs;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::command;

pub(crate) use namespaces::run_in_netns;

/// The time after SIGKILL within which a process must end. A slow disk can delay it.
const KILL_TIMEOUT: Duration = Duration::from_secs(30);

/// A process. The start time and the boot distinguish it from a later process with the same id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Process {
    pid: i32,
    /// Clock ticks since boot, from `/proc/<pid>/stat`.
    started: u64,
    boot: String,
}

impl Process {
    fn find(pid: i32) -> Result<Process> {
        let (_, started) = stat(pid).with_context(|| format!("process {pid} has ended"))?;
        Ok(Process { pid, started, boot: boot_id()? })
    }

    /// The id in the host's PID namespace.
    pub(crate) fn pid(&self) -> i32 {
        self.pid
    }

    fn is_running(&self) -> bool {
        boot_id().is_ok_and(|boot| boot == self.boot)
            && stat(self.pid)
                .is_some_and(|(state, started)| state != 'Z' && started == self.started)
    }

    fn to_line(&self) -> String {
        format!("{} {} {}\n", self.pid, self.started, self.boot)
    }

    fn from_line(line: &str) -> Option<Process> {
        let mut words = line.split_whitespace();
        Some(Process {
            pid: words.next()?.parse().ok()?,
            started: words.next()?.parse().ok()?,
            boot: words.next()?.to_owned(),
        })
    }
}

/// The process's state letter and start time (proc_pid_stat(5), fields 3 and 22).
fn stat(pid: i32) -> Option<(char, u64)> {
    parse_stat(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
}

fn parse_stat(text: &str) -> Option<(char, u64)> {
    // Field 2, the program's name, can contain spaces and parentheses.
    let mut fields = text.get(text.rfind(')')? + 1..)?.split_whitespace();
    let state = fields.next()?.chars().next()?;
    Some((state, fields.nth(18)?.parse().ok()?))
}

fn boot_id() -> Result<String> {
    let text = fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
    Ok(text.trim().to_owned())
}

/// The records of a cluster's processes: one file each, which begins with the process id.
#[derive(Debug, Clone)]
pub(crate) struct Records {
    dir: PathBuf,
}

impl Records {
    pub(crate) fn new(dir: PathBuf) -> Records {
        Records { dir }
    }

    /// The recorded process, if it is running.
    pub(crate) fn running(&self, name: &str) -> Option<Process> {
        let line = fs::read_to_string(self.dir.join(name)).ok()?;
        Process::from_line(&line).filter(Process::is_running)
    }

    /// All recorded processes that are running.
    pub(crate) fn all_running(&self) -> Vec<Process> {
        let Ok(entries) = fs::read_dir(&self.dir) else {
            return Vec::new();
        };
        entries
            .flatten()
            .filter_map(|entry| self.running(&entry.file_name().to_string_lossy()))
            .collect()
    }

    fn add(&self, name: &str, pid: u32) -> Result<Process> {
        let process = Process::find(i32::try_from(pid)?)?;
        fs::create_dir_all(&self.dir)?;
        fs::write(self.dir.join(name), process.to_line())?;
        Ok(process)
    }
}

/// Kills the processes with SIGKILL and waits until they have ended.
pub(crate) fn kill_all(processes: &[Process]) -> Result<()> {
    for process in processes.iter().filter(|process| process.is_running()) {
        // Fails if the process has ended since.
        let _ = kill(Pid::from_raw(process.pid), Signal::SIGKILL);
    }
    let deadline = Instant::now() + KILL_TIMEOUT;
    while let Some(process) = processes.iter().find(|process| process.is_running()) {
        if Instant::now() > deadline {
            let seconds = KILL_TIMEOUT.as_secs();
            bail!("process {} still runs {seconds} s after SIGKILL", process.pid);
        }
        thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

/// All processes in the network namespace at `path`.
pub(crate) fn in_netns(path: &Path) -> Result<Vec<Process>> {
    let Ok(netns) = fs::metadata(path) else {
        return Ok(Vec::new());
    };
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc")?.flatten() {
        let Ok(pid) = entry.file_name().to_string_lossy().parse() else {
            continue;
        };
        // Fails if the process has ended since.
        let Ok(other) = fs::metadata(entry.path().join("ns/net")) else {
            continue;
        };
        if (other.dev(), other.ino()) == (netns.dev(), netns.ino()) {
            found.extend(Process::find(pid).ok());
        }
    }
    Ok(found)
}

/// Starts the holder of a machine in the network namespace at `netns`, with new PID and mount namespaces, an
/// empty `/run`, and the bind mounts `binds` (source, target).
pub(crate) fn start_holder(
    records: &Records,
    name: &str,
    netns: &Path,
    binds: &[(PathBuf, PathBuf)],
) -> Result<Process> {
    let pid = namespaces::spawn_holder(netns, binds)?;
    records.add(name, pid)
}

/// Starts a program in the namespaces of `holder` and appends its output to `log`.
pub(crate) fn start(
    records: &Records,
    holder: &Process,
    name: &str,
    mut command: Command,
    log: &Path,
) -> Result<Process> {
    let log = command::open_log(log)?;
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    let pid = namespaces::spawn_on(holder, command).with_context(|| format!("start {name}"))?;
    records.add(name, pid)
}

/// Runs a command in the namespaces of `holder` and waits until it ends.
pub(crate) fn run_on(holder: &Process, command: &Command) -> Result<()> {
    command::run(
        Command::new("nsenter")
            .arg(format!("--target={}", holder.pid()))
            .args(["--net", "--mount", "--pid", "--"])
            .arg(command.get_program())
            .args(command.get_args()),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_can_be_read_from_its_record() {
        let process = Process { pid: 7, started: 99, boot: "b".into() };
        assert_eq!(Process::from_line(&process.to_line()), Some(process));
        assert_eq!(Process::from_line("7 x"), None);
    }

    #[test]
    fn parentheses_in_a_program_s_name_do_not_shift_the_fields_of_stat() {
        let stat = "12 (a) b (c) S 1 12 12 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 4242 9 9";
        assert_eq!(parse_stat(stat), Some(('S', 4242)));
    }

    #[test]
    fn a_later_process_with_the_same_id_is_another_process() {
        let process = Process::find(std::process::id() as i32).expect("this process");
        assert!(process.is_running());
        let later = Process { started: process.started + 1, ..process.clone() };
        assert!(!later.is_running());
        let before_reboot = Process { boot: "another".into(), ..process };
        assert!(!before_reboot.is_running());
    }
}
