//! Records the engine's metrics: follows sampled transactions from their proposal to the tree, and
//! times elections. Nothing here influences the consensus.

use super::consensus::Mode;
use crate::admin::Certificates;
use crate::status::Lag;
use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::time::{Instant, SystemTime, UNIX_EPOCH};
use tracing::debug;
use zk_frontend::audit::path_in_request;
use zk_frontend::{Frontend, Serving};
use zk_metrics::{
    METRICS, OTHER_LABEL, PROPOSAL_SIZES, Report, Sample, Site, age_ms, ms, namespace, sample,
};
use zk_protocol::client::ErrorCode;
use zk_protocol::ids::{ServerId, WallMs, Zxid};
use zk_protocol::jute::{Reader, Record as _};
use zk_protocol::server_list::Role;
use zk_protocol::txn::{Request, Txn, TxnHeader};
use zk_storage::SnapshotDir;
use zk_zab::wire::FromLearner;
use zk_zab::{Batch, History, LeaderMessage, LearnerConn, LearnerMessage, LearnerView, Output};

/// Sampled proposals that are kept, and pings for each learner.
const KEPT_MAX: usize = 1_024;

/// Measurements in progress.
#[derive(Default)]
pub(super) struct Measurements {
    /// The last sampled proposals, oldest first.
    proposals: VecDeque<Proposal>,
    /// How far the proposals' fsyncs and commits are recorded.
    durable: Zxid,
    committed: Zxid,
    /// Sampled commits that are not applied yet, and whether their client is at this member.
    commits: Vec<(Sample, bool)>,
    learners: BTreeMap<LearnerConn, Learner>,
    /// Writes from learners that are not in the metrics yet.
    learner_writes: usize,
    unavailable_since: Option<Instant>,
    looking_since: Option<Instant>,
    elected_at: Option<Instant>,
}

struct Proposal {
    zxid: Zxid,
    time: WallMs,
    sample: Sample,
}

struct Learner {
    id: ServerId,
    role: Role,
    connected_at: Instant,
    acked: Zxid,
    /// Pings until the learner has everything that was sent before them. A follower shows that by
    /// an acknowledgement. An observer acknowledges nothing, but answers the ping.
    pings: VecDeque<Ping>,
}

struct Ping {
    round: i64,
    after: Zxid,
    at: Instant,
}

/// Advances `position` to `to`, and returns the proposals in between.
fn advance<'a>(
    proposals: &'a VecDeque<Proposal>,
    position: &mut Zxid,
    to: Zxid,
) -> impl Iterator<Item = &'a Proposal> + use<'a> {
    let from = mem::replace(position, to.max(*position));
    let newer = proposals.iter().rev().take_while(move |proposal| proposal.zxid > from);
    newer.filter(move |proposal| proposal.zxid <= to)
}

fn record_ack(voter: ServerId, sample: Sample) {
    let took = ms(sample.at.elapsed());
    METRICS.ack_latency.add_labelled(&voter.to_string(), sample.weight, took);
}

/// The last transaction that a synchronised learner has been sent.
fn last_sent(history: &History, role: Role) -> Zxid {
    match role {
        Role::Participant => history.end(),
        Role::Observer => history.committed(),
    }
}

impl Measurements {
    pub(super) fn record_learner_message(&mut self, conn: LearnerConn, message: &FromLearner) {
        match *message {
            FromLearner::Zab(LearnerMessage::Info { id, role, .. }) => {
                let learner = Learner {
                    id,
                    role,
                    connected_at: Instant::now(),
                    acked: Zxid::ZERO,
                    pings: VecDeque::new(),
                };
                self.learners.insert(conn, learner);
            }
            FromLearner::Zab(LearnerMessage::Ack { zxid }) => {
                if let Some(learner) = self.learners.get_mut(&conn) {
                    for proposal in advance(&self.proposals, &mut learner.acked, zxid) {
                        // Earlier ones were part of its synchronisation.
                        if proposal.sample.at >= learner.connected_at {
                            record_ack(learner.id, proposal.sample);
                        }
                    }
                }
            }
            FromLearner::Ping { round, .. } => {
                self.keep_observers_pings(conn, |ping| ping.round > round)
            }
            // Heartbeats overtake transactions.
            FromLearner::Heartbeat(ref heartbeat) => {
                self.keep_observers_pings(conn, |ping| ping.after > heartbeat.committed);
            }
            FromLearner::Revalidate { .. } => METRICS.revalidate_count.add(1),
            _ => {}
        }
    }

