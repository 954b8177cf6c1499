//! Fast leader election. Source: `FastLeaderElection.java` lookForLeader.
//!
//! In each round, every voter proposes the best vote that it has received. A vote wins once a
//! quorum shares it and no better one arrives for a short time. A late member learns the leader
//! from the members that already have one. Between Zabra's members, [`super::reachability`] limits the
//! candidates.

use super::notification::{Notification, PeerState, Reach, Vote};
use super::reachability::Reachability;
use super::{Core, NowMs, Output};
use std::collections::{BTreeMap, BTreeSet};
use zk_protocol::ids::{Epoch, ServerId, Zxid};

/// How long a vote shared by a quorum waits for a better one, in milliseconds.
/// Source: `FastLeaderElection.java` finalizeWait.
const FINALIZE_WAIT_MS: u64 = 200;
/// The first interval for resending notifications. It doubles each time. Source:
/// `FastLeaderElection.java` minNotificationInterval.
const RESEND_MIN_MS: u64 = 200;
/// The longest interval. Java's is 60 s, but resending is cheap, and one lost message must not cost
/// a minute.
const RESEND_MAX_MS: u64 = 2_000;
/// The longest interval for a server that [asks for the leader](Election::asks_for_leader). It is how late
/// that server may learn the result.
const ASK_INTERVAL_MAX_MS: u64 = 400;
/// How long we support another candidate before we vote for ourselves again. It may have crashed,
/// or the voters that it needs may not know that it may lead.
const SUPPORT_OTHER_MS: u64 = 2_000;
/// The leader in the vote of a server that does not vote. Source: `FastLeaderElection.java`
/// getInitId.
const NO_CANDIDATE: ServerId = ServerId(i64::MIN);
/// The zxid in the vote of a disk that was never initialised; such votes are ignored.
const UNINITIALIZED: Zxid = Zxid(-1);

/// Lives as long as the process, since each election must have a later round than the last one.
pub(super) struct Election {
    /// Java's logicalclock.
    round: i64,
    /// The best vote received, which we support.
    proposal: Vote,
    /// Votes of this round, including ours. Empty if a reconfiguration has named the leader.
    received: BTreeMap<ServerId, (Vote, PeerState)>,
    /// Votes of members that have a leader, from any round.
    out_of_election: BTreeMap<ServerId, (Vote, PeerState)>,
    resend_at: NowMs,
    resend_ms: u64,
    /// When the proposal wins, if a quorum shares it.
    finalize_at: Option<NowMs>,
    winner: Option<ServerId>,
    /// We don't wait for this leader's vote until it sends a message again.
    lost_leader: Option<ServerId>,
    /// The vote of a leader that proposed no epoch, and until when we don't join that leader.
    refused: Option<(Vote, NowMs)>,
    supports_other_until: Option<NowMs>,
    /// Voters that sent a better vote, one of a later round, or another leader, since we won.
    lost_supporters: BTreeSet<ServerId>,
    /// The last notifications of members that lost the leader before we did. They won't resend them
    /// soon.
    early_notifications: BTreeMap<ServerId, (NowMs, Notification)>,
    pub(super) reachability: Reachability,
    /// What the members that we hear from were last sent, and when they are sent it again.
    sent_reach: Option<Reach>,
    repeat_reach_at: NowMs,
}

/// How a round starts.
#[derive(Clone, Copy, Debug)]
pub(super) enum RoundStart {
    /// With our own vote.
    OwnVote,
    /// With our own vote, after this leader was lost.
    LeaderLost(ServerId),
    /// With a vote for this candidate, because we hand over to it or could not lead.
    Supporting(Candidate),
}

/// A possible leader. Votes are compared in the order of the fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Candidate {
    /// See [`Core::history_epoch`].
    pub(super) epoch: Epoch,
    /// The end of its log.
    pub(super) zxid: Zxid,
    pub(super) id: ServerId,
}

