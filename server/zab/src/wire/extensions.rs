//! The packets that Apache's server does not have. `docs/inside/formats.md` has the rule for changes,
//! and `docs/inside/design.md` says why they keep sessions safe.
//!
//! A reader ignores the bytes after the fields that it knows, so a later version can append more.

use super::packet::{PacketType, QuorumPacket};
use crate::consensus::LearnerConn;
use std::num::NonZeroU64;
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::{Epoch, SessionId, Zxid};
use zk_protocol::jute::{JuteError, Reader, Writer};

/// Stands for a number that is absent.
const NONE: i64 = -1;

/// HEARTBEAT from a leader, or from a follower to its observer. It overtakes all other packets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderHeartbeat {
    /// `None` if it needs no answer.
    pub ping: Option<Ping>,
    /// The leader's session clock, in milliseconds.
    pub stamp: i64,
    /// The last transaction that the leader has committed.
    pub committed: Zxid,
    /// What all voters can do. Any dialect of Apache's arrives as [`Dialect::Apache34`].
    pub voters: Dialect,
    /// What a follower must remember before it answers. Their ends count from `stamp`.
    pub leases: Leases,
    /// The answers to the oldest [`Report`]s that have none yet.
    pub grants: Vec<Grant>,
    /// A member of the configuration is not in sync with the leader, so the others get its clients.
    pub is_member_missing: bool,
}

/// The fields of [`LeaderMessage::Ping`](crate::LeaderMessage::Ping).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct Ping {
    pub round: i64,
    pub wants_report: bool,
}

/// The leases of sessions, as a leader tells them to its followers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Leases {
    /// Those of all sessions. They replace what the follower knows.
    All(Vec<SessionLease>),
    /// Those that were renewed since the last heartbeat.
    Renewed(Vec<SessionLease>),
}

/// Until when any member may answer a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionLease {
    /// The session.
    pub session: SessionId,
    /// Milliseconds from a time that the message names. Negative if the lease has ended by then.
    pub end_ms: i32,
    /// The one member that may answer the session after a certain time, and that time. It counts as
    /// `end_ms` does. That member has reported all its later answers, or will report them again.
    pub holder: Option<(ProcessId, i32)>,
}

/// A random number that a member keeps from its start until it stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProcessId(pub NonZeroU64);

/// The answer to a [`Report`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// For how long the member may answer, from its report, and each reported session from its last
    /// activity. May be negative.
    pub length_ms: i64,
    /// Each session's lease is longer by a third of its timeout.
    pub spans_ping: bool,
    /// The reported sessions that get no lease.
    pub refused: Vec<SessionId>,
}

/// HEARTBEAT from a learner. It overtakes all other packets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LearnerHeartbeat {
    /// The round of the newest ping that the learner has received, or 0.
    pub round: i64,
    /// The last committed transaction that it has.
    pub committed: Zxid,
    /// Sent if the ping wants one, and if connections wait for a lease.
    pub report: Option<Report>,
}

/// A member's active sessions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The member has now reported all activity before it received a heartbeat with this stamp.
    pub stamp: i64,
    /// Set if a follower relays the report of this observer.
    pub observer: Option<LearnerConn>,
    /// Clients wait for the answer, so it should not wait for the next regular round.
    pub is_urgent: bool,
    /// Those of the member that the report is from.
    pub resources: Resources,
    /// The sessions.
    pub sessions: Vec<ActiveSession>,
    /// Once for each link: the sessions whose connections the member has kept from an earlier one.
    pub held: Vec<SessionId>,
    /// The member that the report is from. It asks for leases that span a ping, and repeats each report
    /// that gets no grant.
    pub process: Option<ProcessId>,
}

/// A session in a [`Report`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveSession {
    /// The session.
    pub session: SessionId,
    /// Its timeout on its connection.
    pub timeout_ms: i32,
    /// At least this long ago, the member last read from the client. Apache's learners don't say: 0.
    pub silent_ms: i32,
}

