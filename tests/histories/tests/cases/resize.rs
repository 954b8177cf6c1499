//! Kubernetes can change the memory limit of a running container.

use harness::cgroup::{self, Cgroup};
use harness::{Context as _, Outcome, PATIENCE, wait_until};
use histories::ensemble::Ensemble;
use histories::environment::Environment;

pub(super) fn run(environment: &Environment) -> Outcome<String> {
    let ensemble = Ensemble::start(environment, "SSS")?;
    let member = &ensemble.members[0];
    let cgroup = Cgroup::enter(cgroup::MEMORY, member.pid()?).context("create a cgroup")?;

    let followed = [512, 1024, 384].into_iter().try_for_each(|mebibytes| {
        let limit_bytes = mebibytes << 20;
        cgroup.set_limit(limit_bytes).context("limit the memory")?;
        wait_until(&format!("watches may take an eighth of {mebibytes} MiB"), PATIENCE, || {
            member.metric("zk_watch_memory_limit_bytes") == Ok(limit_bytes / 8)
        })
    });
    // Before its cgroup.
    drop(ensemble);
    followed.map(|()| "the budget of watches rose and fell with the limit".to_owned())
}
