//! The report for an unlisted observer: its evidence, and whether its ensemble could move to Zabra.

use super::facts::EnsembleFacts;
use super::report::Severity::{Error, Warning};
use super::report::{Check, DoctorReport};
use super::{checks, ensemble};
use crate::text::{count, format_bytes, format_duration};
use crate::undo::Comparison;
use serde::Serialize;
use zk_admin_api::observation::Observation;
use zk_protocol::client::describe::cut;
use zk_protocol::moment::{Position, format_time};

const DIFFERENCE_ADVICE: &str = "Do not move this ensemble yet. Either tree may be the wrong one: `doctor --compare` \
    names the nodes. Keep the observer's directory, and report the difference.";
const PATHS_MAX: usize = 5;

/// What an observer has found out.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ObserverSummary {
    /// The members' release.
    release: Option<String>,
    #[serde(flatten)]
    observation: Observation,
    nodes: Option<u64>,
    /// The oldest moment on its disk or in its archive.
    undo_from: Option<Position>,
    /// The settings that a new ensemble with this data needs.
    needs: Vec<String>,
    comparison: Option<Comparison>,
}

/// Whether the ensemble could move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Verdict {
    /// The trees agree, and no check has found an obstacle.
    CanMove,
    /// Nothing shows yet that the trees agree.
    NoEvidence,
    /// A finding stands in the way.
    Blocked,
}

/// Adds an observer's findings and its summary to `report`. `release` is that of the members. Does
/// nothing unless the only server in `facts` is an unlisted observer.
pub(super) fn check(
    facts: &EnsembleFacts,
    release: Option<String>,
    comparison: Option<Comparison>,
    report: &mut DoctorReport,
) {
    let Some((observer, observation)) = facts.observer() else {
        return;
    };
    let status = &observer.status;
    if !status.serving {
        let reason = status.fault.as_deref().unwrap_or("it has no leader, or is synchronising");
        report.add(
            Error,
            Check::Members,
            format!("The observer does not follow the ensemble: {reason}."),
            "Read the observer's log for the cause. Until the observer follows again, it neither \
             archives nor compares new writes.",
        );
    }
    ensemble::check_own_state(observer, facts.now, report);
    if status.archive.is_some() {
        ensemble::archive(facts, report);
    }
    if let Some(nodes) = report.require(Check::LargeNodes, &facts.largest_nodes) {
        checks::large_nodes(nodes, report);
    }
    agreement(observation, comparison.as_ref(), report);
    for scheme in &status.settings.unknown_schemes {
        report.add(
            Warning,
            Check::Move,
            format!("ACLs use the scheme `{scheme}`, which needs a Java plugin. With Zabra, they would admit nobody."),
            "Change these ACLs to sasl, x509, digest or ip before a move.",
        );
    }

    let archived_from = status.archive.as_ref().and_then(|archive| Some(archive.restorable?.from));
    let stored_from = status.disk.as_ref().and_then(|disk| disk.undo_from);
    report.observer = Some(ObserverSummary {
        release,
        observation: observation.clone(),
        nodes: observer.monitor.as_ref().ok().and_then(|monitor| monitor["znode_count"].as_u64()),
        undo_from: archived_from
            .into_iter()
            .chain(stored_from)
            .min_by_key(|position| position.time),
        needs: status.settings.missing.clone(),
        comparison,
    });
}

/// Reports differences between the observer's tree and the members' trees. Marks the check as
/// skipped if evidence is missing.
fn agreement(
    observation: &Observation,
    comparison: Option<&Comparison>,
    report: &mut DoctorReport,
) {
    if let Some(position) = observation.first_difference {
        let problem = format!(
            "The observer's tree has differed from the leader's digest, first at {position}."
        );
        report.add(Error, Check::Agreement, problem, DIFFERENCE_ADVICE);
    }
    match comparison {
        Some(Comparison { different, .. }) if !different.is_empty() => {
            let paths = Vec::from_iter(different.iter().take(PATHS_MAX).map(|path| cut(path)));
            let nodes = count(different.len(), "node");
            let problem = format!("The observer and a member differ in {nodes}: {}.", paths.join(", "));
            report.add(Error, Check::Agreement, problem, DIFFERENCE_ADVICE);
        }
        Some(Comparison { unreadable: unreadable @ 1.., .. }) => {
            let nodes = count(*unreadable, "node");
            report.skip(Check::Agreement, &format!("This login may not read {nodes}: use --user, and --digest for ACLs of that scheme."));
        }
        None if observation.agreed_transactions == 0 && observation.first_difference.is_none() => report.skip(
            Check::Agreement,
            if observation.transactions == 0 {
                "No client has written since the observer joined. Run this again after a write."
            } else {
                "No transaction has had a digest. Releases before 3.6 send none: add --compare, which reads \
                 every node from a member."
            },
        ),
        _ => {}
    }
}

