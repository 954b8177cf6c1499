//! The shell's commands and their arguments. Source of zkCli's: the classes in `zookeeper/cli`.

use super::acl::AclList;
use crate::arguments::zxid;
use crate::target::ConnectString;
use clap::builder::BoolishValueParser;
use clap::{Arg, ArgAction, ArgGroup, Args, Parser, Subcommand, ValueEnum, value_parser};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use zk_protocol::ids::Zxid;
use zk_protocol::paths;
use zk_protocol::paths::PathError;

#[derive(Parser)]
#[command(multicall = true, help_template = "{subcommands}")]
pub(super) enum Line {
    #[command(flatten)]
    Command(Command),
    /// Add an identity to the session.
    Addauth {
        /// The scheme, usually digest.
        scheme: String,
        /// For digest, NAME:PASSWORD.
        auth: Option<String>,
    },
    /// Remove the session's watches on a node.
    Removewatches(RemoveWatches),
    /// Turn the printing of watch events on or off.
    Printwatches {
        #[arg(value_name = "on|off", action = ArgAction::Set, value_parser = BoolishValueParser::new(), hide_possible_values = true)]
        on: Option<bool>,
    },
    /// Open a new session, at the same servers or at others.
    Connect {
        #[arg(value_name = "HOST:PORT,...", value_parser = ConnectString::parse)]
        servers: Option<ConnectString>,
    },
    /// Close the session.
    Close,
    /// List the commands since the start of the shell.
    History,
    /// Repeat a command of the history.
    Redo { number: usize },
    /// Close the session and exit.
    #[command(alias = "exit")]
    Quit,
}

/// The commands that are also useful as the only one of a session.
#[derive(Subcommand)]
pub(super) enum Command {
    /// List the children of a node.
    Ls {
        #[command(flatten)]
        node: Node,
        #[command(flatten)]
        read: ReadOptions,
        /// List the paths of the whole subtree.
        #[arg(short = 'R', conflicts_with = "stat")]
        recursive: bool,
    },
    /// Print the data of a node.
    Get(Get),
    /// Print the versions, times and sizes of a node.
    Stat {
        #[command(flatten)]
        node: Node,
        /// Watch for the node's creation or next change.
        #[arg(short)]
        watch: bool,
    },
    /// Create a node.
    #[command(disable_help_flag = true, arg = help_without_short())]
    Create(Create),
    /// Replace the data of a node.
    #[command(disable_help_flag = true, arg = help_without_short())]
    Set(Set),
    /// Delete a node without children.
    Delete {
        #[command(flatten)]
        node: Node,
        #[command(flatten)]
        expected: Expected,
    },
    /// Delete a subtree. On a terminal, asks first and prints how to undo it.
    Deleteall {
        #[command(flatten)]
        node: Node,
        /// How many requests to send at once.
        #[arg(short, default_value = "100")]
        batch: NonZeroUsize,
        /// Do not ask.
        #[arg(short, long)]
        yes: bool,
    },
    /// Draw a subtree.
    Tree {
        #[command(flatten)]
        root: Root,
        /// Show only this many levels.
        #[arg(short, long)]
        depth: Option<usize>,
    },
    /// List the nodes of a subtree that meet all conditions.
    Find(Find),
    /// Print the bytes of data and the number of nodes of subtrees, largest first.
    Du {
        #[command(flatten)]
        root: Root,
        /// List subtrees down to this level.
        #[arg(short, long, default_value_t = 1)]
        depth: usize,
    },
    /// Write a subtree as JSON, without ephemeral nodes and /zookeeper.
    Export(Export),
    /// Create the nodes of an export at a path. Deletes nothing.
    Import(Import),
    /// Compare a subtree with another one, or with an export.
    Diff(Diff),
    /// Print the access control list of a node.
    #[command(name = "getAcl")]
    GetAcl {
        #[command(flatten)]
        node: Node,
        /// Also print the node's stat.
        #[arg(short)]
        stat: bool,
    },
    /// Replace the access control list of a node.
    #[command(name = "setAcl")]
    SetAcl(SetAcl),
    /// Count the nodes below a node.
    #[command(name = "getAllChildrenNumber")]
    GetAllChildrenNumber(Node),
    /// List the session's ephemeral nodes whose paths have this prefix.
    #[command(name = "getEphemerals")]
    GetEphemerals(Root),
    /// Print all changes of a node or subtree from now on.
    #[command(name = "addWatch")]
    AddWatch {
        #[command(flatten)]
        node: Node,
        /// Whether to watch the node or its subtree.
        #[arg(short, ignore_case = true, default_value = "PERSISTENT_RECURSIVE")]
        mode: WatchMode,
    },
    /// Wait until the server has the leader's committed transactions.
    Sync(Root),
    /// Limit the nodes or bytes of a subtree.
    Setquota(SetQuota),
    /// Print the quota of a subtree and its use.
    Listquota(Node),
    /// Remove a quota, or some of its limits.
    Delquota(DelQuota),
    /// Print the members of the ensemble.
    Config {
        #[command(flatten)]
        read: ReadOptions,
        /// Print only the configuration's version and the connect string.
        #[arg(short)]
        clients: bool,
    },
    /// Change the members of the ensemble.
    Reconfig(Reconfig),
    /// Print the session's identities.
    Whoami,
    /// Print the version of this program.
    Version,
}

