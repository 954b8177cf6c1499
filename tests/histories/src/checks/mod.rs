//! Looks for violations of ZooKeeper's guarantees in a history, one kind of guarantee per module.

pub mod expiry;
pub mod final_tree;
pub mod linearizability;
pub mod order;
pub mod sessions;
pub mod watches;
pub mod writes;

use crate::history::History;
use writes::Writes;

/// Runs the checks that need nothing but the history. [`linearizability`] needs a program,
/// [`final_tree`] and [`expiry`] need the members. Returns a line for each violation.
pub fn check(history: &History) -> Vec<String> {
    let writes = Writes::of(history);
    let clients = history.clients.iter();
    let of_protocol = clients.flat_map(|client| client.violations.clone());
    [
        of_protocol.collect(),
        writes.contradictions.clone(),
        order::check_writes(history),
        order::check_syncs(history),
        order::check_reads(history, &writes),
        order::check_sequential_names(history),
        sessions::check(history, &writes),
        watches::check(history, &writes),
    ]
    .into_iter()
    .flatten()
    .map(|violation| format!("at member {}: {}", violation.member + 1, violation.text))
    .collect()
}
