//! The simulated ensemble with its environment, and the event loop.

use super::checker::Checker;
use super::counters::Counters;
use super::disk::Disk;
use super::member::Member;
use super::network::{Network, batch_of};
use super::protocol_checks::has_sync;
use super::queue::EventQueue;
use super::random::Random;
use super::sessions::Sessions;
use std::collections::BTreeSet;
use zk_protocol::ids::{ServerId, Zxid};
use zk_protocol::server_list::Role;
use zk_zab::{Entry, Input, Zab, ZabState};

/// The ensemble's size and settings, and how its environment behaves. Times are in milliseconds,
/// probabilities in percent.
#[derive(Clone, Debug)]
pub(crate) struct Params {
    pub(crate) voters: usize,
    pub(crate) observers: usize,
    /// Servers that a reconfiguration can add; `None` for an ensemble that never changes.
    pub(crate) spares: Option<usize>,
    /// Whether observers can learn from followers, their observer masters.
    pub(crate) observer_masters: bool,
    /// Groups of voters with their weights; empty for a plain majority.
    pub(crate) groups: Vec<Vec<(usize, i64)>>,
    pub(crate) tick_ms: u64,
    pub(crate) init_limit: u64,
    pub(crate) sync_limit: u64,
    pub(crate) recent_max: usize,
    /// The last counter of an epoch.
    pub(crate) counter_max: i64,
    /// The shortest and the longest delay of a message.
    pub(crate) delay_ms: (u64, u64),
    pub(crate) fsync_ms: (u64, u64),
    /// The minimum duration of a snapshot transfer.
    pub(crate) snapshot_ms: u64,
    /// How long a learner tries to connect to its leader.
    pub(crate) connect_ms: u64,
    pub(crate) notification_loss: u64,
    pub(crate) notification_duplication: u64,
    /// Crashes that tear the record that is being written.
    pub(crate) torn_writes: u64,
    /// Connections to a leader that are followed by a stale one.
    pub(crate) stale_connections: u64,
    /// Connections to a leader on which the learner accepts only a snapshot.
    pub(crate) wanted_snapshots: u64,
}

impl Params {
    /// An ensemble on a reliable network, with ZooKeeper's default limits.
    pub(crate) fn reliable(voters: usize, observers: usize) -> Self {
        Params {
            voters,
            observers,
            spares: None,
            observer_masters: false,
            groups: Vec::new(),
            tick_ms: 2000,
            init_limit: 10,
            sync_limit: 5,
            recent_max: 500,
            counter_max: Zxid::COUNTER_MAX,
            delay_ms: (1, 3),
            fsync_ms: (1, 8),
            snapshot_ms: 0,
            connect_ms: 2000,
            notification_loss: 0,
            notification_duplication: 0,
            torn_writes: 0,
            stale_connections: 0,
            wanted_snapshots: 0,
        }
    }
}

struct Event {
    /// The member that processes it, once it is not paused.
    member: Option<usize>,
    action: Box<dyn FnOnce(&mut Simulation)>,
}

/// An ensemble and its environment. A member is identified by its index in `members`. A violated
/// invariant causes a panic.
pub(crate) struct Simulation {
    pub(crate) params: Params,
    pub(crate) random: Random,
    pub(crate) now: u64,
    pub(crate) members: Vec<Member>,
    pub(crate) network: Network,
    pub(crate) sessions: Sessions,
    /// Members whose disks complete no fsync and no search of the log.
    pub(crate) stuck_disks: BTreeSet<usize>,
    pub(crate) checker: Checker,
    pub(crate) counters: Counters,
    /// When the latest leader started to serve.
    pub(crate) led_since: u64,
    /// A line for each event, if enabled.
    pub(crate) trace: Option<Vec<String>>,
    events: EventQueue<Event>,
}

macro_rules! trace {
    ($sim:expr, $($arg:tt)*) => {
        if let Some(lines) = &mut $sim.trace {
            lines.push(format!("{:>7} {}", $sim.now, format_args!($($arg)*)));
        }
    };
}
pub(crate) use trace;

