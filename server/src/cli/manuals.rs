//! Completions and man pages, generated from the definitions of the commands.

use super::disk::run_listing;
use super::{Cli, FAILED, Plugin, fail, is_plugin};
use clap::{Command, CommandFactory};
use std::path::Path;
use std::process::ExitCode;

/// The commands that the program has under its current name.
fn definition() -> Command {
    if is_plugin() { Plugin::command() } else { Cli::command() }
}

pub(super) fn print_completions(shell: clap_complete::Shell) -> ExitCode {
    let (mut command, mut script) = (definition(), Vec::new());
    let name = command.get_name().to_owned();
    clap_complete::generate(shell, &mut command, &name, &mut script);
    // clap_complete 4.6 spells a program's hyphen in two ways, so bash would complete no option.
    let (wrong, right) = (name.replace('-', "__subcmd__"), name.replace('-', "__"));
    let script = String::from_utf8_lossy(&script).replace(&wrong, &right);
    run_listing(|out| Ok(write!(out, "{script}").map(|()| true)?))
}

pub(super) fn write_man_pages(dir: &Path) -> ExitCode {
    match std::fs::create_dir_all(dir).and_then(|()| clap_mangen::generate_to(definition(), dir)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(FAILED, format!("can't write to {}: {error}", dir.display())),
    }
}

/// Prints the candidates for the last argument, as kubectl's own completion expects from a plugin.
pub(super) fn complete_for_kubectl() -> ExitCode {
    let words: Vec<_> = std::env::args_os().skip(1).collect();
    let mut words: Vec<_> = words.iter().filter_map(|word| word.to_str()).collect();
    let last = words.pop().unwrap_or_default();
    run_listing(|out| {
        for candidate in candidates(definition(), &words, last) {
            writeln!(out, "{candidate}")?;
        }
        Ok(true)
    })
}

/// The subcommands or options that may follow `before` and begin with `prefix`.
pub(super) fn candidates(mut root: Command, before: &[&str], prefix: &str) -> Vec<String> {
    root.build();
    let command =
        before.iter().fold(&root, |command, word| command.find_subcommand(word).unwrap_or(command));
    let options = command.get_arguments().filter(|_| prefix.starts_with('-'));
    let options = options.filter_map(|option| match option.get_long() {
        Some(long) => Some(format!("--{long}")),
        None => option.get_short().map(|short| format!("-{short}")),
    });
    let commands = command.get_subcommands().map(Command::to_string);
    commands.chain(options).filter(|name| name.starts_with(prefix)).collect()
}
