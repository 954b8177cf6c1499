//! The processes of applications, and the fail-over that they have to survive.

use harness::{Context, Ensemble, Outcome, PATIENCE, wait_for};
use std::process::{Child, Command, ExitStatus};
use std::time::{Duration, Instant};

/// A process that is killed when it is dropped.
pub(crate) struct Process {
    pub(crate) child: Child,
}

impl Process {
    pub(crate) fn start(command: &mut Command) -> Outcome<Self> {
        Ok(Process { child: command.spawn().context(format!("start {command:?}"))? })
    }

    /// `None` while the process runs.
    pub(crate) fn status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("the process is a child of this one")
    }

    pub(crate) fn wait_for_success(&mut self) -> Outcome {
        let status = wait_for("the program to end", PATIENCE, || self.status())?;
        status.success().then_some(()).ok_or_else(|| format!("the program ended with {status}"))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _already_ended = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// Runs a compiler or an installer, without a time limit.
pub(crate) fn run_to_end(command: &mut Command) -> Outcome {
    let status = command.status().context(format!("start {command:?}"))?;
    status.success().then_some(()).ok_or_else(|| format!("{command:?} ended with {status}"))
}

/// Kills the leader, and restarts it after the others have elected a new one.
pub(crate) fn replace_leader(ensemble: &mut Ensemble) -> Outcome {
    let leader = ensemble.leader()?;
    let begun = Instant::now();
    ensemble.members[leader].kill();
    ensemble.leader()?;
    println!("  the leader was killed; a new one serves after {:.1?}", begun.elapsed());
    ensemble.start_all()
}

/// A rolling restart in the operator's order. Each member first serves for as long as a pod's preStop hook.
pub(crate) fn restart_each_member(ensemble: &mut Ensemble) -> Outcome {
    let leader = ensemble.leader()?;
    for index in ensemble.followers().into_iter().chain([leader]) {
        std::thread::sleep(Duration::from_secs(4));
        ensemble.members[index].stop()?;
        ensemble.start_all()?;
    }
    Ok(())
}
