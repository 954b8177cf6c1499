//! The console of `kubectl zk ui`.

use crate::ensemble::NAME;
use crate::suite::Suite;
use harness::{Console, Outcome};

pub(super) fn run(suite: &mut Suite) -> Outcome {
    let ensemble = suite.ensemble()?;
    let kube = &suite.kube;
    kube.plugin(&["shell", NAME, "create", "/console", "seen"])?;
    let console = Console::start(&mut kube.plugin_command(&["ui"]))?;
    let (name, leader) =
        (format!("{}/{NAME}", kube.namespace), format!("{} leader", ensemble.leader));

    for (page, part, expected) in [
        ("", "fleet", &[name.as_str(), "3 of 3", "iB of ", "days left"][..]),
        ("ensemble", "status", &["QuorumAvailable True", "Undo back to"]),
        ("ensemble", "members", &[leader.as_str(), "follower"]),
        ("ensemble", "findings", &["Examined at"]),
        ("tree", "node", &["seen"]),
        ("history", "changes", &["created /console", " as super"]),
        ("clients", "load", &["Share of requests"]),
    ] {
        console
            .wait_for(&format!("/{page}?ensemble={name}&path=/console&part={part}"), expected)?;
    }
    kube.plugin(&["shell", NAME, "delete", "/console"]).map(drop)
}
