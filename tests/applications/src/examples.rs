//! The twelve programs of `examples/`, with the commands of their README. Each loses a leader after its
//! first line of output.

use crate::process::{Process, replace_leader, run_to_end};
use harness::{Context, Ensemble, Outcome, PATIENCE, wait_until};
use std::collections::BTreeMap;
use std::env;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

/// Each example's name, the name of its Java class, and the line that reports its success.
const EXAMPLES: [(&str, &str, &str); 4] = [
    ("naming", "Naming", "ten jobs have ten names"),
    ("configuration", "Configuration", "all applications use the last value"),
    ("election", "Election", "each of the five was the master, and never two at a time"),
    ("lock", "Lock", "15 changes by three workers, and the stock is 15"),
];

/// Commands, each with the line that reports its success.
type Commands = BTreeMap<String, &'static str>;

pub(crate) fn run(ensemble: &mut Ensemble) -> Outcome {
    let mut commands = Commands::new();
    for command in env::var("EXAMPLE_COMMANDS").context("EXAMPLE_COMMANDS")?.lines() {
        let shown = EXAMPLES.iter().find(|(name, ..)| command.to_lowercase().contains(name));
        let Some((shown_name, shown_class, _)) = shown else {
            // It installs the client of a language.
            run_to_end(&mut shell(command))?;
            continue;
        };
        // The README shows only one of the four programs in Python and Java.
        for (name, class, success) in EXAMPLES {
            commands.insert(command.replace(shown_name, name).replace(shown_class, class), success);
        }
    }
    // Curator's LeaderSelector does not survive two lost connections during one create
    // (docs/use/clients.md), and has no workaround. Alone, its program loses exactly one leader.
    let (alone, others): (Commands, Commands) =
        commands.into_iter().partition(|(command, _)| command.ends_with("Election.java"));
    if alone.is_empty() {
        return Err("EXAMPLE_COMMANDS has no command for Java".into());
    }
    run_together(ensemble, alone)?;
    run_together(ensemble, others)
}

/// A command of the book, in the root of the repository.
fn shell(command: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("exec {command}")]).current_dir("../..");
    shell.env("CARGO_TERM_QUIET", "true");
    shell
}

/// A started example.
struct Example {
    command: String,
    success: &'static str,
    process: Process,
    log: PathBuf,
}

impl Example {
    fn output(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    fn failure(&self, problem: &str) -> String {
        format!("{}: {problem}:\n{}", self.command, self.output())
    }
}

fn run_together(ensemble: &mut Ensemble, commands: Commands) -> Outcome {
    let mut examples = Vec::new();
    for (command, success) in commands {
        let log = ensemble.dir().join(format!("example-{}.txt", examples.len()));
        let file = File::create(&log).context(log.display())?;
        let mut shell = shell(&format!("{command} {}", ensemble.connect_string()));
        shell.stdout(file.try_clone().context(log.display())?).stderr(file);
        examples.push(Example { command, success, process: Process::start(&mut shell)?, log });
    }
    // The programs start at different times, so this may take several leaders.
    let has_started = |example: &&mut Example| !example.output().is_empty();
    let mut waiting: Vec<&mut Example> = examples.iter_mut().collect();
    while !waiting.is_empty() {
        wait_until("another example to start", PATIENCE, || waiting.iter().any(has_started))?;
        for example in waiting.extract_if(.., |example| has_started(example)) {
            if example.process.status().is_some() {
                return Err(example.failure("it ended before a leader was killed"));
            }
        }
        replace_leader(ensemble)?;
    }
    for example in &mut examples {
        example.process.wait_for_success().map_err(|problem| example.failure(&problem))?;
        // Kazoo may log another line after it, if the leader is killed at this moment.
        if !example.output().lines().any(|line| line == example.success) {
            return Err(example.failure("it did not report its success"));
        }
        println!("  {}: {}", example.command, example.success);
    }
    Ok(())
}
