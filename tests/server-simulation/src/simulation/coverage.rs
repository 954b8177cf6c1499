//! Counts how often each feature, each fault and each transition of a server occurred. A check that never
//! applies proves nothing, so a long search fails if one of them never occurred.

use super::nemesis::Fault;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use zabra::engine::Transition;

/// A search with this many seeds must show all of them.
const LONG_SEARCH_SEEDS: u64 = 200;

static OF_THIS_RUN: Mutex<Coverage> = Mutex::new(Coverage {
    features: BTreeMap::new(),
    faults: BTreeMap::new(),
    transitions: BTreeMap::new(),
});

/// Defines [`Feature`] together with its list, so that the list can't omit one.
macro_rules! features {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A behaviour of the server that a client has seen.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub(super) enum Feature {
            $($(#[$doc])* $name,)*
        }

        impl Feature {
            const ALL: &[Feature] = &[$(Feature::$name,)*];
        }
    };
}

features! {
    /// One after which a write succeeded.
    Election,
    Reconfig,
    /// See [`histories::history::History::count_replies_across_epochs`].
    ReplyAcrossEpochs,
    /// An answered request that was waiting when its member began to serve again.
    HeldRequest,
    SessionExpired,
    /// See [`histories::history::History::count_extended_writes`].
    KeeperWrite,
    SaslLogin,
    DigestLogin,
    WriteAllowedByAcl,
    WriteRefusedByAcl,
    CreateRefusedByQuota,
    CreateRefusedByTenantQuota,
    OtherTenantRefused,
    LocalSessionUpgraded,
    LocalSessionRefusedElsewhere,
    ContainerDeleted,
    TtlNodeExpired,
    ChildWatchEvent,
    PersistentWatchEvent,
    RecursiveWatchEvent,
    WriteRefusedInReadOnlyMode,
    WriteRefusedForMemory,
    WrongTreeReplaced,
    BurstOverSlowLinks,
    ServedInFrozenTopology,
    /// A dead client's timeout began under one leader, and its lock had to go under another one.
    ExpiryAcrossElection,
}

/// The counts of one run or of several.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Coverage {
    features: BTreeMap<Feature, usize>,
    faults: BTreeMap<Fault, usize>,
    /// By the names of [`Transition`].
    transitions: BTreeMap<String, usize>,
}

pub(super) fn count(feature: Feature) {
    add(feature, 1);
}

pub(super) fn add(feature: Feature, count: usize) {
    *OF_THIS_RUN.lock().features.entry(feature).or_default() += count;
}

pub(super) fn count_fault(fault: Fault) {
    *OF_THIS_RUN.lock().faults.entry(fault).or_default() += 1;
}

pub(super) fn count_transition(name: &str) {
    *OF_THIS_RUN.lock().transitions.entry(name.to_owned()).or_default() += 1;
}

pub(super) fn of_this_run() -> Coverage {
    OF_THIS_RUN.lock().clone()
}

impl Coverage {
    pub(super) fn add(&mut self, other: Coverage) {
        for (feature, count) in other.features {
            *self.features.entry(feature).or_default() += count;
        }
        for (fault, count) in other.faults {
            *self.faults.entry(fault).or_default() += count;
        }
        for (transition, count) in other.transitions {
            *self.transitions.entry(transition).or_default() += count;
        }
    }

    /// The names of what should have occurred in this many seeds, but did not.
    pub(super) fn missing(&self, seeds: u64) -> Vec<String> {
        let required = if seeds >= LONG_SEARCH_SEEDS {
            self.rows(Feature::ALL, &Fault::ALL, Transition::ALL)
        } else {
            // Every seed has these.
            self.rows(
                &[Feature::Election, Feature::SessionExpired, Feature::KeeperWrite],
                &[],
                &[Transition::Serve],
            )
        };
        required.into_iter().filter(|row| row.count == 0).map(|row| row.name).collect()
    }

    fn rows(&self, features: &[Feature], faults: &[Fault], transitions: &[Transition]) -> Vec<Row> {
        let features = features.iter().map(|feature| Row {
            name: format!("{feature:?}"),
            count: self.features.get(feature).copied().unwrap_or(0),
        });
        let faults = faults.iter().map(|fault| Row {
            name: format!("fault {fault:?}"),
            count: self.faults.get(fault).copied().unwrap_or(0),
        });
        let transitions = transitions.iter().map(|transition| Row {
            name: format!("transition {transition:?}"),
            count: self.transitions.get(&format!("{transition:?}")).copied().unwrap_or(0),
        });
        features.chain(faults).chain(transitions).collect()
    }
}

struct Row {
    name: String,
    count: usize,
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Row { name, count } in self.rows(Feature::ALL, &Fault::ALL, Transition::ALL) {
            writeln!(f, "{count:9} {name}")?;
        }
        Ok(())
    }
}
