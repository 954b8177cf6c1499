//! The tools against real servers, in pipes and in a pseudo-terminal.

mod actions;
mod adopt;
mod console;
mod dev;
mod diagnosis;
mod distance;
mod doctor;
mod files;
mod habits;
mod installed;
mod kubectl;
mod later_writes;
pub(crate) mod limits;
mod manuals;
mod on_call;
mod recent;
mod shell;
mod terminal;
mod top;
mod undo;

use harness::{Ensemble, Programs};
use std::process::Command;

const PROGRAM: &str = env!("CARGO_BIN_EXE_zabra");
/// Gives the superuser the password `change-me`.
const SUPERUSER_CONFIG: &str =
    "DigestAuthenticationProvider.superDigest=super:/tmVfvUjXTYJ7Z79OH5DIYjC1k8=";

/// Starts servers whose sessions survive a machine that stalls.
fn start(layout: &str, config: &str) -> Ensemble {
    // Allocating the default of 64 MiB can take so long that a follower leaves its leader.
    let config = format!(
        "maxSessionTimeout=180000\nsyncLimit=120\npreAllocSize=64\nadmin.trustLoopback=true\n{config}"
    );
    Ensemble::start(&Programs::ours(PROGRAM), layout, &config).unwrap()
}

/// A tool with the addresses of all members. Without addresses, it would use a running `dev`.
fn tool(name: &str, ensemble: &Ensemble) -> Command {
    let mut command = Command::new(PROGRAM);
    command.args([name, "--timeout=60", "--server", &ensemble.connect_string()]);
    for member in &ensemble.members {
        command.arg(format!("--admin=127.0.0.1:{}", member.admin_port));
    }
    command.env("XDG_STATE_HOME", ensemble.dir()).env_remove("SUDO_USER").env_remove("USER");
    command
}

/// The exit code, standard output and standard error.
fn run(command: &mut Command) -> (i32, String, String) {
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}
