//! What the applications have found wrong, and what they expect of the tree at the end of the run.

use crate::simulation::timeline;
use histories::checks::final_tree::Tree;
use parking_lot::Mutex;
use std::collections::BTreeMap;

static VIOLATIONS: Mutex<Vec<String>> = Mutex::new(Vec::new());
static EXPECTED: Mutex<BTreeMap<String, Expected>> = Mutex::new(BTreeMap::new());

/// What the final tree has at a path, and the reason.
#[derive(Clone, Copy)]
pub(super) enum Expected {
    Node(&'static str),
    NoNode(&'static str),
}

pub(super) fn report(violation: String) {
    timeline::record(format_args!("VIOLATION {violation}"));
    VIOLATIONS.lock().push(format!("at {:?}, {violation}", simulated_linux::now()));
}

pub(super) fn expect(path: &str, expected: Expected) {
    EXPECTED.lock().insert(path.to_owned(), expected);
}

pub(crate) fn violations() -> Vec<String> {
    VIOLATIONS.lock().clone()
}

/// Returns the first node that is not as expected. The ensemble must have had a leader for many ticks.
pub(crate) fn check_final_tree(tree: &Tree) -> Option<String> {
    EXPECTED.lock().iter().find_map(|(path, expected)| match (expected, tree.contains_key(path)) {
        (Expected::Node(reason), false) => Some(format!("{path} is missing, although {reason}")),
        (Expected::NoNode(reason), true) => Some(format!("{path} exists, although {reason}")),
        _ => None,
    })
}
