//! The line editor: completion and the history file.

use super::syntax::{Line, OpenQuote, split};
use crate::state_dir::create_state_dir;
use crate::text::printable;
use clap::CommandFactory;
use rustyline::completion::{Completer, Pair};
use rustyline::history::FileHistory;
use rustyline::{CompletionType, Config, Context};
use std::path::PathBuf;
use std::rc::Weak;
use tokio::runtime::Handle;
use zk_client::Session;

const HISTORY_LINES: usize = 1000;

pub(super) type Editor = rustyline::Editor<Completion, FileHistory>;

pub(super) fn new_editor() -> rustyline::Result<Editor> {
    let config = Config::builder().completion_type(CompletionType::List);
    let mut editor = Editor::with_config(config.max_history_size(HISTORY_LINES)?.build())?;
    if let Some(file) = history_file().filter(|file| file.exists())
        && let Err(error) = editor.load_history(&file)
    {
        eprintln!("warning: can't read {}: {error}", file.display());
    }
    Ok(editor)
}

/// Adds a line to the history, and ignores errors. Saves the line at once, so that it survives a
/// killed shell. A container may have no writable home.
pub(super) fn add_to_history(editor: &mut Editor, line: &str) {
    if let (Ok(true), Some(file)) = (editor.add_history_entry(line), history_file()) {
        drop(editor.append_history(&file));
    }
}

fn history_file() -> Option<PathBuf> {
    Some(create_state_dir().ok()?.join("history"))
}

pub(super) struct Completion {
    pub(super) session: Weak<Session>,
    pub(super) runtime: Handle,
}

impl Completion {
    /// The completions of a partly typed path, which may begin with a quotation mark. `None` if the
    /// parent's children can't be read.
    fn paths(&self, word: &str) -> Option<Vec<Pair>> {
        let path = word.trim_start_matches(['"', '\'']);
        let (parent, prefix) = path.rsplit_once('/')?;
        let session = self.session.upgrade()?;
        let children = session.children(if parent.is_empty() { "/" } else { parent });
        let (mut names, _) = self.runtime.block_on(children).ok()?;
        names.retain(|name| name.starts_with(prefix) && printable(name) == *name);
        let quote = match &word[..word.len() - path.len()] {
            "" if names.iter().any(|name| name.contains(char::is_whitespace)) => "\"",
            typed => typed,
        };
        let pair =
            |name| Pair { replacement: format!("{quote}{parent}/{name}{quote}"), display: name };
        Some(names.into_iter().map(pair).collect())
    }
}

impl Completer for Completion {
    type Candidate = Pair;

    /// Completes the word before the cursor as a command, an option or a path. Returns where the
    /// word begins, and the candidates.
    fn complete(
        &self,
        line: &str,
        cursor: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<Pair>)> {
        let line = &line[..cursor];
        let start = match split(line) {
            Err(OpenQuote { position }) => position,
            Ok(_) => line.trim_end_matches(|c: char| !c.is_ascii_whitespace()).len(),
        };
        let (before, word) = line.split_at(start);
        let before: Vec<_> =
            before.split_ascii_whitespace().skip_while(|word| *word == "help").collect();
        if !before.is_empty() && !word.starts_with('-') {
            let word = if word.is_empty() { "/" } else { word };
            return Ok((start, self.paths(word).unwrap_or_default()));
        }
        let names = crate::command_line::candidates(Line::command(), &before, word);
        let pair = |name| Pair { replacement: format!("{name} "), display: name };
        Ok((start, names.into_iter().map(pair).collect()))
    }
}

impl rustyline::Helper for Completion {}
impl rustyline::highlight::Highlighter for Completion {}
impl rustyline::validate::Validator for Completion {}
impl rustyline::hint::Hinter for Completion {
    type Hint = String;
}
