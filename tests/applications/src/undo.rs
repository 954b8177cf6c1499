//! The tools, as the person on call runs them beside an application.

use harness::http::SUPER_DIGEST;
use harness::{Context, Ensemble, Outcome};
use std::env;
use std::process::{Command, Output};

/// Restarts the members with an AdminServer and the superuser.
pub(crate) fn enable(ensemble: &mut Ensemble) -> Outcome {
    ensemble.restart_each_with("admin.enableServer=false\n", &format!("{}\n", SUPER_DIGEST.trim()))
}

fn run(command: &mut Command) -> Outcome<Output> {
    let output = command.env("ZOOKEEPER_PASSWORD", "test").output().context("run a tool")?;
    for text in [&output.stdout, &output.stderr] {
        String::from_utf8_lossy(text).lines().for_each(|line| println!("    {line}"));
    }
    Ok(output)
}

/// Runs a tool as the superuser. `line` has its name and its arguments.
pub(crate) fn run_tool(ensemble: &Ensemble, line: &str) -> Outcome<Output> {
    let admins = ensemble.members.iter().map(|member| format!("127.0.0.1:{}", member.admin_port));
    let (tool, arguments) = line.split_once(' ').unwrap_or((line, ""));
    let mut command = Command::new(env::var("ZABRA_SERVER").context("ZABRA_SERVER")?);
    command.args([tool, "--user=super", "--timeout=60", "--server", &ensemble.connect_string()]);
    if tool != "shell" {
        command.args(["--admin", &Vec::from_iter(admins).join(",")]);
    }
    run(command.args(arguments.split_whitespace()))
}

/// Asks `history` about a path, and pastes the first command that it suggests.
pub(crate) fn follow_first_advice(ensemble: &Ensemble, path: &str) -> Outcome<Output> {
    let history = run_tool(ensemble, &format!("history {path} --limit 1"))?;
    let advice = String::from_utf8_lossy(&history.stderr);
    let advice = advice.lines().find(|line| line.contains(" restore "));
    let advice = advice.ok_or(format!("`history {path}` suggests nothing"))?;
    run(Command::new("sh").args(["-c", &format!("{advice} --yes")]))
}
