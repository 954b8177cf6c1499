//! Adds examples, an order and headings to the commands' help.

use clap::{Arg, Command};

/// Each line is `COMMAND: ARGUMENTS # PURPOSE`. `[C]` selects an ensemble, and `[S]` also its
/// superuser. `[K]` is `[C]` for the plugin alone, and `[Z]` marks a line for the server alone. With
/// `* `, the help of the enclosing commands has the example, too. Help lists the commands in this order.
const EXAMPLES: &str = include_str!("examples.txt");

const CONNECTION_OPTIONS: &str = "namespace context kubeconfig server admin observer tls cacert cert key \
                                  user anonymous digest password-file timeout";

const EXIT_CODES: &str = "  0  all is well
  1  the command failed, or a check found an error
  2  the command line or the configuration is invalid
  3  the result is incomplete, or a check has only warnings
  4  the cluster, node, moment or archive does not exist
  5  a key or a password is wrong, or a permission is missing
  6  Kubernetes, the members or the storage can't be reached
  7  all nodes are restored, but Apache's server can't raise their versions";

pub(super) fn is_connection_option(option: &Arg) -> bool {
    CONNECTION_OPTIONS.split(' ').any(|name| option.get_long() == Some(name))
}

/// Where a person types a command.
#[derive(Clone, Copy)]
enum Prompt {
    Plugin,
    Server,
    Shell,
}

struct Example {
    /// Such as `["shell", "ls"]`.
    path: Vec<&'static str>,
    is_in_overview: bool,
    text: String,
}

impl Example {
    /// Parses a line of `examples.txt`, and writes its command as a person types it at `prompt`.
    /// `None` if the line is no example, or if the shell lacks the command.
    fn parse(line: &'static str, prompt: Prompt) -> Option<Self> {
        let (line, purpose) = line.split_once(" # ").unwrap_or((line, ""));
        let (command, arguments) = line.trim_start_matches("* ").split_once(':')?;
        let mut path = Vec::from_iter(command.split(' ').filter(|word| !word.starts_with('[')));
        let command = match prompt {
            Prompt::Plugin if command.ends_with("[Z]") => return None,
            Prompt::Server if command.ends_with("[K]") => return None,
            Prompt::Plugin => format!("kubectl zk {command}")
                .replace("[S]", "[C]")
                .replace("[K]", "[C]")
                .replace("[C]", "-n prod bank"),
            Prompt::Server => format!("zabra {command}")
                .replace(" [Z]", "")
                .replace("[S]", "[C] --user super")
                .replace("[C]", "--server zk-1"),
            Prompt::Shell => (path.remove(0) == "shell").then(|| path.join(" "))?,
        };
        let comment = if purpose.is_empty() { String::new() } else { format!("  # {purpose}\n") };
        let text = format!("{comment}  {command}{arguments}\n");
        Some(Example { path, is_in_overview: line.starts_with('*'), text })
    }
}

/// Adds the examples to the help of a program and its commands, and the exit codes to the program's
/// help.
pub(super) fn with_help(program: Command) -> Command {
    let prompt = match program.get_name() {
        "kubectl-zk" => Prompt::Plugin,
        _ if program.is_multicall_set() => Prompt::Shell,
        _ => Prompt::Server,
    };
    let examples = EXAMPLES.lines().filter_map(|line| Example::parse(line, prompt));
    let exists = |name: &&str| program.find_subcommand(name).is_some();
    let examples =
        Vec::from_iter(examples.filter(|example| example.path.first().is_some_and(exists)));
    let exit_codes = section(&program, "Exit codes", EXIT_CODES);
    let program = describe(program, &[], &examples);
    let text = format!("{}\n\n{exit_codes}", program.get_after_help().unwrap_or(&"".into()).ansi());
    program.after_help(text)
}

/// Adds examples, a position in the list and the heading "Connection" to the help of `command` and
/// of its subcommands. `path` has the names that lead to `command`.
fn describe(command: Command, path: &[&str], examples: &[Example]) -> Command {
    let is_below = |example: &Example| example.path.starts_with(path);
    let shown = examples
        .iter()
        .filter(|example| example.path == path || example.is_in_overview && is_below(example));
    let lines: String = shown.map(|example| example.text.as_str()).collect();
    let mut text = section(&command, "Examples", &lines);
    if let Some(own) = command.get_after_help() {
        text += &format!("\n\n{}", own.ansi());
    }
    command
        .after_help(text)
        .display_order(examples.iter().take_while(|example| !is_below(example)).count())
        .mut_args(|option| {
            if is_connection_option(&option) { option.help_heading("Connection") } else { option }
        })
        .mut_subcommands(|inner| {
            let name = inner.get_name().to_owned();
            describe(inner, &[path, &[name.as_str()]].concat(), examples)
        })
}

fn section(command: &Command, title: &str, lines: &str) -> String {
    let style = command.get_styles().get_header();
    format!("{style}{title}:{style:#}\n{}", lines.trim_end())
}

/// The command lines in a command's help.
pub(super) fn examples_of(command: &Command) -> Vec<String> {
    let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let lines = help.lines().skip(1).map_while(|line| line.strip_prefix("  "));
    lines.filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
}