/// The option `--help` without `-h`. With `-h`, data such as `-host` would print the help and
/// succeed without a write.
fn help_without_short() -> Arg {
    let option = Arg::new("help").long("help").help("Print help");
    option.action(ArgAction::Help)
}

impl Command {
    /// How many events the command waits for if it is the only one of its session.
    pub(super) fn awaited_events(&self) -> usize {
        match self {
            Self::Ls { read, .. } | Self::Get(Get { read, .. }) | Self::Config { read, .. } => {
                read.watch.into()
            }
            Self::Stat { watch, .. } => (*watch).into(),
            Self::AddWatch { .. } => usize::MAX,
            _ => 0,
        }
    }
}

#[derive(Args)]
pub(super) struct Node {
    /// The node's absolute path.
    #[arg(value_parser = path)]
    pub(super) path: String,
}

#[derive(Args)]
pub(super) struct Root {
    /// The subtree's absolute path.
    #[arg(value_parser = path, default_value = "/")]
    pub(super) path: String,
}

#[derive(Args)]
pub(super) struct ReadOptions {
    /// Also print the node's stat.
    #[arg(short)]
    pub(super) stat: bool,
    /// Watch for the next change.
    #[arg(short)]
    pub(super) watch: bool,
}

#[derive(Args)]
pub(super) struct Expected {
    /// Fail unless this is the current version. -1 is any version.
    #[arg(short, default_value_t = -1, allow_negative_numbers = true)]
    pub(super) version: i32,
}

#[derive(Args)]
pub(super) struct Get {
    #[command(flatten)]
    pub(super) node: Node,
    #[command(flatten)]
    pub(super) read: ReadOptions,
    /// Print the data in base64.
    #[arg(short)]
    pub(super) base64: bool,
    /// Print the data as a hex dump.
    #[arg(short = 'x', conflicts_with = "base64")]
    pub(super) hex: bool,
}

#[derive(Args)]
pub(super) struct Create {
    /// The node's absolute path. With -s, its prefix.
    pub(super) path: String,
    /// The node's data.
    #[arg(allow_negative_numbers = true)]
    pub(super) data: Option<String>,
    /// The access control list: SCHEME:ID:PERMISSIONS,...
    #[arg(default_value = "world:anyone:cdrwa")]
    pub(super) acl: AclList,
    /// Append a sequence number to the name.
    #[arg(short)]
    pub(super) sequential: bool,
    /// Delete the node when the session ends.
    #[arg(short)]
    pub(super) ephemeral: bool,
    /// Delete the node after its last child.
    #[arg(short, conflicts_with_all = ["sequential", "ephemeral", "ttl"])]
    pub(super) container: bool,
    /// Delete the node once it has no children and is unchanged for this long.
    #[arg(short, value_name = "MILLISECONDS", conflicts_with = "ephemeral", value_parser = value_parser!(i64).range(1..))]
    pub(super) ttl: Option<i64>,
    /// Also create missing parents, with the same access control list.
    #[arg(short)]
    pub(super) parents: bool,
}