    fn keep_observers_pings(&mut self, conn: LearnerConn, is_pending: impl Fn(&Ping) -> bool) {
        if let Some(learner) = self.learners.get_mut(&conn)
            && learner.role == Role::Observer
        {
            learner.pings.retain(is_pending);
        }
    }

    pub(super) fn remove_learner(&mut self, conn: LearnerConn) {
        self.learners.remove(&conn);
    }

    /// How far a learner is behind this member: in transactions of the current epoch, and as the
    /// age of the oldest data that the learner has not confirmed.
    pub(super) fn lag(&mut self, view: &LearnerView, history: &History) -> Lag {
        let Some(learner) = self.learners.get_mut(&view.conn) else {
            return Lag::default();
        };
        let end = last_sent(history, view.role);
        let (position, since) = match view.role {
            _ if !view.synced => (view.acked, Some(learner.connected_at)),
            Role::Observer => {
                learner.pings.front().map_or((end, None), |ping| (ping.after, Some(ping.at)))
            }
            Role::Participant => {
                let acked = view.acked.max(learner.acked);
                learner.pings.retain(|ping| ping.after > acked);
                // Proposals are more precise, but under load only pings reach far enough back.
                let proposal = self.proposals.iter().find(|proposal| proposal.zxid > acked);
                let proposed_at = proposal.map(|proposal| proposal.sample.at);
                let pinged_at = learner.pings.front().map(|ping| ping.at);
                (acked, proposed_at.into_iter().chain(pinged_at).min())
            }
        };
        Lag {
            transactions: end.0.saturating_sub(position.max(end.epoch().start()).0).max(0),
            ms: since.map_or(0, |since| since.elapsed().as_millis() as u64),
        }
    }

    pub(super) fn start_election(&mut self) {
        METRICS.looking_count.add(1);
        self.looking_since = Some(Instant::now());
        self.end_role();
    }

    /// Discards the measurements of a role that has ended.
    pub(super) fn end_role(&mut self) {
        *self = Measurements {
            unavailable_since: self.unavailable_since.or_else(|| Some(Instant::now())),
            looking_since: self.looking_since,
            learner_writes: self.learner_writes,
            ..Measurements::default()
        };
    }

    pub(super) fn record_serving(&mut self, serving: Serving) {
        match (self.elected_at.take(), serving) {
            (Some(at), Serving::Follower) => METRICS.follower_sync_time.add_ms_since(at),
            (Some(at), Serving::Observer) => METRICS.observer_sync_time.add_ms_since(at),
            _ => {}
        }
        if let Some(since) = self.unavailable_since.take() {
            METRICS.unavailable_time.add_ms_since(since);
            if serving == Serving::Leader {
                METRICS.leader_unavailable_time.add_ms_since(since);
            }
        }
    }

    /// Samples a follower's work for a message of its leader, if the follower has observers.
    pub(super) fn sample_as_observer_master(&self) -> Option<Sample> {
        if self.learners.is_empty() { None } else { sample(Site::FromLeader) }
    }

    /// Samples the transactions that this server appends while it serves.
    pub(super) fn record_append(&mut self, mode: &Mode, frontend: &Frontend, batch: &Batch) {
        let is_proposer = mode.leads();
        for (_, payload) in batch.payloads() {
            let sample = sample(Site::Append);
            if is_proposer {
                PROPOSAL_SIZES.add(payload.len(), sample.is_some());
            }
            if let Some(sample) = sample {
                self.follow_proposal(frontend, payload, sample);
            }
        }
    }