pub(crate) fn server_id(member: usize) -> ServerId {
    ServerId(i64::try_from(member).expect("few members") + 1)
}

pub(crate) fn member_of(id: ServerId) -> usize {
    usize::try_from(id.0 - 1).expect("a member's id")
}

impl Simulation {
    /// Stopped members with empty disks. Those of the first configuration are initialised.
    pub(crate) fn new(params: Params, seed: u64) -> Self {
        let initialized = params.voters + params.observers;
        let members = (0..initialized + params.spares.unwrap_or(0))
            .map(|id| Member {
                disk: Disk::empty(id < initialized),
                fsync_ms: params.fsync_ms,
                ..Member::default()
            })
            .collect::<Vec<_>>();
        Simulation {
            params,
            random: Random::new(seed),
            now: 0,
            checker: Checker::new(members.len()),
            members,
            network: Network::default(),
            sessions: Sessions::default(),
            stuck_disks: BTreeSet::new(),
            counters: Counters::default(),
            led_since: 0,
            trace: None,
            events: EventQueue::new(),
        }
    }

    /// Runs `action` at `time`, or once `member` is no longer paused.
    pub(crate) fn schedule(
        &mut self,
        time: u64,
        member: impl Into<Option<usize>>,
        action: impl FnOnce(&mut Simulation) + 'static,
    ) {
        let (member, action) = (member.into(), Box::new(action));
        self.events.push(time, Event { member, action });
    }

    pub(crate) fn delay(&mut self) -> u64 {
        let (low, high) = self.params.delay_ms;
        self.random.between(low, high)
    }

    pub(crate) fn run_for(&mut self, ms: u64) {
        self.wait_for(ms, |_| false);
    }

    /// Runs until `condition` holds, but at most for `ms`. Returns whether it holds.
    pub(crate) fn wait_for(&mut self, ms: u64, condition: impl Fn(&Simulation) -> bool) -> bool {
        let end = self.now + ms;
        while !condition(self) {
            let Some((time, event)) = self.events.pop_until(end) else {
                self.now = end;
                return condition(self);
            };
            self.now = time;
            let paused_until = event.member.map_or(0, |id| self.members[id].paused_until);
            if paused_until > time {
                self.events.push(paused_until, event);
            } else {
                (event.action)(self);
            }
        }
        true
    }

    pub(crate) fn schedule_tick(&mut self, id: usize) {
        let member = &mut self.members[id];
        let Some(zab) = &member.zab else { return };
        let at = member.clock.time_of(zab.next_deadline()).max(self.now + 1);
        // A tick that comes too early schedules the next one.
        if member.next_tick.is_none_or(|earlier| at < earlier) {
            member.next_tick = Some(at);
            self.schedule(at, id, move |sim| sim.tick(id, at));
        }
    }

    fn tick(&mut self, id: usize, at: u64) {
        if self.members[id].next_tick != Some(at) {
            return;
        }
        self.members[id].next_tick = None;
        if !self.is_tick_due(id) {
            return self.schedule_tick(id);
        }
        self.input(id, Input::Tick);
        if self.is_tick_due(id) {
            // The first tick may have started a role, whose first tick is due at once.
            self.input(id, Input::Tick);
            assert!(!self.is_tick_due(id), "member {id}: due after two ticks");
        }
    }

    fn is_tick_due(&self, id: usize) -> bool {
        let member = &self.members[id];
        let zab = member.zab.as_ref();
        zab.is_some_and(|zab| zab.next_deadline() <= member.clock.at(self.now))
    }

    /// A client's write at a member. False if the member can't propose it.
    pub(crate) fn propose_at(&mut self, id: usize) -> bool {
        self.propose_several_at(id, 1)
    }

    /// Up to `count` writes in one batch. False if the member can propose none.
    pub(crate) fn propose_several_at(&mut self, id: usize, count: usize) -> bool {
        let zxids = self.next_zxids(id, count).into_iter();
        let entries = zxids.map(|zxid| self.new_txn(id, zxid).entry());
        let entries = entries.collect::<Vec<_>>();
        self.propose_entries(id, &entries)
    }