impl Election {
    /// Before the first election, which follows this round.
    pub(super) fn after(round: i64) -> Self {
        Election {
            round,
            proposal: Vote {
                leader: NO_CANDIDATE,
                zxid: UNINITIALIZED,
                peer_epoch: Epoch(-1),
                round: 0,
            },
            received: BTreeMap::new(),
            out_of_election: BTreeMap::new(),
            resend_at: NowMs(0),
            resend_ms: RESEND_MIN_MS,
            finalize_at: None,
            winner: None,
            lost_leader: None,
            refused: None,
            supports_other_until: None,
            lost_supporters: BTreeSet::new(),
            early_notifications: BTreeMap::new(),
            reachability: Reachability::default(),
            sent_reach: None,
            repeat_reach_at: NowMs(0),
        }
    }

    pub(super) fn round(&self) -> i64 {
        self.round
    }

    /// Starts an election.
    pub(super) fn start(
        &mut self,
        core: &Core,
        now: NowMs,
        begin: RoundStart,
        out: &mut Vec<Output>,
    ) {
        self.reachability.begin_election(core, now);
        self.start_round(core, now, begin, out);
    }

    /// Starts the next round with the vote that `begin` asks for, then counts the notifications
    /// that arrived early for that round.
    fn start_round(&mut self, core: &Core, now: NowMs, begin: RoundStart, out: &mut Vec<Output>) {
        self.lost_leader = match begin {
            RoundStart::LeaderLost(departed) => Some(departed),
            RoundStart::OwnVote | RoundStart::Supporting(..) => None,
        };
        self.lost_supporters.clear();
        self.round = self.round.saturating_add(1);
        self.winner = None;
        self.out_of_election.clear();
        self.resend_ms = RESEND_MIN_MS;
        let mut vote = initial_vote(core, self.round);
        self.supports_other_until = None;
        if let RoundStart::Supporting(Candidate { epoch, zxid, id }) = begin {
            (vote.leader, vote.zxid, vote.peer_epoch) = (id, zxid, epoch);
            self.supports_other_until = Some(now.plus(SUPPORT_OTHER_MS));
        }
        self.begin_round(core, now, vote, out);
        for (from, (at, notification)) in std::mem::take(&mut self.early_notifications) {
            // A sender that is still looking has resent older votes by now.
            if now <= at.plus(RESEND_MIN_MS) && notification.vote.round >= self.round {
                self.receive(core, now, from, notification, out);
            }
        }
    }

    /// Discards the votes of the last round and supports `vote`. The caller has set the new round.
    fn begin_round(&mut self, core: &Core, now: NowMs, vote: Vote, out: &mut Vec<Output>) {
        self.received.clear();
        self.support(core, now, vote, out);
    }

    /// Adopts `vote` and sends it to all voters.
    fn support(&mut self, core: &Core, now: NowMs, vote: Vote, out: &mut Vec<Output>) {
        self.proposal = vote;
        self.finalize_at = None;
        // Voters that apply other rules may never adopt this vote, and its candidate may be gone.
        let is_unchecked = is_active_voter(core) && !self.reachability.applies(core);
        if is_unchecked && vote.leader != core.settings.me {
            self.supports_other_until = Some(now.plus(SUPPORT_OTHER_MS));
        }
        self.received.insert(core.settings.me, (vote, PeerState::Looking));
        self.notify_all(core, now, out);
        self.count_votes(core, now);
    }

    fn notify_all(&mut self, core: &Core, now: NowMs, out: &mut Vec<Output>) {
        self.resend_at = now.plus(self.resend_ms);
        self.notify(core, now, core.configs.election_peers(), out);
    }