    pub(super) fn record_output(&mut self, output: &Output, mode: &Mode) {
        match output {
            Output::Looking { .. } => self.start_election(),
            Output::Lead | Output::ConnectToLeader { .. } => {
                if let Some(since) = self.looking_since.take() {
                    METRICS.election_time.add_ms_since(since);
                    self.elected_at = Some(Instant::now());
                }
            }
            Output::SnapshotToLearner { .. } => {
                METRICS.snap_count.add(1);
                let running = mode.zab().map_or(0, |zab| zab.transfer_counts().snapshots);
                METRICS.inflight_snap_count.add(running as f64);
            }
            Output::ToLearner { conn, message } => match message {
                LeaderMessage::Diff { .. } | LeaderMessage::Trunc { .. } => {
                    METRICS.diff_count.add(1);
                    let running = mode.zab().map_or(0, |zab| zab.transfer_counts().logs);
                    // A short synchronisation has been queued completely by now.
                    METRICS.inflight_diff_count.add(running.max(1) as f64);
                }
                LeaderMessage::Ping { round, wants_report: true } => {
                    self.follow_ping(mode, *conn, *round)
                }
                _ => {}
            },
            _ => {}
        }
    }

    #[cold]
    fn follow_proposal(&mut self, frontend: &Frontend, payload: &[u8], sample: Sample) {
        let Ok(TxnHeader { zxid, time, .. }) = TxnHeader::read(&mut Reader::new(payload)) else {
            return;
        };
        if frontend.serving() == Some(Serving::Follower) {
            METRICS.proposal_latency.add_sample(sample, age_ms(time));
        }
        let proposals = &mut self.proposals;
        if proposals.len() == KEPT_MAX {
            proposals.pop_front();
        }
        proposals.push_back(Proposal { zxid, time, sample });
    }

    fn follow_ping(&mut self, mode: &Mode, conn: LearnerConn, round: i64) {
        if let Mode::Member(member) = mode
            && let Some(learner) = self.learners.get_mut(&conn)
            && learner.pings.len() < KEPT_MAX
        {
            let (after, at) = (last_sent(member.zab.history(), learner.role), Instant::now());
            learner.pings.push_back(Ping { round, after, at });
        }
    }

    pub(super) fn record_durable(&mut self, frontend: &Frontend, me: ServerId, zxid: Zxid) {
        let Measurements { proposals, durable, .. } = self;
        for &Proposal { sample, time, .. } in advance(proposals, durable, zxid) {
            METRICS.sync_processor_queue_and_flush_time_ms.add_elapsed_ms(sample);
            METRICS.proposal_ack_creation_latency.add_sample(sample, age_ms(time));
            if frontend.serving() == Some(Serving::Leader) {
                record_ack(me, sample);
            }
        }
    }

    pub(super) fn sample_commits(&mut self, mode: &Mode, frontend: &Frontend, batch: &Batch) {
        for (_, payload) in batch.payloads() {
            if let Some(sample) = sample(Site::Commit)
                && let Ok(header) = TxnHeader::from_slice(payload)
            {
                if mode.link().is_some() {
                    METRICS.commit_propagation_latency.add_sample(sample, age_ms(header.time));
                }
                let is_local = frontend.connections.has_session(header.client_id);
                self.commits.push((sample, is_local));
            }
        }
    }

    /// Records the `count` commits up to `last`, which are applied next.
    pub(super) fn record_commits(&mut self, frontend: &Frontend, count: usize, last: Zxid) {
        let Measurements { proposals, committed, commits, .. } = self;
        for (sample, is_local) in commits.drain(..) {
            if is_local {
                METRICS.local_write_committed_time_ms.add_elapsed_ms(sample);
            } else {
                METRICS.server_write_committed_time_ms.add_elapsed_ms(sample);
            }
        }
        METRICS.request_commit_queued.add(count);
        match frontend.serving() {
            Some(Serving::Leader) => METRICS.commit_count.add(count),
            Some(Serving::Standalone) => {}
            Some(_) => return METRICS.learner_commit_received_count.add(count),
            None => return,
        }
        for &Proposal { sample, .. } in advance(proposals, committed, last) {
            let took = sample.at.elapsed();
            METRICS.quorum_ack_latency.add_sample(sample, ms(took));
            METRICS.proposal_commit_duration_seconds.add_sample(sample, took.as_secs_f64());
        }
    }

