//! Inputs and outputs of the state machine.

use super::batch::Batch;
use super::config::Config;
use super::message::{LeaderMessage, LearnerMessage};
use super::{LearnerConn, Notification};
use std::sync::Arc;
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::{Epoch, ServerId, Zxid};
use zk_protocol::server_list::Role;

/// An event.
#[derive(Debug)]
pub enum Input {
    /// Time has passed; see [`Zab::next_deadline`](super::Zab::next_deadline).
    Tick,
    /// A peer's election notification.
    Notification {
        /// The sender.
        from: ServerId,
        /// The message.
        notification: Notification,
    },
    /// A member's election port has refused or reset a new connection.
    ElectionRefused {
        /// That member.
        by: ServerId,
    },
    /// A learner has answered a [`LeaderMessage::Ping`].
    PingAnswered {
        /// Its connection.
        conn: LearnerConn,
        /// The round of that ping.
        round: i64,
    },
    /// Start a round of pings now. See [`Zab::is_confirmed`](super::Zab::is_confirmed).
    Confirm,
    /// A learner's message to this leader, or an observer's to this follower. The first one of a
    /// connection is [`LearnerMessage::Info`].
    FromLearner {
        /// Its connection.
        conn: LearnerConn,
        /// The message.
        message: LearnerMessage,
    },
    /// A learner is alive: it sent a message that does not concern consensus, or part of a message,
    /// or received more of a transfer ([`Output::SnapshotToLearner`], [`Output::LogToLearner`]).
    LearnerActive {
        /// Its connection.
        conn: LearnerConn,
    },
    /// A learner's heartbeat is overdue. It stays connected, but until it is active again, it keeps no
    /// leader from stepping down, and does not take over.
    LearnerSilent {
        /// Its connection.
        conn: LearnerConn,
    },
    /// A learner's connection ended.
    LearnerDisconnected {
        /// Its connection.
        conn: LearnerConn,
    },
    /// [`Output::SnapshotToLearner`] or [`Output::LogToLearner`] is complete.
    TransferSent {
        /// Its connection.
        conn: LearnerConn,
        /// The last position sent.
        zxid: Zxid,
    },
    /// The result of [`Output::SearchLog`].
    LogSearched {
        /// Its connection.
        conn: LearnerConn,
        /// Our last transaction up to `end`; `None` if the log does not go back that far, if the
        /// rest is too large compared with a snapshot, or if the disk is too slow.
        found: Option<Zxid>,
    },
    /// Accept only a snapshot from this leader. The history still counts for the leader's epoch.
    /// Report this before LEADERINFO.
    SnapshotWanted,
    /// [`Output::ConnectToLeader`] succeeded.
    LeaderConnected,
    /// A message from the leader, other than SNAP.
    FromLeader {
        /// The message.
        message: LeaderMessage,
    },
    /// [`LeaderMessage::Snap`] and the whole snapshot have arrived. Keep it until
    /// [`Output::InstallSnapshot`] or the end of the role.
    Snapshot {
        /// Its position.
        zxid: Zxid,
        /// The configuration in its `/zookeeper/config`. Boxed to keep all inputs small.
        config: Option<Box<Config>>,
    },
    /// The leader is alive: it sent a message that does not concern consensus, or more of its
    /// snapshot.
    LeaderActive,
    /// The connection to the leader ended.
    LeaderDisconnected,
    /// [`Output::ConnectToLeader`] failed, or the leader has sent nothing on the new connection.
    LeaderUnreachable {
        /// It has refused or reset the connection. Otherwise it was silent.
        is_refused: bool,
    },
    /// The log is durable up to here.
    Persisted {
        /// The last durable transaction.
        zxid: Zxid,
    },
    /// Transactions to broadcast, at the positions that [`Zab::next_zxid`](super::Zab::next_zxid)
    /// has returned since the last step.
    Propose(Batch),
    /// A client's sync has reached this leader. Unless the role ends, [`Output::SyncsComplete`] follows
    /// between the COMMIT of the last proposal and that of the next one.
    Sync,
    /// Hand over leadership: commit what is proposed, then vote for the follower that has most of
    /// it. Ignored if the other members could not continue. Otherwise the role ends within a tick.
    HandOver,
    /// [`Output::Truncate`] succeeded. Until then, the log may need the proposed configuration.
    Truncated,
    /// [`Output::Truncate`] is impossible: treat the disk as empty and request a snapshot from the
    /// leader.
    HistoryUnusable,
    /// Give up the current role and start an election.
    StepDown {
        /// Why, for the log.
        reason: &'static str,
    },
}