    /// Sends our vote to `peers`. They must include all reachable members, because this
    /// restarts the timer that repeats our [`Reach`] to those members.
    fn notify(
        &mut self,
        core: &Core,
        now: NowMs,
        peers: impl IntoIterator<Item = ServerId>,
        out: &mut Vec<Output>,
    ) {
        let notification = Box::new(self.own_notification(core, now, PeerState::Looking));
        self.sent_reach.clone_from(&notification.reach);
        self.repeat_reach_at = now.plus(core.settings.reach_interval_ms());
        for to in peers.into_iter().filter(|to| *to != core.settings.me) {
            out.push(Output::Notify { to, notification: notification.clone() });
        }
    }

    /// Changes our vote if reachability demands it, and tells the others what has changed. Call it after
    /// each event of an election.
    pub(super) fn reconsider(&mut self, core: &Core, now: NowMs, out: &mut Vec<Output>) {
        if self.winner.is_some() {
            return;
        }
        if self.reachability.applies(core) && !is_uninitialized_voter(core) {
            self.choose_candidate(core, now, out);
        }

        let has_changed = self.sent_reach != Some(self.reachability.own(core, now));
        if has_changed || now >= self.repeat_reach_at {
            self.notify(core, now, self.reachability.recent_peers(core, now), out);
        }
    }

    /// Applies the rules of [`super::reachability`] to our vote. Starts a new round if our
    /// candidate is no longer eligible. Otherwise supports the best eligible candidate if its vote
    /// is better, or if we vote for ourselves, can't lead, and have the same history as that
    /// candidate.
    fn choose_candidate(&mut self, core: &Core, now: NowMs, out: &mut Vec<Output>) {
        let supports_other = self.proposal.leader != core.settings.me;
        // The candidate of a handover has its own limit.
        if supports_other
            && self.supports_other_until.is_none()
            && !self.reachability.is_eligible(core, now, self.proposal.leader)
        {
            // In a new round, because votes within a round only get better.
            self.start_round(core, now, RoundStart::OwnVote, out);
            return;
        }

        let candidates = self.reachability.candidates(core, now, self.round);
        let Some(best) = candidates.into_iter().max_by_key(Vote::rank) else {
            return;
        };
        let history = |vote: &Vote| (vote.peer_epoch, vote.zxid);
        let gives_way = !supports_other
            && !self.reachability.can_lead(core, now)
            && history(&best) == history(&self.proposal);
        if best.rank() > self.proposal.rank() || gives_way {
            self.support(core, now, best, out);
        }
    }

    /// Whether we adopt a better vote from any voter, and not only from its candidate.
    fn adopts_relayed(&self, core: &Core, now: NowMs, vote: &Vote) -> bool {
        !self.reachability.applies(core)
            || (vote.leader == core.settings.me && self.reachability.can_lead(core, now))
    }

    fn own_notification(&self, core: &Core, now: NowMs, state: PeerState) -> Notification {
        let mut notification = Notification {
            state,
            vote: self.proposal,
            config_text: String::new(),
            proposed_text: String::new(),
            reach: Some(self.reachability.own(core, now)),
        };
        // A looking member adopts a newer configuration from any sender, even if it is another ensemble's.
        if !core.settings.me.is_unlisted() {
            notification.config_text.clone_from(&core.configs.active().text);
            let proposed = core.configs.proposed();
            notification.proposed_text.extend(proposed.map(|proposed| proposed.text.as_str()));
        }
        notification
    }

    /// Whether this server has to wait until the voters say who leads. To a server without a vote,
    /// Apache's looking members send their vote of the last election, which names the lost leader.
    /// Source: `FastLeaderElection.java` WorkerReceiver.
    fn asks_for_leader(&self, core: &Core) -> bool {
        let me = core.settings.me;
        me.is_unlisted() || (!core.configs.is_voter(me) && self.reachability.has_apache_voter(core))
    }

    /// Sets our vote to the leader that a reconfiguration names, for answers to looking members.
    /// Source: `QuorumPeer.java` updateVote.
    pub(super) fn set_leader(&mut self, core: &Core, leader: ServerId) {
        self.lost_supporters.clear();
        self.received.clear();
        self.lost_leader = None;
        self.proposal = Vote {
            leader,
            zxid: core.history.end(),
            peer_epoch: core.current_epoch,
            round: self.round,
        };
        self.winner = Some(leader);
    }

