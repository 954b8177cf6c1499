//! The options of `restore` that select one accident's transactions. No I/O.

use crate::arguments::{moment, session};
use clap::{ArgGroup, Args};
use zk_protocol::ids::SessionId;
use zk_protocol::moment::{Moment, Position};

/// Whose writes a restore undoes. If it names no session, the restore undoes all writes.
#[derive(Args, Clone, Default)]
#[command(group(ArgGroup::new("sessions").multiple(true)))]
pub(crate) struct Culprit {
    /// Bring back only what this session has deleted after --at. Can be repeated.
    #[arg(long, value_name = "SESSION", value_parser = session, group = "sessions")]
    deleted_by: Vec<SessionId>,
    /// Bring back only the data and ACLs that this session has overwritten after --at. Can be repeated.
    #[arg(long, value_name = "SESSION", value_parser = session, group = "sessions")]
    changed_by: Vec<SessionId>,
    /// Leave what those sessions did after this moment.
    #[arg(long, value_name = "MOMENT", value_parser = moment, requires = "sessions")]
    until: Option<Moment>,
}

impl Culprit {
    /// The deletions of one session, or else its overwrites.
    pub(crate) fn new(session: SessionId, is_deletion: bool, until: Option<Moment>) -> Self {
        match is_deletion {
            true => Culprit { deleted_by: vec![session], changed_by: Vec::new(), until },
            false => Culprit { deleted_by: Vec::new(), changed_by: vec![session], until },
        }
    }

    pub(super) fn is_named(&self) -> bool {
        !self.deleted_by.is_empty() || !self.changed_by.is_empty()
    }

    /// Whether the options select a session's deletion, or else its overwrite.
    pub(super) fn selects(&self, session: SessionId, at: Position, is_deletion: bool) -> bool {
        let sessions = if is_deletion { &self.deleted_by } else { &self.changed_by };
        sessions.contains(&session) && self.until.is_none_or(|until| until.includes(at))
    }

    /// The arguments of a `restore` of `root` with these options. The last one is the value of `--at`.
    pub(crate) fn arguments(&self, root: &str, at: Moment) -> Vec<String> {
        let deleted = self.deleted_by.iter().map(|session| ("--deleted-by", session.to_string()));
        let changed = self.changed_by.iter().map(|session| ("--changed-by", session.to_string()));
        let until = self.until.map(|until| ("--until", until.to_string()));
        let options = deleted.chain(changed).chain(until).chain([("--at", at.to_string())]);
        let words = options.flat_map(|(option, value)| [option.to_owned(), value]);
        [root.to_owned()].into_iter().chain(words).collect()
    }
}
