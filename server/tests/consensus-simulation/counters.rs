//! What happened in the runs, printed as totals.

use super::faults::FAULTS;
use std::collections::BTreeMap;
use std::fmt;

macro_rules! counters {
    ($($name:ident: $label:literal,)*) => {
        /// Counters of one or more runs.
        #[derive(Default)]
        pub(crate) struct Counters {
            $(pub(crate) $name: u64,)*
        }

        impl Counters {
            fn add(&mut self, other: &Counters) {
                $(self.$name += other.$name;)*
            }

            fn with_labels(&self) -> Vec<(&'static str, u64)> {
                vec![$(($label, self.$name)),*]
            }
        }
    };
}

counters! {
    seeds: "seeds",
    weighted_ensembles: "ensembles with groups and weights",
    changing_ensembles: "ensembles with reconfigurations",
    proposed_configs: "configurations proposed",
    activated_configs: "configurations activated",
    handovers: "leadership handovers",
    observer_master_connections: "connections to observer masters",
    steps: "steps",
    proposals: "proposals",
    proposed_batches: "batches of several proposals",
    received_batches: "batches of several proposals received",
    acknowledged: "transactions acknowledged",
    elections: "elections",
    answered_packets: "packets answered under a lease",
    snapshots: "snapshots sent",
    log_transfers: "parts of logs sent",
    truncations: "truncations",
    interrupted_truncations: "interrupted truncations",
    failed_truncations: "failed truncations",
    torn_records: "torn records",
    exhausted_epochs: "exhausted epochs",
    evaluations: "evaluations of all invariants of the specification",
}

/// Totals over many runs.
#[derive(Default)]
pub(crate) struct Totals {
    pub(crate) counters: Counters,
    /// Runs that ended in a deadlock which only an administrator can resolve.
    pub(crate) deadlocks: u64,
    /// Runs whose faults left too few disks for a quorum, so that no leader may be elected.
    pub(crate) lost_quorums: u64,
    pub(crate) faults: BTreeMap<&'static str, u64>,
    /// How long each ensemble needed to converge after the last fault, in simulated milliseconds.
    pub(crate) recovery_ms: Vec<u64>,
}

impl Totals {
    pub(crate) fn add(&mut self, other: Totals) {
        self.counters.add(&other.counters);
        self.deadlocks += other.deadlocks;
        self.lost_quorums += other.lost_quorums;
        for (kind, count) in other.faults {
            *self.faults.entry(kind).or_default() += count;
        }
        self.recovery_ms.extend(other.recovery_ms);
    }

    /// Every fault and every rare event happened at least once.
    pub(crate) fn assert_coverage(&self) {
        for fault in FAULTS {
            assert!(self.faults.contains_key(fault), "no {fault}");
        }
        for (label, count) in self.counters.with_labels() {
            assert!(count > 0, "no {label}");
        }
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (label, count) in self.counters.with_labels() {
            writeln!(f, "{count:>10} {label}")?;
        }
        writeln!(f, "{:>10} deadlocks", self.deadlocks)?;
        writeln!(f, "{:>10} lost quorums of disks", self.lost_quorums)?;
        let mut recovery_ms = self.recovery_ms.clone();
        recovery_ms.sort_unstable();
        let percentile = |of: usize| recovery_ms[(recovery_ms.len() - 1) * of / 100];
        writeln!(
            f,
            "convergence after the last fault: median {} ms, p99 {} ms, maximum {} ms",
            percentile(50),
            percentile(99),
            percentile(100),
        )?;
        let faults = self.faults.values().sum::<u64>();
        write!(f, "{faults} faults: {:?}", self.faults)
    }
}
