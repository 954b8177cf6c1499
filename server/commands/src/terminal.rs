//! What the tools do only for a person at a terminal: colours and questions.

use crossterm::style::{Color, Stylize};
use std::io::{self, IsTerminal};

/// Whether standard output shows colours.
pub(crate) fn has_colour() -> bool {
    let variable = |name| std::env::var_os(name).unwrap_or_default();
    io::stdout().is_terminal() && variable("NO_COLOR").is_empty() && variable("TERM") != "dumb"
}

/// Colours a text for standard output.
pub(crate) fn paint(text: &str, colour: Color) -> String {
    if has_colour() { text.with(colour).to_string() } else { text.to_owned() }
}

/// Whether a person can read a question and answer it.
pub(crate) fn can_ask() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Whether the person answers with yes.
pub(crate) fn confirm(question: &str) -> io::Result<bool> {
    eprint!("{question} [y/N] ");
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    Ok(is_yes(&answer))
}

pub(crate) fn is_yes(answer: &str) -> bool {
    matches!(answer.trim().to_lowercase().as_str(), "y" | "yes")
}