impl ObserverSummary {
    /// Whether the ensemble could move. `has_obstacles` says whether the check `move` has a
    /// finding.
    pub(super) fn verdict(&self, has_obstacles: bool) -> Verdict {
        let has_differed = self.observation.first_difference.is_some()
            || self.comparison.as_ref().is_some_and(|comparison| !comparison.different.is_empty());
        let is_read_equal =
            self.comparison.as_ref().is_some_and(|read| read.equal > 0 && read.unreadable == 0);
        if has_differed || has_obstacles {
            Verdict::Blocked
        } else if self.observation.agreed_transactions > 0 || is_read_equal {
            Verdict::CanMove
        } else {
            Verdict::NoEvidence
        }
    }

    /// Each paragraph of the text, with its label.
    pub(super) fn paragraphs(&self, verdict: Verdict) -> Vec<(&'static str, String)> {
        let Observation { since, transactions, agreed_transactions, agreed_ms, .. } =
            self.observation;
        let release = self
            .release
            .as_ref()
            .map_or("an ensemble".to_owned(), |name| format!("release {name}"));
        let snapshots = count(self.observation.snapshots as usize, "snapshot");
        let mut paragraphs = vec![(
            "observer",
            format!(
                "It has followed {release} since {}, and has needed {snapshots}.",
                format_time(since)
            ),
        )];

        if self.observation.first_difference.is_none() && agreed_transactions > 0 {
            let text = format!(
                "Its tree has agreed with the leader's for {}, after {agreed_transactions} of {transactions} \
                 transactions. No digest has differed.",
                format_duration(agreed_ms)
            );
            paragraphs.push(("digests", text));
        }
        if let Some(Comparison { equal, changed, unreadable, different }) = &self.comparison {
            let text = format!(
                "Nodes read from a member, without /zookeeper: {equal} equal, {} different, {changed} changed meanwhile, \
                 {unreadable} not readable.",
                different.len()
            );
            paragraphs.push(("reading", text));
        }
        if self.observation.peak_memory_bytes > 0 {
            let (peak, nodes) =
                (format_bytes(self.observation.peak_memory_bytes), self.nodes.unwrap_or(0));
            let text = format!(
                "At most {peak}, with {nodes} nodes now. A member also needs memory for its clients."
            );
            paragraphs.push(("memory", text));
        }
        paragraphs.extend(self.undo_from.map(|from| ("undo", format!("Back to {from}."))));
        paragraphs.extend(
            self.needs
                .iter()
                .map(|need| ("restore", format!("A new ensemble with this data needs {need}."))),
        );

        let text = match verdict {
            Verdict::CanMove => {
                "Nothing that was checked stands in the way of a move. An observer tries the data and the \
                 writes, but not reads, watches, logins or leading."
            }
            Verdict::NoEvidence => "There is no evidence yet that the trees agree.",
            Verdict::Blocked => {
                "The findings with [agreement] or [move] stand in the way of a move."
            }
        };
        paragraphs.push(("move", text.to_owned()));
        paragraphs
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_protocol::ids::{WallMs, Zxid};

    fn verdict(
        agreed_transactions: u64,
        has_differed: bool,
        comparison: Option<Comparison>,
    ) -> Verdict {
        let first_difference = has_differed.then_some(Position { zxid: Zxid(1), time: WallMs(0) });
        let observation =
            Observation { agreed_transactions, first_difference, ..Observation::default() };
        let (release, nodes, undo_from, needs) = Default::default();
        ObserverSummary { release, observation, nodes, undo_from, needs, comparison }.verdict(false)
    }

    #[test]
    fn only_digests_or_a_complete_reading_without_any_difference_allow_a_move() {
        let read = |unreadable, different: &[&str]| {
            let different = different.iter().map(|path| (*path).to_owned()).collect();
            Some(Comparison { equal: 5, changed: 0, unreadable, different })
        };
        assert_eq!(
            [verdict(1, false, None), verdict(0, false, read(0, &[]))],
            [Verdict::CanMove; 2]
        );
        assert_eq!(
            [verdict(0, false, None), verdict(0, false, read(1, &[]))],
            [Verdict::NoEvidence; 2]
        );
        assert_eq!(
            [verdict(9, true, read(0, &[])), verdict(9, false, read(0, &["/a"]))],
            [Verdict::Blocked; 2]
        );
    }
}