/// The disk space and memory of one member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Resources {
    /// It has less free space than its reserve.
    pub is_disk_low: bool,
    /// The largest tree that its memory can hold. `None`: it has no limit, or is not measured yet.
    pub capacity_bytes: Option<u64>,
}

/// `LEASE_TABLE`: what a voter remembers of its last leader's leases. It tells that to each new leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseTable {
    /// The epoch of that leader.
    pub epoch: Epoch,
    /// Its last round that the voter has answered.
    pub round: i64,
    /// The version of the configuration then.
    pub config_version: Zxid,
    /// Their ends count from the stamp of the last heartbeat.
    pub leases: Vec<SessionLease>,
}

/// A packet with the fields that `write` appends.
pub(super) fn packet(kind: PacketType, write: impl FnOnce(&mut Writer)) -> QuorumPacket {
    let mut data = Writer::new();
    write(&mut data);
    QuorumPacket { kind, zxid: 0, data: Some(data.into_vec().into()), auth: None }
}

fn write_optional(value: Option<u64>, out: &mut Writer) {
    out.long(value.map_or(NONE, |value| i64::try_from(value).unwrap_or(i64::MAX)));
}

fn read_optional(input: &mut Reader<'_>) -> Result<Option<u64>, JuteError> {
    Ok(u64::try_from(input.long()?).ok())
}

fn write_list<T>(items: &[T], out: &mut Writer, write: impl Fn(&T, &mut Writer)) {
    out.count(items.len());
    items.iter().for_each(|item| write(item, out));
}

/// Reads a count and that many items. The list grows with what is read, so a wrong count allocates
/// nothing.
fn read_list<T>(
    input: &mut Reader<'_>,
    read: impl Fn(&mut Reader<'_>) -> Result<T, JuteError>,
) -> Result<Vec<T>, JuteError> {
    let mut items = Vec::new();
    for _ in 0..input.count()? {
        items.push(read(input)?);
    }
    Ok(items)
}

fn write_sessions(sessions: &[SessionId], out: &mut Writer) {
    write_list(sessions, out, |session, out| out.long(session.0));
}

fn read_sessions(input: &mut Reader<'_>) -> Result<Vec<SessionId>, JuteError> {
    read_list(input, |input| input.long().map(SessionId))
}

fn write_leases(leases: &[SessionLease], out: &mut Writer) {
    write_list(leases, out, |lease, out| {
        out.long(lease.session.0);
        out.int(lease.end_ms);
    });
}

fn read_leases(input: &mut Reader<'_>) -> Result<Vec<SessionLease>, JuteError> {
    read_list(input, |input| {
        Ok(SessionLease { session: SessionId(input.long()?), end_ms: input.int()?, holder: None })
    })
}

fn write_process(process: Option<ProcessId>, out: &mut Writer) {
    out.long(process.map_or(0, |process| process.0.get().cast_signed()));
}

fn read_process(input: &mut Reader<'_>) -> Result<Option<ProcessId>, JuteError> {
    Ok(NonZeroU64::new(input.long()?.cast_unsigned()).map(ProcessId))
}

fn write_holders(leases: &[SessionLease], out: &mut Writer) {
    for SessionLease { holder, .. } in leases {
        write_process(holder.map(|(process, _)| process), out);
        out.int(holder.map_or(0, |(_, from_ms)| from_ms));
    }
}

fn read_holders(leases: &mut [SessionLease], input: &mut Reader<'_>) -> Result<(), JuteError> {
    for lease in leases {
        lease.holder = read_process(input)?.zip(Some(input.int()?));
    }
    Ok(())
}

impl LeaderHeartbeat {
    pub(super) fn write(&self, out: &mut Writer) {
        out.long(self.ping.map_or(NONE, |ping| ping.round));
        out.boolean(self.ping.is_some_and(|ping| ping.wants_report));
        out.long(self.stamp);
        out.long(self.committed.0);
        out.nested(|announcement| self.voters.write_announcement(announcement));

        let (Leases::All(leases) | Leases::Renewed(leases)) = &self.leases;
        out.boolean(matches!(self.leases, Leases::All(_)));
        write_leases(leases, out);
        write_list(&self.grants, out, |grant, out| {
            out.long(grant.length_ms);
            write_sessions(&grant.refused, out);
        });
        out.boolean(self.is_member_missing);
        write_holders(leases, out);
        self.grants.iter().for_each(|grant| out.boolean(grant.spans_ping));
    }

    pub(super) fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        let (round, wants_report) = (input.long()?, input.boolean()?);
        let ping = (round != NONE).then_some(Ping { round, wants_report });
        let (stamp, committed) = (input.long()?, Zxid(input.long()?));
        let voters = Dialect::read_announcement(input.buffer()?).unwrap_or(Dialect::Apache34);

        let (are_all, mut leases) = (input.boolean()?, read_leases(input)?);
        let mut grants = read_list(input, |input| {
            Ok(Grant {
                length_ms: input.long()?,
                refused: read_sessions(input)?,
                spans_ping: false,
            })
        })?;
        let is_member_missing = input.boolean()?;
        if !input.is_empty() {
            read_holders(&mut leases, input)?;
            for grant in &mut grants {
                grant.spans_ping = input.boolean()?;
            }
        }
        let leases = if are_all { Leases::All(leases) } else { Leases::Renewed(leases) };
        Ok(LeaderHeartbeat { ping, stamp, committed, voters, leases, grants, is_member_missing })
    }
}

