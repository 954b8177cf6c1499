//! The bodies of the AdminServer's pages that our own programs read. The server writes these types
//! (`server/src/admin`), and the operator and the tools read them. This crate does no I/O and reads
//! no clock. Apache ZooKeeper's commands are not here.
//!
//! | module | page |
//! | --- | --- |
//! | [`member`] | `GET /member`: a member's state. It explains how to add a field |
//! | [`archive`], [`disk`], [`memory`], [`observation`], [`settings`] | parts of `/member` |
//! | [`leave`] | `POST /leave`: whether a member may stop |
//! | [`commands`] | what all commands share, and those with short answers |
//! | [`usage`] | `/commands/usage`: the sources of a member's load |
//! | [`history`] | the streams of `/commands/history` and `/commands/session_journal` |
//!
//! [`api_group`] has the Kubernetes API group, which the operator and the tools share as well.
//!
//! During a rolling upgrade, the writer and the reader are different builds. So readers ignore
//! unknown fields, a new field needs a default, and [`OrUnknown`] keeps an enum's unknown values.
//!
//! ```
//! use zk_admin_api::member::{MemberReport, MemberState};
//!
//! let page = r#"{
//!     "serverId": 2, "state": "following", "role": "participant", "serving": true,
//!     "version": "3.9.7-0.1.0", "lastZxid": "0x100000007", "configVersion": "0x100000000",
//!     "plaintextClients": 0, "peerTls": "required", "certificates": {}, "ofALaterBuild": 1
//! }"#;
//! let report: MemberReport = serde_json::from_str(page)?;
//! assert_eq!(report.state, MemberState::Following);
//! assert_eq!(report.last_zxid.counter(), 7);
//! # Ok::<(), serde_json::Error>(())
//! ```

// No I/O, clock or randomness: see `clippy.toml`.
#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

pub mod api_group;
pub mod archive;
pub mod commands;
pub mod disk;
pub mod history;
pub mod kerberos;
pub mod leave;
pub mod member;
pub mod memory;
pub mod observation;
mod or_unknown;
pub mod settings;
pub mod usage;

pub use or_unknown::OrUnknown;