    /// Ignores the current leader until its other followers have timed out too, and have had time
    /// to vote. An Apache leader whose disk hangs keeps reporting that it leads. Followers that time
    /// out in turn would each rejoin it, and never elect another one.
    pub(super) fn refuse_leader(&mut self, core: &Core, now: NowMs) {
        let until = now.plus(core.settings.init_limit_ms() + RESEND_MAX_MS);
        self.refused = Some((self.proposal, until));
    }

    /// Whether we avoid the leader of `vote` for now, because it has stalled or was unreachable.
    /// The refusal of a stalled leader ends early when its vote changes: when it is elected again,
    /// or establishes its epoch.
    fn is_refused(&self, vote: &Vote, now: NowMs) -> bool {
        let key = |vote: &Vote| (vote.leader, vote.round, vote.peer_epoch);
        self.refused.is_some_and(|(refused, until)| now < until && key(&refused) == key(vote))
            || self.reachability.is_unreachable(now, vote.leader)
    }

    /// Processes a notification while this member is looking.
    pub(super) fn receive(
        &mut self,
        core: &Core,
        now: NowMs,
        from: ServerId,
        notification: Notification,
        out: &mut Vec<Output>,
    ) {
        let configs = &core.configs;
        if self.lost_leader == Some(from) {
            self.lost_leader = None;
        }
        if !configs.is_voter(from) {
            // A looking observer gets our vote. Unlike Java, we don't answer one that has a leader:
            // it would answer in turn, endlessly. So would a looking one, if neither of us has a
            // vote or a newer configuration.
            let has_news =
                self.proposal.leader != NO_CANDIDATE || has_older_config(core, &notification);
            if notification.state == PeerState::Looking && has_news {
                out.push(Output::Notify {
                    to: from,
                    notification: Box::new(self.own_notification(core, now, PeerState::Looking)),
                });
            }
            return;
        }
        let vote = notification.vote;
        match notification.state {
            PeerState::Looking => {
                // A member without a vote adopts any round, even an earlier one. The proposed
                // configuration may give it a vote that is needed, and voters in an earlier round
                // would not adopt ours.
                let adopts_any_round = self.proposal.leader == NO_CANDIDATE;
                let lags = vote.round < self.round && !adopts_any_round;
                if lags {
                    let notification =
                        Box::new(self.own_notification(core, now, PeerState::Looking));
                    out.push(Output::Notify { to: from, notification });
                }

                // A member on an uninitialised disk neither votes nor can be elected.
                let may_lead = configs.may_lead(vote.leader)
                    || configs.may_lead_as_reported(vote.leader)
                    || trusts_vote(core, from, vote.leader);
                if lags || !may_lead || vote.zxid == UNINITIALIZED || is_uninitialized_voter(core) {
                    return;
                }

                let is_adoptable = self.adopts_relayed(core, now, &vote)
                    || self.reachability.candidates(core, now, vote.round).contains(&vote);
                if vote.round > self.round || (adopts_any_round && vote.round != self.round) {
                    self.round = vote.round;
                    let own = initial_vote(core, self.round);
                    let best = if is_adoptable && vote.rank() > own.rank() { vote } else { own };
                    self.begin_round(core, now, best, out);
                } else if is_adoptable && vote.rank() > self.proposal.rank() {
                    self.support(core, now, vote, out);
                } else if vote.rank() < self.proposal.rank()
                    && self.out_of_election.contains_key(&from)
                {
                    // The sender had a leader when our vote arrived, and would wait for the next resend.
                    let notification =
                        Box::new(self.own_notification(core, now, PeerState::Looking));
                    out.push(Output::Notify { to: from, notification });
                }
                self.received.insert(from, (vote, PeerState::Looking));
                self.count_votes(core, now);
            }
            PeerState::Following | PeerState::Leading => {
                if !configs.is_voter(vote.leader) || self.is_refused(&vote, now) {
                    return;
                }
                let state = notification.state;
                if vote.round == self.round {
                    self.received.insert(from, (vote, state));
                    if self.is_leader_confirmed(core, &self.received, &vote) {
                        self.accept_leader(core, now, vote, out);
                        return;
                    }
                    // A follower of that leader voted for it in this round. Count that vote: the
                    // leader may need ours before it can lead.
                    self.count_votes(core, now);
                } else if self.received.remove(&from).is_some() {
                    self.count_votes(core, now);
                }
                self.out_of_election.insert(from, (vote, state));
                if self.is_leader_confirmed(core, &self.out_of_election, &vote)
                    || (from == vote.leader && self.joins_without_quorum(core, now, from, state))
                {
                    self.round = vote.round;
                    self.accept_leader(core, now, vote, out);
                }
            }
            PeerState::Observing => {}
        }
    }

