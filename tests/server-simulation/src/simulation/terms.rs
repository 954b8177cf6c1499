//! When the ensemble had a quorum, as the writing clients have seen it.

use super::clients::Write;
use super::ensemble::Ensemble;
use super::nemesis::Nemesis;
use super::plan::Plan;
use super::timeline;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// The acknowledged writes of one leader.
struct Term {
    epoch: i64,
    /// When the replies arrived.
    replies: Vec<Duration>,
    /// When each member gave its first reply.
    first_replies: BTreeMap<usize, Duration>,
    /// From then on, the leader has reached a majority that knows the sessions of the last leader.
    /// `None` if it never has, so that all timeouts began again.
    knows_sessions_from: Option<Duration>,
}

/// All terms of a run, oldest first.
pub(super) struct Terms {
    terms: Vec<Term>,
    /// Two replies that are further apart don't show that there was a quorum between them.
    gap_max: Duration,
}

impl Terms {
    pub(super) fn of(
        plan: &Plan,
        ensemble: &Ensemble,
        nemesis: &Nemesis,
        writes: &[Write],
    ) -> Self {
        let mut terms = BTreeMap::new();
        for write in writes {
            let Some(zxid) = write.zxid else { continue };
            let epoch = match plan.voters {
                // A standalone server keeps its epoch.
                1 => count_loads(ensemble, write.sent_at),
                _ => zxid >> 32,
            };
            let term = terms.entry(epoch).or_insert_with(|| Term {
                epoch,
                replies: Vec::new(),
                first_replies: BTreeMap::new(),
                knows_sessions_from: None,
            });
            term.replies.push(write.ended_at);
            term.first_replies.entry(write.member).or_insert(write.ended_at);
        }

        let mut terms: Vec<_> = terms.into_values().collect();
        for index in 1..terms.len() {
            let (earlier, term) = (&terms[..index], &terms[index]);
            terms[index].knows_sessions_from =
                term.find_majority_with_memory(plan, ensemble, nemesis, earlier);
        }
        Terms { terms, gap_max: plan.write_interval() }
    }

    /// Whether a new leader has given its first reply in this time.
    pub(super) fn has_election(&self, during: Range<Duration>) -> bool {
        self.terms.iter().any(|term| term.replies.first().is_some_and(|at| during.contains(at)))
    }

    /// When the ensemble has had a quorum for `length` since `start`, or since all timeouts last began
    /// again. `None` if the run ended before.
    pub(super) fn after_time_with_quorum(
        &self,
        start: Duration,
        length: Duration,
    ) -> Option<Duration> {
        let mut left = length;
        for term in &self.terms {
            let counts_from = match term.knows_sessions_from {
                Some(from) => start.max(from),
                None => {
                    left = length;
                    start
                }
            };
            for pair in term.replies.windows(2) {
                let (from, to) = (pair[0].max(counts_from), pair[1]);
                if to <= from || to - pair[0] > self.gap_max {
                    continue;
                }
                if to - from >= left {
                    return Some(from + left);
                }
                left -= to - from;
            }
        }
        None
    }

    /// Whether a leader that knew the sessions began within this time.
    pub(super) fn has_kept_timeouts_across_election(&self, time: Range<Duration>) -> bool {
        self.terms
            .iter()
            .filter_map(|term| term.knows_sessions_from)
            .any(|from| time.contains(&from))
    }
}

/// How often the only voter has loaded its data before this time.
fn count_loads(ensemble: &Ensemble, before: Duration) -> i64 {
    let mut loads = ensemble.members[0].starts.clone();
    if ensemble.members.len() == 1 {
        loads.extend(timeline::recoveries());
    }
    loads.iter().filter(|at| **at < before).count() as i64
}

impl Term {
    fn find_majority_with_memory(
        &self,
        plan: &Plan,
        ensemble: &Ensemble,
        nemesis: &Nemesis,
        earlier: &[Term],
    ) -> Option<Duration> {
        if ensemble.members.len() == 1 {
            return None;
        }
        let last = earlier.last()?;
        let between = *last.replies.last()?..*self.replies.first()?;
        let overlaps =
            |time: &Range<Duration>| time.start < between.end && between.start < time.end;
        if nemesis.reconfigurations.iter().any(overlaps) {
            return None;
        }

        let mut joined_at = Vec::new();
        for (voter, member) in ensemble.members[..plan.voters].iter().enumerate() {
            let first_reply = self.first_replies.get(&voter).copied();
            let starts = member.starts.iter();
            let started_at = *starts.rev().find(|at| **at < first_reply.unwrap_or(between.end))?;
            let has_served = earlier
                .iter()
                .any(|term| term.first_replies.get(&voter).is_some_and(|at| *at > started_at));
            if has_served {
                joined_at.extend(first_reply);
            } else if self.epoch > last.epoch + 1 {
                // A leader in between, of which no client has seen a write, may have needed this member.
                return None;
            }
        }
        joined_at.sort();
        joined_at.get(plan.voters / 2).copied()
    }
}
