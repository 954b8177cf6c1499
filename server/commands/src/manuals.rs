//! Completions and man pages, generated from the definitions of the commands.

use crate::process::{Exit, Failure, print};
use clap::Command;
use std::path::Path;

/// Prints the script that completes the commands of `program` in `shell`.
pub fn print_completions(mut program: Command, shell: clap_complete::Shell) -> Result<(), Failure> {
    let (name, mut script) = (program.get_name().to_owned(), Vec::new());
    clap_complete::generate(shell, &mut program, &name, &mut script);
    // clap_complete 4.6 spells a program's hyphen in two ways, so bash would complete no option.
    let (wrong, right) = (name.replace('-', "__subcmd__"), name.replace('-', "__"));
    print(&String::from_utf8_lossy(&script).replace(&wrong, &right))
}

/// Writes a man page for each command of `program` into `dir`.
pub fn write_man_pages(program: Command, dir: &Path) -> Result<(), Failure> {
    std::fs::create_dir_all(dir).and_then(|()| clap_mangen::generate_to(program, dir)).map_err(
        |error| Failure::new(Exit::Failed, format!("can't write to {}: {error}", dir.display())),
    )
}