#[derive(Args)]
pub(super) struct Set {
    #[command(flatten)]
    pub(super) node: Node,
    /// The new data.
    #[arg(allow_negative_numbers = true, required_unless_present = "file")]
    pub(super) data: Option<String>,
    /// Read the data from a file.
    #[arg(short, long, conflicts_with_all = ["data", "base64"])]
    pub(super) file: Option<PathBuf>,
    /// The data is in base64.
    #[arg(short)]
    pub(super) base64: bool,
    /// Print the node's new stat.
    #[arg(short)]
    pub(super) stat: bool,
    #[command(flatten)]
    pub(super) expected: Expected,
}

#[derive(Args)]
pub(super) struct SetAcl {
    #[command(flatten)]
    pub(super) node: Node,
    /// The access control list: SCHEME:ID:PERMISSIONS,...
    pub(super) acl: AclList,
    /// Change the whole subtree.
    #[arg(short = 'R')]
    pub(super) recursive: bool,
    /// Print the node's new stat.
    #[arg(short)]
    pub(super) stat: bool,
    #[command(flatten)]
    pub(super) expected: Expected,
}

#[derive(Args)]
pub(super) struct Find {
    #[command(flatten)]
    pub(super) root: Root,
    /// The node's name matches this pattern with * and ?.
    #[arg(long, value_name = "PATTERN")]
    pub(super) name: Option<String>,
    /// The data contains this text.
    #[arg(long, value_name = "TEXT")]
    pub(super) data: Option<String>,
    /// The node is ephemeral.
    #[arg(long)]
    pub(super) ephemeral: bool,
    /// The data has at least this many bytes.
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    pub(super) min_bytes: i32,
    /// The node has at least this many children.
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    pub(super) min_children: i32,
}

#[derive(Args)]
pub(super) struct Export {
    #[command(flatten)]
    pub(super) node: Node,
    /// A new file. Default: standard output.
    pub(super) file: Option<PathBuf>,
    /// Leave out the access control lists.
    #[arg(long)]
    pub(super) no_acl: bool,
}

#[derive(Args)]
pub(super) struct Import {
    #[command(flatten)]
    pub(super) node: Node,
    /// The export. /dev/stdin is standard input.
    pub(super) file: PathBuf,
    /// Change existing nodes that differ from the export.
    #[arg(long)]
    pub(super) overwrite: bool,
    /// Ignore the export's access control lists. Everybody may read and change the new nodes.
    #[arg(long)]
    pub(super) no_acl: bool,
}

#[derive(Args)]
pub(super) struct Diff {
    #[command(flatten)]
    pub(super) node: Node,
    /// The other subtree's absolute path.
    #[arg(value_parser = path, required_unless_present = "file")]
    pub(super) other: Option<String>,
    /// Compare with this export.
    #[arg(short, long, conflicts_with = "other")]
    pub(super) file: Option<PathBuf>,
    /// Ignore the access control lists.
    #[arg(long)]
    pub(super) no_acl: bool,
}

/// Source of the numbers: `AddWatchMode.java`.
#[derive(Clone, Copy, ValueEnum)]
#[value(rename_all = "SCREAMING_SNAKE_CASE")]
pub(super) enum WatchMode {
    Persistent = 0,
    PersistentRecursive = 1,
}

#[derive(Args)]
pub(super) struct RemoveWatches {
    #[command(flatten)]
    pub(super) node: Node,
    /// Only the watch on the children.
    #[arg(short, group = "kind")]
    pub(super) children: bool,
    /// Only the watch on the data.
    #[arg(short, group = "kind")]
    pub(super) data: bool,
    /// Only the persistent watch.
    #[arg(short, group = "kind")]
    pub(super) persistent: bool,
    /// Only the persistent recursive watch.
    #[arg(short, group = "kind")]
    pub(super) recursive: bool,
    /// All watches, which is the default.
    #[arg(short, group = "kind")]
    all: bool,
}

