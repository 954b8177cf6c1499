//! Looks for violations of ZooKeeper's guarantees in a history, one kind of guarantee per module.

pub mod expiry;
pub mod final_tree;
pub mod linearizability;
pub mod order;
pub mod sessions;
pub mod watches;
pub mod writes;

use crate::history::{ApacheDefect, History, Violation};
use std::collections::BTreeMap;
use writes::Writes;

/// Runs the checks that need nothing but the history. [`linearizability`] needs a program,
/// [`final_tree`] and [`expiry`] need the members. Returns a line for each violation.
pub fn check(history: &History) -> Vec<String> {
    check_beside(history, &[]).violations
}

/// What the checks have found in the history of a mixed ensemble.
#[derive(Debug, Default)]
pub struct Findings {
    /// A line for each violation that Apache's members do not explain.
    pub violations: Vec<String>,
    /// The number of the other ones.
    pub explained: BTreeMap<ApacheDefect, usize>,
}

/// The same, if the members with the indexes `apache` run Apache's server.
pub fn check_beside(history: &History, apache: &[usize]) -> Findings {
    let mut findings = Findings::default();
    findings.add(find_all(history), apache);
    findings
}

impl Findings {
    fn add(&mut self, found: Vec<Violation>, apache: &[usize]) {
        for Violation { member, text, like } in found {
            let cause = like.filter(|defect| match defect {
                ApacheDefect::StaleSync | ApacheDefect::SkippedReply => apache.contains(&member),
                // A history does not say who has led.
                ApacheDefect::ReorderedWrite | ApacheDefect::FalseExpiry => !apache.is_empty(),
            });
            match cause {
                Some(defect) => *self.explained.entry(defect).or_default() += 1,
                None => self.violations.push(format!("at member {}: {text}", member + 1)),
            }
        }
    }
}

fn find_all(history: &History) -> Vec<Violation> {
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
    .concat()
}