    /// Whether a quorum follows the leader of `vote` and that leader reports that it leads. Without
    /// the second condition, peers could keep electing a crashed leader. Source: checkLeader.
    fn is_leader_confirmed(
        &self,
        core: &Core,
        votes: &BTreeMap<ServerId, (Vote, PeerState)>,
        vote: &Vote,
    ) -> bool {
        let follows = |id| {
            votes.get(&id).is_some_and(|(other, state)| {
                // Votes of members with a leader match by leader and epoch alone (ZOOKEEPER-1805),
                // votes of looking members only if they are equal.
                if *state == PeerState::Looking {
                    other == vote
                } else {
                    other.leader == vote.leader && other.peer_epoch == vote.peer_epoch
                }
            })
        };
        let leads = if vote.leader == core.settings.me {
            // Our followers may still follow a log that this disk has lost.
            vote.round == self.round && !is_uninitialized_voter(core)
        } else {
            votes.get(&vote.leader).is_some_and(|(_, state)| *state == PeerState::Leading)
        };
        // Only the active configuration counts. A proposed one may be in a tail of our log that
        // this leader does not have, and then its quorum never follows.
        leads && core.configs.active().membership.is_quorum_of(follows)
    }

    /// Whether we join a member that leads, although no quorum has told us that it follows. We may not
    /// reach its other followers. Or a voter that elected it has crashed since, or waits for its disk. In
    /// Java, all of them wait until that leader gives up after initLimit.
    fn joins_without_quorum(
        &self,
        core: &Core,
        now: NowMs,
        leader: ServerId,
        state: PeerState,
    ) -> bool {
        let has_stalled = self.resend_ms > RESEND_MIN_MS && self.finalize_at.is_none();
        // A disk without its epochs can't tell whether that leader has been replaced.
        if state != PeerState::Leading || !has_stalled || is_uninitialized_voter(core) {
            return false;
        }
        // Without a quorum, Zabra's leader gives up soon.
        if self.reachability.applies(core) {
            return self.reachability.can_follow(core, now, leader);
        }

        let joins = |id| match (self.out_of_election.get(&id), self.received.get(&id)) {
            (Some((vote, _)), _) => vote.leader == leader,
            (None, vote) => vote.is_some(),
        };
        core.configs.active().membership.is_quorum_of(joins)
    }

    /// Joins a leader that others follow already. Unlike Java, withdraws a vote for another
    /// candidate, which could win with that vote and then wait for initLimit.
    fn accept_leader(&mut self, core: &Core, now: NowMs, vote: Vote, out: &mut Vec<Output>) {
        let candidate = std::mem::replace(&mut self.proposal, vote).leader;
        self.winner = Some(vote.leader);
        let me = core.settings.me;
        if is_active_voter(core) && ![me, candidate].contains(&vote.leader) {
            let notification = Box::new(self.own_notification(core, now, PeerState::Following));
            for to in core.configs.election_peers().into_iter().filter(|to| *to != me) {
                out.push(Output::Notify { to, notification: notification.clone() });
            }
        }
    }

