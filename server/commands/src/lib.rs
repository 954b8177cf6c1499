//! The commands for people who run an ensemble, and the queries behind them, which the console uses too.
//! They are only clients: they read no data directory, know no consensus, and run on Linux and macOS. The
//! server's program passes in what only it has: TLS, and `doctor`'s access to a data directory.
//!
//! | module | content |
//! | --- | --- |
//! | [`command_line`] | options in any position, and the examples of all commands |
//! | [`target`] | finds ensembles and members, reads their pages, opens sessions, and writes commands to paste |
//! | [`discovery`] | asks an ensemble for its members, for `zabra observe` |
//! | [`shell`] | reads and changes nodes |
//! | [`top`] | shows the load |
//! | [`doctor`] | finds problems |
//! | [`undo`] | `history`, `restore` and `get` |
//! | [`session_key`] | `change-session-key` |
//! | [`actions`] | only in the plugin: `restart`, `hand-over`, `backup` and `annotate` |
//! | [`cluster`] | only in the plugin: `status`, `logs` and `report` |
//! | [`gzip`] | unpacks a node's data for display |
//! | `terminal` | colours and confirmations |
//! | `manifest_file` | reads the manifest that `diff` and `doctor` take |
//! | [`manuals`] | completions and man pages |
//! | [`arguments`], [`process`], [`state_dir`], [`text`] | what the server's own commands use, too |

pub mod actions;
pub mod arguments;
pub mod cluster;
pub mod command_line;
pub mod discovery;
pub mod doctor;
pub mod gzip;
mod manifest_file;
pub mod manuals;
pub mod process;
pub mod session_key;
pub mod shell;
pub mod state_dir;
pub mod target;
mod terminal;
pub mod text;
pub mod top;
pub mod undo;
