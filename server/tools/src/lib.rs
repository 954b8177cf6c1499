//! Joins the commands of `zk_commands` and the console of `zk_console`. [`Tool`] lists those that both
//! programs have: `zabra`, which reaches members by their addresses, and `kubectl-zk` ([`plugin`]), which
//! reaches a ZooKeeperCluster through kubectl.
//!
//! ```
//! use clap::{CommandFactory, Parser};
//! use zk_commands::{doctor::PluginOptions, target::ClusterOptions};
//! use zk_tools::Tool;
//!
//! #[derive(Parser)]
//! struct Program {
//!     #[command(subcommand)]
//!     tool: Tool<ClusterOptions, PluginOptions>,
//! }
//!
//! let Program { tool } = Program::parse_from(["zk", "doctor", "--manifest", "missing.yaml"]);
//! let failure = tool.execute(Program::command).unwrap_err();
//! assert!(failure.message.starts_with("can't read missing.yaml"));
//! ```

pub mod plugin;
mod tool;

pub use tool::Tool;