/// An action. Execute all of them in order.
#[derive(Debug, PartialEq, Eq)]
pub enum Output {
    /// Send an election notification. It replaces an older one that is not sent yet.
    Notify {
        /// The receiver.
        to: ServerId,
        /// The message. Boxed, because every output takes as much memory as the largest one.
        notification: Box<Notification>,
    },
    /// The current role ends: stop serving, close all connections to learners and the leader. An
    /// election starts, or a reconfiguration names the next leader.
    Looking {
        /// Why the last role ended.
        reason: String,
    },
    /// This leader accepts no more proposals. [`Output::Looking`] follows within a tick.
    HandOverStarted,
    /// This member leads: accept learners.
    Lead,
    /// Close the existing connection to a leader, connect to this one and report
    /// [`Input::LeaderConnected`] or [`Input::LeaderUnreachable`]. Retry for a while before the
    /// latter: the leader may learn of its election later than we do. Source: `Learner.java`
    /// connectToLeader.
    ConnectToLeader {
        /// The leader.
        leader: ServerId,
    },
    /// Send to the leader.
    ToLeader(LearnerMessage),
    /// Send to a learner.
    ToLearner {
        /// Its connection.
        conn: LearnerConn,
        /// The message.
        message: LeaderMessage,
    },
    /// Send SNAP and the tree with exactly the transactions delivered so far. A leader that does
    /// not serve yet first writes its proposed, or else its active configuration to the tree.
    /// Report progress as [`Input::LearnerActive`] and the end as [`Input::TransferSent`].
    SnapshotToLearner {
        /// Its connection.
        conn: LearnerConn,
        /// The tree's position.
        zxid: Zxid,
    },
    /// Find the last transaction up to `end` in the log on disk, and whether the rest is small
    /// enough to send. Report [`Input::LogSearched`].
    SearchLog {
        /// Its connection.
        conn: LearnerConn,
        /// The end of the learner's log.
        end: Zxid,
        /// The log is known to be complete after this position.
        log_from: Zxid,
        /// The dialect of its link.
        dialect: Dialect,
    },
    /// Send the committed and durable transactions after `after` from the log on disk: PROPOSAL and
    /// COMMIT, or INFORM to an observer. Report progress as [`Input::LearnerActive`] and the last
    /// position sent as [`Input::TransferSent`]. Close the connection if the log does not continue
    /// there.
    LogToLearner {
        /// Its connection.
        conn: LearnerConn,
        /// Its role.
        role: Role,
        /// The last position that it was sent.
        after: Zxid,
        /// As in [`Output::SearchLog`].
        log_from: Zxid,
    },
    /// Close a learner's connection.
    CloseLearner {
        /// Its connection.
        conn: LearnerConn,
        /// Why.
        reason: DisconnectReason,
    },
    /// Make `acceptedEpoch` durable before sending any later message.
    WriteAcceptedEpoch(Epoch),
    /// Make `currentEpoch` durable before sending any later message.
    WriteCurrentEpoch(Epoch),
    /// Append to the log and report [`Input::Persisted`] once durable.
    Append(Batch),
    /// Truncate the log, make the rest durable and report [`Input::Truncated`] before any other
    /// input. Report no more [`Input::Persisted`] for earlier appends: the same positions may be
    /// appended again and would count as durable.
    Truncate {
        /// The last position to keep.
        to: Zxid,
        /// Delivered transactions are removed: reload the tree from disk.
        reload: bool,
    },
    /// Replace tree and log by the snapshot that came with SNAP, and make it durable before sending
    /// any later message. Report no more [`Input::Persisted`] for earlier appends.
    InstallSnapshot {
        /// Its position.
        zxid: Zxid,
    },
    /// Apply transactions to the tree. After [`Output::Serve`], they are committed. Before it, they are
    /// only the elected leader's history, which a later leader can still truncate.
    ///
    /// A proposal that was followed by [`Input::Sync`] is the last of its batch.
    Deliver(Batch),
    /// Answer the oldest syncs. No later leader had committed anything when they arrived.
    SyncsComplete {
        /// Their number.
        count: usize,
    },
    /// The proposed configurations, oldest first. Store them in place of the earlier ones, after
    /// earlier writes and before later appends and writes. Keep each until it or a newer one is active.
    ConfigsProposed(Vec<Arc<Config>>),
    /// A configuration that a peer reports as proposed, or `None` if it is obsolete. Connect to its
    /// members too, but do not store it.
    ConfigReported(Option<Arc<Config>>),
    /// The new active configuration. Store it in place of the last one before later appends and
    /// writes, and connect to its members.
    ConfigActivated(Arc<Config>),
    /// Serve clients from now on.
    Serve,
    /// Answer the leader's ping. The fields are those of [`LeaderMessage::Ping`].
    AnswerPing {
        /// To be returned.
        round: i64,
        /// Whether the answer must report the active sessions.
        wants_report: bool,
    },
}

/// Why a learner's connection is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DisconnectReason {
    /// This member neither leads nor serves this learner as an observer master.
    #[error("this member does not lead")]
    NotLeading,
    /// The learner has a newer connection.
    #[error("the member has reconnected")]
    Reconnected,
    /// The learner would have won the election.
    #[error("the learner's history is ahead of this member's")]
    NewerHistory,
    /// The learner knows a later reconfiguration.
    #[error("the learner's configuration is newer than this member's")]
    NewerConfig,
    /// The learner knows a later leader.
    #[error("the learner accepted a later epoch than this member's")]
    NewerEpoch,
    /// The follower answers pings, but acknowledges no proposals.
    #[error("the follower acknowledged no proposal for syncLimit: its disk may be slow")]
    Lagging,
    /// A synchronised learner has timed out.
    #[error("the learner sent nothing for syncLimit")]
    Silent,
    /// A learner has timed out before it was synchronised.
    #[error("the learner sent nothing for initLimit while it was synchronising")]
    SilentDuringSync,
    /// The learner reconnects and tries again. Source: `LearnerSyncThrottler.java` beginSync.
    #[error("too many learners are being synchronised")]
    TooManySyncs,
    /// The learner must start its synchronisation again.
    #[error("the configuration changed while the learner was synchronising")]
    Reconfigured,
    /// A second FOLLOWERINFO or OBSERVERINFO.
    #[error("the learner registered twice")]
    RegisteredTwice,
    /// An ACKEPOCH that answers no LEADERINFO.
    #[error("the learner sent an unexpected ACKEPOCH")]
    UnexpectedEpochAck,
    /// An ACK that does not fit the learner's stage.
    #[error("the learner sent an unexpected ACK")]
    UnexpectedAck,
    /// An ACK beyond the last proposal.
    #[error("the learner acknowledged a zxid that it was not sent")]
    AckOfUnsent,
}
