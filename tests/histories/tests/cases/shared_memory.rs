//! A tool in a member's container shares that container's memory limit.

use harness::cgroup::{self, Cgroup};
use harness::wire::{code, create_mode};
use harness::{Client, Connect, Context as _, Memory, Outcome, Server};
use histories::ensemble::Ensemble;
use histories::environment::Environment;

const DATA_MIB: usize = 96;

pub(super) fn run(environment: &Environment) -> Outcome<String> {
    let ensemble = Ensemble::start(environment, "SSS")?;
    let member = &ensemble.members[0];
    let cgroup = Cgroup::enter(cgroup::MEMORY, member.pid()?).context("create a cgroup")?;

    let examined = examine(member, &cgroup, environment);
    // Before its cgroup.
    drop(ensemble);
    examined.map(|()| "doctor stopped, and the member kept running".to_owned())
}

fn examine(member: &Server, cgroup: &Cgroup, environment: &Environment) -> Outcome {
    let mut client = Client::connect(member.client, &Connect::default()).context("connect")?;
    let mut create = |path: &str, bytes: usize| match client
        .create(path, &vec![1; bytes], create_mode::PERSISTENT)
        .context(path)?
    {
        code::OK => Ok(()),
        error => Err(format!("{path} was refused with {error}")),
    };
    (0..2 * DATA_MIB).try_for_each(|number| create(&format!("/{number}"), 1 << 19))?;

    // The member's files may be in memory.
    let files_bytes = cgroup.statistic("memory.stat", "shmem").ok_or("no statistics")?;
    let used_bytes = (member.memory_bytes(Memory::Anonymous)? + files_bytes) as i64;
    let doctor = |free_mib: usize| {
        cgroup.set_limit(used_bytes + (free_mib << 20) as i64).context("limit the memory")?;
        let mut doctor = cgroup.command(&environment.programs.server);
        doctor.args(["doctor", "--data-dir"]).arg(member.dir.join("data"));
        doctor.output().context("run doctor")
    };

    let complete = doctor(4 * DATA_MIB)?;
    if !matches!(complete.status.code(), Some(0 | 3)) {
        return Err(format!("with enough memory: {complete:?}"));
    }

    let stopped = doctor(DATA_MIB / 2)?;
    let names_cause = String::from_utf8_lossy(&stopped.stderr).contains("memory limit");
    if stopped.status.code() != Some(1) || !names_cause {
        return Err(format!("with too little memory: {stopped:?}"));
    }
    member.mode().map(drop).ok_or_else(|| format!("{member} no longer serves"))
}
