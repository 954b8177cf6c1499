//! Checks after a restore that the nodes have their wanted versions and sequence counters.

use super::plan::{Action, Difference};
use crate::text::printable;
use std::collections::BTreeMap;
use zk_admin_api::history::Node;
use zk_client::Session;
use zk_protocol::client::Stat;
use zk_protocol::client::describe::cut;
use zk_protocol::paths::parent;

/// A node's numbers that a restore raises, so that none is used twice.
#[derive(Clone, Copy)]
enum Number {
    Version,
    AclVersion,
    Counter,
}

impl Number {
    const ALL: [Number; 3] = [Number::Version, Number::AclVersion, Number::Counter];

    fn name(self) -> &'static str {
        match self {
            Number::Version => "version",
            Number::AclVersion => "ACL version",
            Number::Counter => "sequence counter",
        }
    }

    fn of_node(self, node: &Node) -> i32 {
        match self {
            Number::Version => node.version,
            Number::AclVersion => node.aversion,
            Number::Counter => node.counter,
        }
    }

    fn of_stat(self, stat: &Stat) -> i32 {
        match self {
            Number::Version => stat.version,
            Number::AclVersion => stat.aversion,
            // A client sees creates plus deletes. Source: `DataNode.java` copyStat.
            Number::Counter => {
                ((stat.cversion.wrapping_add(stat.num_children)).cast_unsigned() / 2).cast_signed()
            }
        }
    }
}

/// Checks whether the written nodes got their wanted versions and counters, because Apache's
/// leader ignores those without an error. For each kind of number, reads only the node that
/// needed the largest increase. Returns a phrase about the first number that is too low.
pub(super) async fn find_low_number(
    session: &Session,
    written: &[&Difference<'_>],
    has_apache_leader: bool,
) -> Option<String> {
    let mut created_children = BTreeMap::<&str, i32>::new();
    for created in written.iter().filter(|difference| difference.action != Action::Change) {
        *created_children.entry(parent(created.path)).or_default() += 1;
    }

    for number in Number::ALL {
        let steps = written.iter().filter_map(|difference| {
            let wanted = number.of_node(difference.then?);
            let kept = match difference.now {
                Some(now) if difference.action == Action::Change => number.of_node(now),
                _ => 0,
            };
            let mut step = wanted.saturating_sub(kept);
            if let Number::Counter = number {
                // Each create raises the counter by one under any leader.
                step -= created_children.get(difference.path).copied().unwrap_or(0);
            }
            Some((step, wanted, difference.path))
        });
        let Some((1.., wanted, path)) = steps.max() else {
            continue;
        };
        let found = match session.stat(path).await {
            Ok(stat) if number.of_stat(&stat) < wanted => number.of_stat(&stat).to_string(),
            // The login may not read the node.
            Err(_) if has_apache_leader => "of a new node".to_owned(),
            _ => continue,
        };
        let (path, name) = (printable(&cut(path)), number.name());
        return Some(format!("{path} has the {name} {found} instead of {wanted}"));
    }
    None
}