    pub(super) fn count_learner_write(&mut self) {
        self.learner_writes += 1;
    }

    pub(super) fn record_learner_writes(&mut self) {
        METRICS.requests_not_forwarded_to_commit_processor.add(mem::take(&mut self.learner_writes));
    }
}

/// Records how long a batch of writes has waited for the engine.
pub(super) fn record_queue(mode: &Mode, batches: usize, sample: Sample) {
    let waited = sample.at.elapsed();
    METRICS.request_queue_duration_seconds.add_sample(sample, waited.as_secs_f64());
    let batches = batches as f64;
    if mode.orders_transactions() {
        METRICS.prep_processor_queue_time_ms.add_sample(sample, ms(waited));
        METRICS.prep_processor_queue_size.add_sample(sample, batches);
    } else {
        METRICS.learner_request_processor_queue_size.add_sample(sample, batches);
    }
}

/// Counts the transactions that are passed to the log now.
pub(super) fn count_logged(frontend: &Frontend, count: usize) {
    if count == 0 {
        return;
    }
    METRICS.sync_processor_request_queued.add(count);
    match frontend.serving() {
        Some(Serving::Leader) => {
            METRICS.prep_processor_request_queued.add(count);
            METRICS.proposal_count.add(count);
        }
        Some(Serving::Standalone) => METRICS.prep_processor_request_queued.add(count),
        Some(Serving::Follower) => METRICS.learner_proposal_received_count.add(count),
        _ => {}
    }
}

pub(super) fn record_applied_batch(sample: Sample, transactions: usize) {
    let (took, count) = (sample.at.elapsed(), transactions as f64);
    METRICS.commit_process_time.add_sample(sample, ms(took));
    METRICS.apply_duration_seconds.add_sample(sample, took.as_secs_f64());
    METRICS.commit_commit_proc_req_queued.add_sample(sample, count);
    METRICS.apply_batch_transactions.add_sample(sample, count);
}

/// Counts the request in its namespace's metric if `txn` refuses it for a quota. A multi has
/// several paths, so it counts under `OTHER_LABEL`.
pub(super) fn count_exceeded_quota(request: &Request, txn: &Txn) {
    let exceeds =
        |txn: &Txn| matches!(txn, Txn::Error { err } if *err == ErrorCode::QUOTA_EXCEEDED);
    let path = match txn {
        Txn::Multi { txns } if txns.iter().any(|(_, txn)| exceeds(txn)) => None,
        _ if exceeds(txn) => path_in_request(request.op, &request.body),
        _ => return,
    };
    let label = path.as_deref().and_then(namespace).unwrap_or(OTHER_LABEL);
    METRICS.quota_exceeded_error_per_namespace.add_labelled(label, 1, 1.0);
}

/// Reads the metrics of files and certificates, which the frontend does not know.
pub(super) fn report(
    started: SystemTime,
    files: &SnapshotDir,
    certificates: &Certificates,
) -> Report {
    let mut report = Report::default();
    let started = started.duration_since(UNIX_EPOCH).unwrap_or_default();
    report.set(&METRICS.process_start_time_seconds, started.as_secs());
    if let Err(error) = files.report(&mut report) {
        debug!(%error, "the metrics of files are missing");
    }
    let client = certificates.clients.as_ref().map(|tls| tls.certificates());
    let quorum = certificates.members.tls().map(|tls| tls.certificates());
    for (port, certificate) in [("client", client), ("quorum", quorum)] {
        let Some(certificate) = certificate else {
            continue;
        };
        let has_failed = u8::from(certificate.problem.is_some());
        report.set_labelled(&METRICS.certificate_reload_failed, port, has_failed);
        if let expires @ 1.. = certificate.expires {
            report.set_labelled(&METRICS.certificate_expiry_timestamp_seconds, port, expires);
            report.set_labelled(
                &METRICS.certificate_start_timestamp_seconds,
                port,
                certificate.starts,
            );
        }
    }
    report
}
