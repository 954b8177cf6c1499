//! Messages about the log between a leader and its learners, decoded. `wire` has those
//! about clients (REQUEST, REVALIDATE, SYNC). Source: `Leader.java` packet types, `Learner.java`,
//! `LearnerHandler.java`.

use super::batch::Batch;
use bytes::Bytes;
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::{Epoch, ServerId, Zxid};
use zk_protocol::server_list::Role;

/// From a learner to its leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LearnerMessage {
    /// FOLLOWERINFO or OBSERVERINFO: the learner registers.
    Info {
        /// The learner.
        id: ServerId,
        /// FOLLOWERINFO for a participant, OBSERVERINFO for an observer.
        role: Role,
        /// The newest epoch that it accepted.
        accepted_epoch: Epoch,
        /// The version of its configuration.
        config_version: i64,
        /// What it can do.
        dialect: Dialect,
    },
    /// ACKEPOCH.
    AckEpoch {
        /// The end of its log, `None` for a disk never initialised (-1 on the wire).
        last_logged: Option<Zxid>,
        /// Its current epoch; `None` (-1 on the wire) if it had already accepted the proposed
        /// epoch, so that its vote is not counted twice.
        current_epoch: Option<Epoch>,
    },
    /// ACK of a proposal and of all before it. With the epoch's first zxid, it acknowledges
    /// NEWLEADER or UPTODATE.
    Ack {
        /// The acknowledged position.
        zxid: Zxid,
    },
}

/// From a leader to a learner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaderMessage {
    /// LEADERINFO: proposes an epoch.
    Info {
        /// The new epoch.
        epoch: Epoch,
        /// What the sender can do.
        dialect: Dialect,
    },
    /// DIFF: the transactions that follow continue the learner's log.
    Diff {
        /// The leader's last committed transaction.
        zxid: Zxid,
    },
    /// TRUNC: truncate the log.
    Trunc {
        /// The last position to keep.
        zxid: Zxid,
    },
    /// SNAP: the whole tree follows, not as packets.
    Snap {
        /// The tree's position.
        zxid: Zxid,
    },
    /// A PROPOSAL for each of these transactions: append them.
    Proposals(Batch),
    /// COMMIT: this proposal and all before it are on a quorum's disks.
    Commit {
        /// The proposal.
        zxid: Zxid,
    },
    /// COMMITANDACTIVATE: this reconfiguration is durable on quorums of the old and the new
    /// configuration; activate it.
    CommitAndActivate {
        /// The proposal.
        zxid: Zxid,
        /// The leader from now on.
        leader: ServerId,
    },
    /// INFORM: proposal and commit in one, for observers.
    Inform {
        /// Its position.
        zxid: Zxid,
        /// Its bytes.
        payload: Bytes,
    },
    /// INFORMANDACTIVATE: proposal and commit of a reconfiguration, for observers.
    InformAndActivate {
        /// Its position.
        zxid: Zxid,
        /// Its bytes.
        payload: Bytes,
        /// The leader from now on.
        leader: ServerId,
    },
    /// NEWLEADER: the learner has the leader's history and acknowledges once it is durable.
    NewLeader {
        /// The first zxid of the epoch.
        zxid: Zxid,
        /// The configuration as text.
        config_text: String,
    },
    /// UPTODATE: a quorum is synchronised; start serving.
    UpToDate,
    /// PING, or a heartbeat between Zabra's members. The answer confirms that the learner still follows
    /// this leader.
    Ping {
        /// A number that the learner returns unchanged. Zabra counts its rounds of pings from 1, and a
        /// Java leader sends its last proposal (`LearnerHandler.java` ping).
        round: i64,
        /// The answer must report the learner's active sessions. Apache's learners always do.
        wants_report: bool,
    },
}