    /// Up to `count` positions for a batch. As in the server, a sync ends a batch.
    pub(crate) fn next_zxids(&self, id: usize, count: usize) -> Vec<Zxid> {
        let (zab, mut zxids) = (self.members[id].zab.as_ref(), Vec::new());
        while zxids.len() < count
            && !zxids.last().copied().is_some_and(has_sync)
            && let Some(zxid) = zab.and_then(|zab| zab.next_zxid(zxids.len()))
        {
            zxids.push(zxid);
        }
        zxids
    }

    /// False if there is no entry.
    pub(crate) fn propose_entries(&mut self, id: usize, entries: &[Entry]) -> bool {
        let Some(batch) = batch_of(entries) else {
            return false;
        };
        self.counters.proposed_batches += u64::from(batch.count() > 1);
        let last = batch.last();
        self.input(id, Input::Propose(batch));
        if has_sync(last) && self.members[id].leading_epoch.is_some() {
            let committed = self.checker.acknowledged.last().copied().unwrap_or(last);
            self.members[id].syncs.push(last.max(committed));
            self.input(id, Input::Sync);
        }
        true
    }

    /// The serving leader; the one of the latest epoch if there are several.
    pub(crate) fn current_leader(&self) -> Option<usize> {
        (0..self.members.len())
            .filter(|id| self.members[*id].leading_epoch.is_some())
            .max_by_key(|id| self.members[*id].leading_epoch)
    }

    /// Blocks all messages from and to a member.
    pub(crate) fn isolate(&mut self, id: usize) {
        for other in 0..self.members.len() {
            self.network.block_both_ways(id, other);
        }
    }

    /// Whether all running members serve under one leader and have the same history.
    pub(crate) fn has_converged(&self) -> bool {
        let Some(leader) = self.current_leader() else {
            return false;
        };
        let leading = &self.members[leader];
        self.members.iter().enumerate().all(|(id, member)| {
            let Some(zab) = &member.zab else { return true };
            if !self.is_in_ensemble_of(leader, id) {
                return true;
            }
            let is_serving = match zab.state() {
                ZabState::Looking => false,
                ZabState::Leading { serving } => serving && id == leader,
                ZabState::Learning { leader: followed, serving } => {
                    serving
                        && (member_of(followed) == leader || self.observes_in_epoch_of(leader, id))
                }
            };
            is_serving
                && member.tree.len() == leading.tree.len()
                && member.last_applied == leading.last_applied
                && member.disk.synced_end() == member.disk.end()
                && zab.history().pending().is_empty()
                && zab.proposed_config().is_none()
        })
    }

    /// Whether a member is an observer in the leader's epoch. With an observer master, it may name
    /// another leader.
    fn observes_in_epoch_of(&self, leader: usize, id: usize) -> bool {
        let epoch = |id: usize| self.members[id].zab.as_ref().map(Zab::current_epoch);
        self.params.observer_masters && self.is_observer(id) && epoch(id) == epoch(leader)
    }

    pub(crate) fn is_observer(&self, id: usize) -> bool {
        let zab = self.members[id].zab.as_ref();
        zab.is_some_and(|zab| zab.role() == Role::Observer)
    }

    /// The state of all members, for messages.
    pub(crate) fn describe(&self) -> String {
        let describe = |(id, member): (usize, &Member)| match &member.zab {
            Some(zab) => format!(
                "{id}: {:?} in {:?}, epoch {} (accepted {}), log {}, tree {}, synced {}; ",
                zab.state(),
                zab.config().text,
                zab.current_epoch(),
                zab.accepted_epoch(),
                member.disk.end(),
                member.last_applied,
                member.disk.synced_end()
            ),
            None => format!("{id}: down; "),
        };
        self.members.iter().enumerate().map(describe).collect()
    }
}
