//! The program `kubectl-zk`, which kubectl runs for `kubectl zk`.

use crate::tool::Tool;
use clap::{CommandFactory, Parser};
use std::env;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;
use zk_admin_api::member::VERSION;
use zk_commands::actions::Action;
use zk_commands::cluster::Inspection;
use zk_commands::command_line::{candidates, definition, parse};
use zk_commands::doctor::PluginOptions;
use zk_commands::process::{Failure, print};
use zk_commands::target::ClusterOptions;

/// kubectl completes `kubectl zk` with the program of this name: a link to the plugin.
const COMPLETION_NAME: &str = "kubectl_complete-zk";

const USAGE_NOTES: &str = "\
Here, bank is the ZooKeeperCluster. Omit the name if the namespace has only one.
-n, --context, --kubeconfig and -o json work in any position after `kubectl zk`.
`kubectl zk COMMAND --help` has the command's options and more examples.";

/// Inspect and repair a ZooKeeperCluster. Finds its members, forwards their ports and logs in by running kubectl.
#[derive(Parser)]
#[command(name = "kubectl-zk", bin_name = "kubectl zk", version = VERSION, after_help = USAGE_NOTES)]
enum Plugin {
    #[command(flatten)]
    Inspection(Inspection),
    #[command(flatten)]
    Tool(Tool<ClusterOptions, PluginOptions>),
    #[command(flatten)]
    Action(Action),
}

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    let program = env::args_os().next().unwrap_or_default();
    let result = if Path::new(&program).ends_with(COMPLETION_NAME) {
        complete().map(|()| ExitCode::SUCCESS)
    } else {
        match parse() {
            Plugin::Inspection(inspection) => inspection.execute(),
            Plugin::Tool(tool) => tool.execute(definition::<Plugin>),
            Plugin::Action(action) => action.execute().map(|()| ExitCode::SUCCESS),
        }
    };
    result.unwrap_or_else(|failure| {
        let _closed = io::stderr().write_all(failure.line("kubectl zk").as_bytes());
        failure.exit.into()
    })
}

/// Prints the candidates for the last argument, as kubectl's own completion expects from a plugin.
fn complete() -> Result<(), Failure> {
    let words: Vec<_> = env::args_os().skip(1).collect();
    let mut words: Vec<_> = words.iter().filter_map(|word| word.to_str()).collect();
    let last = words.pop().unwrap_or_default();
    let lines = candidates(Plugin::command(), &words, last).into_iter().map(|word| word + "\n");
    print(&lines.collect::<String>())
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_command_has_examples_that_parse() {
        zk_commands::command_line::assert_examples_parse::<super::Plugin>("kubectl zk ");
    }
}
