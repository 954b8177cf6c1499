//! The tools `history`, `restore` and `get`. Members stream a subtree of their snapshots and logs
//! (`server/src/admin/history.rs`); the tools join and replay them.
//!
//! | module | content |
//! | --- | --- |
//! | `sources`, `timeline` | the disks and the archive; the one history that they have together |
//! | `authors` | the client behind a session |
//! | `nodes` | *pure*: replays changes, and describes them |
//! | `history`, `accidents` | the command; *pure*: the changes that were probably mistakes |
//! | `restore`, `goal`, `plan` | the command; *pure*: the state that it aims at, and the writes |
//! | `culprit`, `later_writes` | *pure*: the transactions that a restore undoes; the other ones that it would discard |
//! | `numbers` | checks that versions and counters have risen |
//! | `included` | notices a moment whose own transaction deleted or changed a node |
//! | `apply`, `writer` | sends the writes in batches, each exactly once |
//! | `report` | where a restore's lists go: to the terminal, or into a preview for the console |
//! | `get`, `past` | the command; the console's view of a moment |
//! | `blame` | for `doctor`: the client behind a known write |
//! | `compare` | for `doctor`: compares an observer's tree with what a client reads from the members |

mod accidents;
mod apply;
mod authors;
mod blame;
mod compare;
mod culprit;
mod get;
mod goal;
mod history;
mod included;
mod later_writes;
mod nodes;
mod numbers;
mod past;
mod plan;
mod report;
mod restore;
mod sources;
mod timeline;
mod writer;

pub use accidents::Change;
pub(crate) use blame::find_writers;
pub(crate) use compare::{Comparison, compare};
pub(crate) use culprit::Culprit;
pub use get::GetCommand;
pub use history::{Accident, Client, History, HistoryCommand, HistoryQuery};
pub use nodes::{data, kind_name};
pub use past::{Past, name_client, read_past};
pub use report::{List, Preview};
pub use restore::{RestoreCommand, preview_restore};

use crate::process::{Exit, Failure, print_json};
use crate::target::TargetError;
use crate::text::printable;
use std::io;
use zk_protocol::ids::Zxid;
use zk_protocol::moment::{Moment, Position};
use zk_protocol::paths;

#[derive(Debug, thiserror::Error)]
enum UndoError {
    #[error(transparent)]
    Target(#[from] TargetError),
    #[error("--server must not end with a path here; name the node by its full path")]
    Chroot,
    /// Here and below, the list has the reason of each source that failed.
    #[error("no member can provide this history{}", indent(.0))]
    Unavailable(Vec<String>),
    #[error("the history begins only at {}{}", .0, indent(.1))]
    TooEarly(Position, Vec<String>),
    #[error("this moment is in a gap of the history; the last one before the gap is {}{}", .0, indent(.1))]
    Gap(Position, Vec<String>),
    #[error("the history has no transaction {0}; `history` lists the zxids")]
    NoTransaction(Zxid),
    #[error("{0} is in the future")]
    Future(Moment),
    /// The path and a phrase.
    #[error("{} {}", printable(.0), .1)]
    NoNode(String, String),
    #[error(
        "nothing was changed: without a terminal, add --yes to restore or --dry-run to only compare"
    )]
    NeedsConsent,
    #[error("nothing was changed")]
    Declined,
    /// The nodes as a phrase, and lines of advice.
    #[error(
        "nothing was changed: the restore would delete or wind back later writes to {0}, which the \
         lines with `discard` list. An application that relies on them can lose data, also outside \
         of ZooKeeper.\n{1}To discard those writes, stop their clients and add --discard-later-writes"
    )]
    LaterWrites(String, String),
    /// What is missing, and what to do.
    #[error("{0}")]
    Partial(String),
    /// The node whose numbers show it.
    #[error(
        "all nodes are restored, but {0}: Apache's leader can't raise versions and sequence counters. A client \
         that remembers a version may overwrite newer data, and sequential names may repeat. Restart the \
         applications that use this subtree"
    )]
    LowVersions(String),
    #[error(
        "nothing was changed: no member at {0} confirms the session that --server opened. --server and --admin must name the same ensemble"
    )]
    OtherEnsemble(String),
    #[error("input or output failed: {0}")]
    Io(#[from] io::Error),
}

impl From<UndoError> for Failure {
    fn from(error: UndoError) -> Self {
        let exit = match &error {
            UndoError::Target(error) => error.exit(),
            UndoError::Chroot
            | UndoError::Future(_)
            | UndoError::NeedsConsent
            | UndoError::OtherEnsemble(_) => Exit::Usage,
            UndoError::Unavailable(_) => Exit::Unavailable,
            UndoError::TooEarly(..)
            | UndoError::Gap(..)
            | UndoError::NoTransaction(_)
            | UndoError::NoNode(..) => Exit::NotFound,
            UndoError::Partial(_) => Exit::Partial,
            UndoError::LowVersions(_) => Exit::LowVersions,
            UndoError::Declined | UndoError::LaterWrites(..) | UndoError::Io(_) => Exit::Failed,
        };
        Failure::new(exit, error)
    }
}

type Outcome<T = ()> = Result<T, UndoError>;

/// Puts each text on a line of its own, below the sentence before them.
fn indent(lines: &[String]) -> String {
    lines.iter().flat_map(|line| ["\n  ", line]).collect()
}

/// Parses the path of a node, and refuses `/zookeeper` and the nodes below it.
pub fn parse_path(text: &str) -> Result<String, String> {
    paths::validate(text).map_err(|error| error.to_string())?;
    if paths::is_same_or_below(text, "/zookeeper") {
        return Err("/zookeeper belongs to the ensemble itself".to_owned());
    }
    Ok(text.to_owned())
}
