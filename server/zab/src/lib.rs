//! ZAB, ZooKeeper's atomic broadcast, as a state machine: election, discovery, synchronisation and
//! broadcast. This crate uses no socket, file, clock or random number. Transactions are opaque bytes.
//!
//! ```text
//!            Input                          Output (in order)
//!  network ─────────┐                  ┌──> notifications, packets
//!  disk    ─────────┤──> Zab::step ────┤──> append, truncate, epoch files, snapshot
//!  time    ─────────┤                  ├──> deliver (committed, to the tree)
//!  clients ─────────┘                  └──> role and serving changes
//! ```
//!
//! The caller executes the outputs strictly in order: an epoch file is durable before the next packet
//! is sent.
//!
//! | module | content |
//! | --- | --- |
//! | `consensus` | [`Zab`] and its invariants. Begin with `io`, which has [`Input`] and [`Output`] |
//! | `consensus::{history, config}` | what is logged, durable and committed; the active and the proposed members |
//! | `consensus::{election, leader, learner}` | the three phases of a member |
//! | `consensus::reachability` | which members can win an election if some links are broken |
//! | `consensus::{learners, sync, observer_master}` | how a leader or follower synchronises its learners |
//! | [`wire`] | the messages as bytes: Apache's formats, and Zabra's extensions |
//! | [`shutdown_permission`] | which members may stop without a loss of the quorum |
//!
//! An ensemble of one member elects itself, and commits a transaction once it is durable:
//!
//! ```
//! use zk_protocol::ids::{Epoch, ServerId, Zxid};
//! use zk_protocol::server_list::Membership;
//! use zk_zab::*;
//!
//! let me = ServerId(1);
//! let config = Config::fixed(Membership::new([me], []));
//! # let settings = ZabSettings {
//! #     me, config, proposed_configs: vec![], reconfig_enabled: false, codec: Codec::NONE,
//! #     tick_ms: 2000, init_limit: 5, sync_limit: 2, recent_max: 500, recent_bytes_max: 1 << 20,
//! #     sync: SyncSettings::default(), counter_max: Zxid::COUNTER_MAX,
//! #     leader_timeout_ms: 1250, dialect: zk_protocol::dialect::Dialect::OWN,
//! # };
//! # let disk = DurableState {
//! #     accepted_epoch: Epoch(0), current_epoch: Epoch(0), last_logged: Some(Zxid::ZERO),
//! #     recent: Vec::new(), log_from: Zxid::ZERO,
//! # };
//! let mut out = Vec::new();
//! let mut zab = Zab::new(settings, disk, NowMs(0), &mut out);
//! let now = zab.next_deadline();
//! zab.step(now, Input::Tick, &mut out);
//! assert_eq!(zab.state(), ZabState::Leading { serving: true });
//!
//! let zxid = zab.next_zxid(0).expect("a leader that serves");
//! let batch = Batch::from(Entry { zxid, payload: "a transaction".into() });
//! zab.step(now, Input::Propose(batch.clone()), &mut out);
//! assert_eq!(out.pop(), Some(Output::Append(batch.clone())));
//! zab.step(now, Input::Persisted { zxid }, &mut out);
//! assert_eq!(out.pop(), Some(Output::Deliver(batch)));
//! ```

// No I/O, clock or randomness: see `clippy.toml`.
#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

mod consensus;
pub mod shutdown_permission;
pub mod wire;

pub use consensus::*;
