//! ClickHouse's engine, which the Python in `CLICKHOUSE_PYTHON` has as the module `chdb`, and
//! Debian's `clickhouse-server`.

use crate::production::require_login;
use crate::run_with_fail_overs;
use harness::{Context, Ensemble, Outcome, S3};
use std::process::Command;
use std::{env, fs};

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

/// Runs the engine with the page's settings for TLS and a login.
pub(crate) fn run_secured(ensemble: &mut Ensemble) -> Outcome {
    let access = require_login(ensemble, "clickhouse")?;
    let mut settings = access.settings("ClickHouse")?;
    for (number, address) in access.connect_string.split(',').enumerate() {
        let (host, port) = address.split_once(':').ok_or("an address without a port")?;
        let node = format!("demo-{number}.default.svc.cluster.local</host><port>2281<");
        settings = settings.replace(&node, &format!("{host}</host><port>{port}<"));
    }
    let password = fs::read_to_string(access.secret.join("password")).context("the password")?;
    let config = ensemble.dir().join("clickhouse.xml");
    fs::write(&config, settings.replace("PASSWORD", &password)).context(config.display())?;
    let mut python = python("secured")?;
    run_with_fail_overs(ensemble, python.arg(config))
}

/// Runs two servers that replicate a table. They are too old for TLS, but need the login.
pub(crate) fn run_replicas(ensemble: &mut Ensemble) -> Outcome {
    let access = require_login(ensemble, "clickhouse")?;
    let mut python = python("replicas")?;
    python.arg(ensemble.connect_string()).arg(access.secret.join("password")).arg(ensemble.dir());
    python.args(harness::free_ports(6).iter().map(u16::to_string));
    run_with_fail_overs(ensemble, &mut python)
}

fn python(script: &str) -> Outcome<Command> {
    let mut python = Command::new(env::var("CLICKHOUSE_PYTHON").context("CLICKHOUSE_PYTHON")?);
    python.args(["-B", "-u", &format!("clickhouse/{script}.py")]);
    Ok(python)
}

fn script(ensemble: &Ensemble, members: &str, mode: &str) -> Outcome<Command> {
    let mut python = python("run")?;
    python.args([members, mode]).arg(ensemble.dir());
    Ok(python)
}