#[derive(Args)]
#[command(group = ArgGroup::new("limit").required(true).multiple(true))]
pub(super) struct SetQuota {
    #[command(flatten)]
    pub(super) node: Node,
    /// The soft limit on nodes.
    #[arg(short, group = "limit", value_parser = value_parser!(i64).range(1..))]
    pub(super) nodes: Option<i64>,
    /// The soft limit on bytes.
    #[arg(short, group = "limit", value_parser = value_parser!(i64).range(0..))]
    pub(super) bytes: Option<i64>,
    /// The hard limit on nodes. Hard limits need servers with enforceQuota=true.
    #[arg(short = 'N', group = "limit", value_parser = value_parser!(i64).range(1..))]
    pub(super) hard_nodes: Option<i64>,
    /// The hard limit on bytes.
    #[arg(short = 'B', group = "limit", value_parser = value_parser!(i64).range(0..))]
    pub(super) hard_bytes: Option<i64>,
}

#[derive(Args)]
pub(super) struct DelQuota {
    #[command(flatten)]
    pub(super) node: Node,
    /// Only the soft limit on nodes.
    #[arg(short)]
    pub(super) nodes: bool,
    /// Only the soft limit on bytes.
    #[arg(short)]
    pub(super) bytes: bool,
    /// Only the hard limit on nodes.
    #[arg(short = 'N')]
    pub(super) hard_nodes: bool,
    /// Only the hard limit on bytes.
    #[arg(short = 'B')]
    pub(super) hard_bytes: bool,
}

#[derive(Args)]
#[command(group = ArgGroup::new("change").required(true).multiple(true))]
pub(super) struct Reconfig {
    /// Members to add or change: server.ID=HOST:PORT:PORT;PORT,...
    #[arg(long, group = "change", value_name = "MEMBERS")]
    pub(super) add: Option<String>,
    /// Members to remove: ID,...
    #[arg(long, group = "change", value_name = "IDS")]
    pub(super) remove: Option<String>,
    /// All members of the new configuration.
    #[arg(long, group = "change", conflicts_with_all = ["add", "remove"])]
    pub(super) members: Option<String>,
    /// A file with all members of the new configuration.
    #[arg(long, group = "change", conflicts_with_all = ["add", "remove", "members"])]
    pub(super) file: Option<PathBuf>,
    /// Fail unless this hexadecimal number is the configuration's version.
    #[arg(short, value_parser = zxid)]
    pub(super) version: Option<Zxid>,
    /// Also print the stat of /zookeeper/config.
    #[arg(short)]
    pub(super) stat: bool,
}

fn path(text: &str) -> Result<String, PathError> {
    paths::validate(text).map(|()| text.to_owned())
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("a quotation mark is not closed")]
pub(super) struct OpenQuote {
    pub(super) position: usize,
}

/// Splits a line as zkCli does. A quotation mark is special only at the start of a word, and a
/// backslash never, so that `{"a":"\n"}` is stored unchanged.
pub(super) fn split(line: &str) -> Result<Vec<&str>, OpenQuote> {
    let (mut words, mut rest) = (Vec::new(), line.trim_ascii_start());
    while let Some(first) = rest.chars().next() {
        let position = line.len() - rest.len();
        let (word, after) = match first {
            '"' | '\'' => rest[1..].split_once(first).ok_or(OpenQuote { position })?,
            _ => rest.split_once(|c: char| c.is_ascii_whitespace()).unwrap_or((rest, "")),
        };
        words.push(word);
        rest = after.trim_ascii_start();
    }
    Ok(words)
}

/// Whether a line must stay out of the history. Matches words anywhere, to cover typing errors.
pub(super) fn is_private(line: &str) -> bool {
    let line = line.to_lowercase();
    let words = ["addauth", "digest", "passw", "secret"];
    line.starts_with(' ') || words.iter().any(|word| line.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_has_examples_that_parse() {
        crate::command_line::assert_examples_parse::<Line>("");
    }

    #[test]
    fn quotes_are_special_only_at_the_start_of_a_word() {
        let words = split(r#" set '/a b' {"a":"\n"} "" #1 "#).unwrap();
        assert_eq!(words, ["set", "/a b", r#"{"a":"\n"}"#, "", "#1"]);
        assert_eq!(split("ls '/a"), Err(OpenQuote { position: 3 }));
    }

    #[test]
    fn only_ascii_whitespace_separates_words() {
        let words = split("set\t/a\u{a0} \u{3000}b").unwrap();
        assert_eq!(words, ["set", "/a\u{a0}", "\u{3000}b"]);
    }
}
