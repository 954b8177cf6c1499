//! Says what fills the memory of an ensemble, and whose data that is.

use super::facts::EnsembleFacts;
use super::report::{Check, DoctorReport, Severity};
use crate::text::{count, format_bytes};
use zk_admin_api::commands::SubtreeSize;
use zk_admin_api::memory::MemoryReport;

/// As for the alert `ZooKeeperMemoryFillingUp`. Writes are refused from about 75 %.
const USED_PERCENT_MAX: u64 = 65;
const REFUSED_PERCENT: u64 = 75;
/// As for the alert `ZooKeeperMemoryGrowing`.
const GROWING_PERCENT_MIN: u64 = 25;
const FORECAST_HOURS: u64 = 4;
const SUBTREES_MAX: usize = 3;
/// A smaller part of the used memory is not worth deleting.
const SUBTREE_PERCENT_MIN: u64 = 5;

/// The member that is nearest to its memory limit, if that is too near, or will be soon if nodes are
/// created as in the last hour. With its share of the limit in percent.
fn fullest(facts: &EnsembleFacts) -> Option<(&str, &MemoryReport, u64)> {
    let subtrees = facts.largest_nodes.iter().flat_map(|largest| &largest.subtrees);
    let growth =
        subtrees.map(|subtree| subtree.new_bytes).sum::<u64>().saturating_mul(FORECAST_HOURS);
    let all = facts.members.iter().filter_map(|member| {
        let memory = member.status.memory.as_ref()?;
        let percent_of = |bytes: u64| bytes.saturating_mul(100).checked_div(memory.limit_bytes);
        let (percent, soon) =
            (percent_of(memory.used_bytes)?, percent_of(memory.used_bytes.saturating_add(growth))?);
        let is_growing = percent > GROWING_PERCENT_MIN && soon > REFUSED_PERCENT;
        (memory.low || percent > USED_PERCENT_MAX || is_growing).then_some((
            &*member.name,
            memory,
            percent,
        ))
    });
    all.max_by_key(|(.., percent)| *percent)
}

/// The subtrees to report, because memory is short. Those that grow come first.
pub(super) fn suspects(facts: &EnsembleFacts) -> Vec<&SubtreeSize> {
    let (Some((_, memory, _)), Ok(largest)) = (fullest(facts), &facts.largest_nodes) else {
        return Vec::new();
    };
    let bytes_min = memory.used_bytes / 100 * SUBTREE_PERCENT_MIN;
    let mut subtrees = Vec::from_iter(largest.subtrees.iter().filter(|it| it.bytes >= bytes_min));
    subtrees.sort_by_key(|subtree| std::cmp::Reverse(subtree.new_bytes));
    subtrees.truncate(SUBTREES_MAX);
    subtrees
}

/// Reports refused writes, a member near its limit, and the subtrees that fill it.
pub(super) fn check(facts: &EnsembleFacts, report: &mut DoctorReport) {
    let mut memories = facts.members.iter().flat_map(|member| &member.status.memory);
    let is_refusing = memories.any(|memory| memory.refusing_writes);
    let fullest = fullest(facts).map(|(name, memory, percent)| {
        format!(
            "{name} uses {percent} % of its memory limit of {}",
            format_bytes(memory.limit_bytes)
        )
    });
    let problem = match (is_refusing, fullest) {
        (true, Some(fullest)) => format!("The ensemble refuses writes that add data: {fullest}."),
        (true, None) => {
            "The ensemble refuses writes that add data: a voter is near its memory limit."
                .to_owned()
        }
        (false, Some(fullest)) => {
            format!("{fullest}. Writes are refused from about {REFUSED_PERCENT} %.")
        }
        (false, None) => return,
    };
    let (severity, subtrees) = (Severity::error_if(is_refusing), suspects(facts));
    let advice = match subtrees.is_empty() {
        true => {
            "Raise the limit (spec.pod.resources). With the superuser's login, doctor names large subtrees, and `top` shows the clients."
        }
        false => {
            "Raise the limit (spec.pod.resources), or delete nodes of the subtrees that doctor names."
        }
    };
    report.add(severity, Check::Members, problem, advice);
    for SubtreeSize { path, nodes, bytes, new_bytes, newest: (newest, _) } in subtrees {
        let writer =
            facts.writers.get(newest).map(|name| format!(" by {name}")).unwrap_or_default();
        let problem = format!(
            "{path} takes {} in {}, of which {} are in nodes of the last hour. Newest write{writer}: {newest}.",
            format_bytes(*bytes),
            count(*nodes as usize, "node"),
            format_bytes(*new_bytes),
        );
        let advice = "If that is a leak, stop the client first. Then delete the nodes that its owner no longer needs; \
                      deletions are never refused.";
        report.add(severity, Check::LargeNodes, problem, advice);
    }
}
