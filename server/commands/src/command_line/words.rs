//! Sorts the words of a command line into the order that clap needs.
//!
//! clap's global options can't do this: `-n` and `-s` mean something else to some of the shell's
//! commands, and an option between `[CLUSTER]` and `PATH` would make the cluster the path.

use super::help::is_connection_option;
use clap::{Arg, Command};
use std::ffi::OsString;

/// Gives zkCli's long options, such as `reconfig -add`, their second hyphen.
pub(super) fn with_long_options(
    words: impl IntoIterator<Item = impl Into<OsString>>,
) -> Vec<OsString> {
    let mut words: Vec<OsString> = words.into_iter().map(Into::into).collect();
    let has = |command| words.iter().any(|word| word == command);
    let (is_shell, is_reconfig) = (has("shell"), has("reconfig"));
    for word in words.iter_mut().take_while(|word| *word != "--") {
        let is_long = match word.to_str() {
            Some("-server") => is_shell,
            Some("-add" | "-remove" | "-members" | "-file") => is_reconfig,
            _ => false,
        };
        if is_long {
            *word = format!("-{}", word.display()).into();
        }
    }
    words
}

/// A command of the line, with the words up to the next command.
struct Level<'a> {
    command: &'a Command,
    options: Vec<OsString>,
    others: Vec<OsString>,
}

/// A command line without the program's name.
pub(super) struct SortedLine<'a> {
    /// The program and the subcommands before `command`.
    pub(super) outer: Vec<&'a Command>,
    pub(super) command: &'a Command,
    pub(super) words: Vec<OsString>,
    pub(super) prints_json: bool,
    /// A common option in the place of DATA. Moving it would make the next argument the data.
    pub(super) ambiguous: Option<String>,
}

/// Whether the option works in any position.
pub(super) fn is_common(option: &Arg) -> bool {
    is_connection_option(option) || option.get_long() == Some("output")
}

/// The common options of a command and of all commands below it.
pub(super) fn common_options(command: &Command) -> Vec<&Arg> {
    let own = command.get_arguments().filter(|option| is_common(option));
    own.chain(command.get_subcommands().flat_map(common_options)).collect()
}

/// The option that `word` names, and the value within the word. For `-sv3`, that is `-v` and `3`.
fn find<'a, 'w>(options: &[&'a Arg], word: &'w str) -> Option<(&'a Arg, Option<&'w str>)> {
    if let Some(long) = word.strip_prefix("--") {
        let (name, value) = match long.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (long, None),
        };
        return Some((options.iter().find(|option| option.get_long() == Some(name))?, value));
    }
    let mut letters = word.strip_prefix('-')?.chars();
    loop {
        let letter = letters.next()?;
        let option = options.iter().find(|option| option.get_short() == Some(letter))?;
        match letters.as_str() {
            "" => return Some((option, None)),
            value if option.get_action().takes_values() => {
                return Some((option, Some(value.trim_start_matches('='))));
            }
            _ => {}
        }
    }
}

/// Puts each option directly after its command. A command's own option hides a common one.
pub(super) fn sort(program: &Command, words: Vec<OsString>) -> SortedLine<'_> {
    let common = common_options(program);
    let new_level = |command| Level { command, options: Vec::new(), others: Vec::new() };
    let (mut levels, mut level) = (Vec::new(), new_level(program));
    let (mut words, mut misplaced, mut prints_json) = (words.into_iter(), Vec::new(), false);
    let (mut at_data, mut ambiguous) = (None, None);
    while let Some(word) = words.next() {
        let text = word.to_string_lossy().into_owned();
        let own = find(&Vec::from_iter(level.command.get_arguments()), &text);
        let Some((option, value)) = own.or_else(|| find(&common, &text)) else {
            level.others.push(word);
            if text == "--" || text == "help" && level.command.has_subcommands() {
                level.others.extend(&mut words);
            } else if let Some(inner) = level.command.find_subcommand(&text) {
                levels.push(std::mem::replace(&mut level, new_level(inner)));
            } else {
                ambiguous.clone_from(&at_data);
            }
            continue;
        };
        let expected = level.command.get_positionals().nth(level.others.len());
        if own.is_none() && expected.is_some_and(|argument| argument.get_id() == "data") {
            at_data = Some(text.clone());
        }
        let mut next = None;
        if value.is_none() && option.get_action().takes_values() {
            next = words.next();
            if next.is_none() {
                // At any other position, the option would take an argument as its value.
                level.others.push(word);
                break;
            }
        }
        let value = value.or(next.as_ref().and_then(|next| next.to_str()));
        prints_json |= (option.get_long(), value) == (Some("output"), Some("json"));
        let both = [word].into_iter().chain(next);
        match own {
            Some(_) => level.options.extend(both),
            None => misplaced.push((option.get_long(), both)),
        }
    }

    for (name, words) in misplaced {
        let has_option =
            |command: &Command| command.get_arguments().any(|option| option.get_long() == name);
        let owner = levels.iter_mut().find(|level| has_option(level.command)).unwrap_or(&mut level);
        // Without a command, clap prints the help or names the unknown command.
        if !owner.command.is_subcommand_required_set() {
            owner.options.extend(words);
        }
    }
    let (outer, command) = (levels.iter().map(|level| level.command).collect(), level.command);
    let words =
        levels.into_iter().chain([level]).flat_map(|level| [level.options, level.others]).flatten();
    SortedLine { outer, command, words: words.collect(), prints_json, ambiguous }
}