impl LearnerHeartbeat {
    pub(super) fn write(&self, out: &mut Writer) {
        out.long(self.round);
        out.long(self.committed.0);
        out.nested(|out| self.report.iter().for_each(|report| report.write(out)));
    }

    pub(super) fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        let (round, committed) = (input.long()?, Zxid(input.long()?));
        let report = match input.buffer()? {
            [] => None,
            report => Some(Report::read(&mut Reader::new(report))?),
        };
        Ok(LearnerHeartbeat { round, committed, report })
    }
}

impl Report {
    fn write(&self, out: &mut Writer) {
        out.long(self.stamp);
        write_optional(self.observer.map(|conn| conn.0), out);
        out.boolean(self.is_urgent);
        out.boolean(self.resources.is_disk_low);
        write_optional(self.resources.capacity_bytes, out);

        write_list(&self.sessions, out, |active, out| {
            out.long(active.session.0);
            out.int(active.timeout_ms);
            out.int(active.silent_ms);
        });
        write_sessions(&self.held, out);
        write_process(self.process, out);
    }

    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        let stamp = input.long()?;
        let observer = read_optional(input)?.map(LearnerConn);
        let is_urgent = input.boolean()?;
        let resources =
            Resources { is_disk_low: input.boolean()?, capacity_bytes: read_optional(input)? };

        let sessions = read_list(input, |input| {
            let session = SessionId(input.long()?);
            Ok(ActiveSession { session, timeout_ms: input.int()?, silent_ms: input.int()? })
        })?;
        let held = read_sessions(input)?;
        let process = if input.is_empty() { None } else { read_process(input)? };
        Ok(Report { stamp, observer, is_urgent, resources, sessions, held, process })
    }
}

impl LeaseTable {
    pub(super) fn write(&self, out: &mut Writer) {
        out.long(self.epoch.0);
        out.long(self.round);
        out.long(self.config_version.0);
        write_leases(&self.leases, out);
        write_holders(&self.leases, out);
    }

    pub(super) fn read(input: &mut Reader<'_>) -> Result<Self, JuteError> {
        let mut table = LeaseTable {
            epoch: Epoch(input.long()?),
            round: input.long()?,
            config_version: Zxid(input.long()?),
            leases: read_leases(input)?,
        };
        if !input.is_empty() {
            read_holders(&mut table.leases, input)?;
        }
        Ok(table)
    }
}
