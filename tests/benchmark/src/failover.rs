//! What the clients of the other members notice when a leader ends.

use crate::ensemble::Servers;
use crate::figures::Figures;
use crate::library::Clients;
use harness::{Context, Outcome};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::unistd::Pid;
use std::time::Duration;

/// How long the clients write before the leader ends.
const BEFORE: Duration = Duration::from_secs(2);
/// The clients must have begun to measure when the leader ends, or the gap would seem shorter.
const MARGIN: Duration = Duration::from_millis(50);

/// Sends SIGKILL or SIGSTOP to the leader, and measures the writes at the followers. A stopped
/// member then continues.
pub(crate) fn measure(servers: &Servers, signal: Signal) -> Outcome<Figures> {
    let members = servers.targets()?;
    let (leader, followers) = members.split_last().ok_or("there is no member")?;
    let mut clients = Clients::steady(servers.protocol(), followers)?;
    std::thread::sleep(BEFORE);

    clients.begin_measuring()?;
    std::thread::sleep(MARGIN);
    let pid = Pid::from_raw(leader.pid.cast_signed());
    kill(pid, signal).context("signal the leader")?;
    // The owner of the process collects its status later.
    let ends = WaitPidFlag::WEXITED | WaitPidFlag::WSTOPPED | WaitPidFlag::WNOWAIT;
    waitid(Id::Pid(pid), ends).context("wait for the leader's end")?;
    let figures = clients.finish()?;

    if signal == Signal::SIGSTOP {
        kill(pid, Signal::SIGCONT).context("resume the former leader")?;
    }
    Ok(figures)
}
