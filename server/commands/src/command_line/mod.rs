//! The command lines of both programs and of the shell, with the habits of kubectl.

mod help;
mod words;

use crate::process::{Exit, Failure, set_json_errors};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command, CommandFactory, Parser};
use std::ffi::OsString;
use std::io::{self, Write};
use words::{SortedLine, common_options, is_common, sort, with_long_options};

/// The commands of a program, with their examples.
pub fn definition<P: CommandFactory>() -> Command {
    help::with_help(P::command())
}

/// Parses the command line of this process. Exits after it has printed the help or a usage error.
pub fn parse<P: Parser>() -> P {
    let program = definition::<P>();
    let line = sort(&program, with_long_options(std::env::args_os().skip(1)));
    set_json_errors(line.prints_json);
    parse_sorted(&program, &line).unwrap_or_else(|error| {
        if !(line.prints_json && error.use_stderr()) {
            error.exit();
        }
        let text = Failure::new(Exit::Usage, usage_message(&error)).line(program.get_name());
        let _closed = io::stderr().write_all(text.as_bytes());
        std::process::exit(Exit::Usage as i32)
    })
}

/// Parses the words that follow the program's name or the shell's prompt.
pub(crate) fn parse_words<P: Parser>(program: &Command, words: &[&str]) -> Result<P, clap::Error> {
    parse_sorted(program, &sort(program, with_long_options(words)))
}

/// clap's message without its prefix `error: `.
pub(crate) fn usage_message(error: &clap::Error) -> String {
    error.to_string().trim_start_matches("error: ").trim_end().to_owned()
}

/// Lets clap parse a sorted line, and adds tips to its error. Refuses a line with an option in the
/// place of DATA.
fn parse_sorted<P: Parser>(program: &Command, line: &SortedLine<'_>) -> Result<P, clap::Error> {
    if let Some(word) = &line.ambiguous {
        let text = format!(
            "{word:?} is an option in the place of DATA. If it is the data, write `--` before it; otherwise move it to the end\n"
        );
        return Err(clap::Error::raw(ErrorKind::ArgumentConflict, text));
    }
    let name = (!program.is_multicall_set()).then(|| OsString::from(program.get_name()));
    let matches = program.clone().try_get_matches_from(name.iter().chain(&line.words));
    matches.and_then(|matches| P::from_arg_matches(&matches)).map_err(|mut error| {
        let mut all = match error.get(ContextKind::Suggested) {
            Some(ContextValue::StyledStrs(own)) => own.clone(),
            _ => Vec::new(),
        };
        all.extend(tips(&error, line).into_iter().map(Into::into));
        if !all.is_empty() {
            error.insert(ContextKind::Suggested, ContextValue::StyledStrs(all));
        }
        error
    })
}

/// Tips for a usage error: a missing path, a short option that hides an outer command's, and an
/// example.
fn tips(error: &clap::Error, line: &SortedLine<'_>) -> Vec<String> {
    let context = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let (mut tips, mut command) = (Vec::new(), line.command);
    if error.kind() == ErrorKind::ValueValidation
        && context(ContextKind::InvalidArg) == "<PATH>"
        && !context(ContextKind::InvalidValue).starts_with('/')
    {
        tips.push("the node's PATH is missing or misplaced; / is the whole tree".to_owned());
    }
    for hidden in line.outer.iter().flat_map(|outer| outer.get_arguments()) {
        if let (Some(short), Some(long)) = (hidden.get_short(), hidden.get_long())
            && command.get_arguments().any(|own| own.get_short() == Some(short))
            && line
                .words
                .iter()
                .rev()
                .take_while(|word| *word != command.get_name())
                .any(|word| *word == *format!("-{short}"))
        {
            tips.push(format!("{command} has its own -{short}; for the {long}, write --{long}"));
        }
    }
    let unknown = context(ContextKind::InvalidSubcommand);
    if let Some(inner) = command.get_subcommands().find_map(|child| child.find_subcommand(&unknown))
    {
        command = inner;
    }
    if !command.is_subcommand_required_set() {
        tips.extend(
            help::examples_of(command).first().map(|example| format!("for example: {example}")),
        );
    }
    tips
}

/// The subcommands or options that may follow `before` and begin with `prefix`.
pub fn candidates(mut program: Command, before: &[&str], prefix: &str) -> Vec<String> {
    program.build();
    let SortedLine { outer, command, .. } = sort(&program, with_long_options(before));
    let inherited =
        outer.iter().flat_map(|outer| outer.get_arguments()).filter(|option| is_common(option));
    let options = command.get_arguments().chain(inherited).chain(common_options(command));
    let name = |option: &Arg| match option.get_long() {
        Some(long) => Some(format!("--{long}")),
        None => option.get_short().map(|short| format!("-{short}")),
    };

    let mut names = Vec::from_iter(command.get_subcommands().map(Command::to_string));
    if prefix.starts_with('-') {
        names.extend(options.filter_map(name));
    }
    names.retain(|name| name.starts_with(prefix));
    names.sort();
    names.dedup();
    names
}

/// Panics unless each command has examples that begin with `prefix` and parse.
#[cfg(any(test, feature = "testing"))]
pub fn assert_examples_parse<P: Parser>(prefix: &str) {
    let program = definition::<P>();
    let (mut commands, mut problems) = (Vec::from_iter(program.get_subcommands()), Vec::new());
    while let Some(command) = commands.pop() {
        commands.extend(command.get_subcommands());
        let examples = help::examples_of(command);
        problems.extend(examples.is_empty().then(|| format!("examples.txt lacks {command}")));
        for example in examples {
            let words = example.strip_prefix(prefix).expect("the program's name").split(' ');
            let words = Vec::from_iter(words.map(|word| word.trim_matches('\'')));
            let error = parse_words::<P>(&program, &words).err();
            problems.extend(error.map(|error| format!("{example}: {error}")));
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