    /// Sets when our proposal wins: now if no better vote can come, after [`FINALIZE_WAIT_MS`] if a
    /// quorum shares it, and never without a quorum.
    fn count_votes(&mut self, core: &Core, now: NowMs) {
        let configs = &core.configs;
        let supports = |id| {
            let vote = self.received.get(&id);
            vote.is_some_and(|(vote, _)| *vote == self.proposal)
        };
        if self.proposal.leader == NO_CANDIDATE || self.proposal.zxid == UNINITIALIZED {
            return;
        }
        if self.asks_for_leader(core) {
            self.finalize_at = None;
            return;
        }
        let quorum = configs.is_quorum_of(supports);
        let is_settled = |id: &ServerId| supports(*id) || self.lost_leader == Some(*id);
        if quorum && configs.voters().iter().all(is_settled) {
            // All voters agree, except for the leader that we lost: no better vote can come.
            self.finalize_at = Some(now);
        } else if quorum {
            self.finalize_at.get_or_insert(now.plus(FINALIZE_WAIT_MS));
        } else {
            self.finalize_at = None;
        }
    }

    /// Votes for this member again if another candidate has not won in time, and resends our vote
    /// at growing intervals.
    pub(super) fn tick(&mut self, core: &Core, now: NowMs, out: &mut Vec<Output>) {
        let undecided = self.finalize_at.is_none() && self.winner.is_none();
        if undecided && self.supports_other_until.is_some_and(|until| now >= until) {
            self.start_round(core, now, RoundStart::OwnVote, out);
        }
        if now >= self.resend_at && self.finalize_at.is_none() {
            let longest_ms =
                if self.asks_for_leader(core) { ASK_INTERVAL_MAX_MS } else { RESEND_MAX_MS };
            self.resend_ms = (self.resend_ms * 2).min(longest_ms);
            self.notify_all(core, now, out);
        }
    }

    pub(super) fn next_deadline(&self) -> NowMs {
        let resend_at =
            self.supports_other_until.map_or(self.resend_at, |until| until.min(self.resend_at));
        self.finalize_at.unwrap_or(resend_at).min(self.repeat_reach_at)
    }

    /// The winner, if there is one. Our proposal becomes the winner once its wait for a better vote
    /// is over.
    pub(super) fn elected_leader(&mut self, now: NowMs) -> Option<ServerId> {
        if self.winner.is_none() && self.finalize_at.is_some_and(|at| now >= at) {
            self.winner = Some(self.proposal.leader);
        }
        self.winner
    }

    /// Whether, after we won, so many voters support another leader that we can't get a quorum.
    /// Java waits for initLimit instead. A voter that has neither voted nor connected is probably
    /// down, so it can't replace them.
    pub(super) fn has_lost_quorum(
        &mut self,
        core: &Core,
        from: ServerId,
        notification: &Notification,
        is_connected: impl Fn(ServerId) -> bool,
    ) -> bool {
        let configs = &core.configs;
        if !configs.is_voter(from) {
            return false;
        }
        let vote = &notification.vote;
        // Within a round, voters only change to better votes.
        let looks_beyond_us = notification.state == PeerState::Looking
            && vote.round == self.round
            && vote.rank() > self.proposal.rank();
        let has_other_leader =
            notification.state != PeerState::Looking && vote.leader != core.settings.me;
        if !looks_beyond_us && !has_other_leader && !self.looks_in_later_round(notification) {
            self.lost_supporters.remove(&from);
            return false;
        }
        self.lost_supporters.insert(from);
        let is_up =
            |id| self.received.is_empty() || self.received.contains_key(&id) || is_connected(id);
        !configs.is_quorum_of(|id| is_up(id) && !self.lost_supporters.contains(&id))
    }

    pub(super) fn looks_in_later_round(&self, notification: &Notification) -> bool {
        notification.state == PeerState::Looking && notification.vote.round > self.round
    }

