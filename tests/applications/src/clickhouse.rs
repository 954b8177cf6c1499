//! ClickHouse's engine, which the Python in `CLICKHOUSE_PYTHON` has as the module `chdb`.

use crate::run_with_fail_overs;
use harness::{Context, Ensemble, Outcome, S3};
use std::env;
use std::process::Command;

/// Runs all workloads while leaders are killed. ClickHouse connects to a member in this `mode`.
pub(crate) fn run_on(ensemble: &mut Ensemble, mode: &str, options: &[&str]) -> Outcome {
    let s3 = S3::start()?;
    let [_, endpoint, credentials] = s3.location("");
    let mut script = script(ensemble, &ensemble.connect_string(), mode)?;
    script.args(options).args(["fail-overs", &endpoint, &credentials]).arg(s3.objects(""));
    run_with_fail_overs(ensemble, &mut script)
}

/// Runs `KeeperMap` on the first member of a mixed ensemble, while the last one leads.
pub(crate) fn run_mixed(ensemble: &mut Ensemble) -> Outcome {
    ensemble.elect(2)?;
    let mut script = script(ensemble, &ensemble.members[0].client.to_string(), "follower")?;
    run_with_fail_overs(ensemble, script.arg("mixed"))
}

fn script(ensemble: &Ensemble, members: &str, mode: &str) -> Outcome<Command> {
    let mut python = Command::new(env::var("CLICKHOUSE_PYTHON").context("CLICKHOUSE_PYTHON")?);
    python.args(["-B", "-u", "clickhouse/run.py", members, mode]).arg(ensemble.dir());
    Ok(python)
}