    /// Stores a notification, so that the next round counts it when it starts.
    pub(super) fn keep_for_next_round(
        &mut self,
        now: NowMs,
        from: ServerId,
        notification: Notification,
    ) {
        self.early_notifications.insert(from, (now, notification));
    }

    /// Processes a notification while this member has a leader: a looking sender gets our vote.
    #[allow(clippy::too_many_arguments)]
    pub(super) fn answer(
        &mut self,
        core: &Core,
        now: NowMs,
        state: PeerState,
        from: ServerId,
        notification: &Notification,
        out: &mut Vec<Output>,
    ) {
        if notification.state == PeerState::Looking && core.configs.is_voter(from) {
            self.early_notifications.insert(from, (now, notification.clone()));
        } else {
            self.early_notifications.remove(&from);
        }
        if notification.state == PeerState::Looking {
            out.push(Output::Notify {
                to: from,
                notification: Box::new(self.own_notification(core, now, state)),
            });
        }
    }

    /// Sends a follower's vote to its leader, if voters look for a leader and could follow this member. Its
    /// [`Reach::hears`] has only these.
    pub(super) fn report_strays(
        &self,
        core: &Core,
        now: NowMs,
        leader: ServerId,
        out: &mut Vec<Output>,
    ) {
        let hears = self.reachability.strays(core, now);
        if hears.is_empty() || hears.contains(&leader) {
            return;
        }
        let reach = Some(Reach { hears, ..self.reachability.own(core, now) });
        let own = self.own_notification(core, now, PeerState::Following);
        let notification = Box::new(Notification { reach, ..own });
        out.push(Output::Notify { to: leader, notification });
    }

    /// Sets the new leader's epoch in our vote: all members must report the same vote to late
    /// members (ZOOKEEPER-1732). Source: `QuorumPeer.java` updateElectionVote.
    pub(super) fn set_vote_epoch(&mut self, epoch: Epoch) {
        self.proposal.peer_epoch = epoch;
    }

    /// Where the winner's history ended when it was elected.
    pub(super) fn elected_at(&self) -> Zxid {
        self.proposal.zxid
    }
}

/// Only the active configuration counts: a member that is being added has no vote yet. Source:
/// `FastLeaderElection.java` getInitId.
fn is_active_voter(core: &Core) -> bool {
    let membership = &core.configs.active().membership;
    membership.is_voter(core.settings.me)
}

/// Whether we accept a voter's candidate that may not lead by any configuration we know. As a
/// member without a vote, we may have missed the configuration that gives the candidate and us one.
/// Never true if we are the candidate.
fn trusts_vote(core: &Core, from: ServerId, choice: ServerId) -> bool {
    let me = core.settings.me;
    let is_voter = |id| core.configs.active().membership.is_voter(id);
    is_voter(from) && !core.configs.is_voter(me) && choice != me
}

/// Whether the sender's active configuration is older than ours.
fn has_older_config(core: &Core, notification: &Notification) -> bool {
    (core.settings.codec.parse_text)(&notification.config_text)
        .is_some_and(|theirs| theirs.version < core.configs.active().version)
}

/// Whether this member is a voter whose disk was never initialised. Its vote does not count.
pub(super) fn is_uninitialized_voter(core: &Core) -> bool {
    is_active_voter(core) && core.history.last_logged().is_none()
}

/// A voter's vote for itself. A member without a vote gets one that loses against every other.
fn initial_vote(core: &Core, round: i64) -> Vote {
    if is_active_voter(core) {
        Vote {
            leader: core.settings.me,
            zxid: core.history.last_logged().unwrap_or(UNINITIALIZED),
            peer_epoch: core.history_epoch(),
            round,
        }
    } else {
        Vote { leader: NO_CANDIDATE, zxid: Zxid(i64::MIN), peer_epoch: Epoch(i64::MIN), round }
    }
}
