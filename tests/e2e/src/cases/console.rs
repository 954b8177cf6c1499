//! The console of `kubectl zk ui`, in Chromium.

use crate::ensemble::NAME;
use crate::suite::Suite;
use harness::{Browser, Console, Outcome};

pub(super) fn run(suite: &mut Suite) -> Outcome {
    let ensemble = suite.ensemble()?;
    let kube = &suite.kube;
    kube.plugin(&["shell", NAME, "create", "/console", "seen"])?;
    let (console, browser) = (Console::start(&mut kube.plugin_command(&["ui"]))?, Browser::start());
    let (name, leader) =
        (format!("{}/{NAME}", kube.namespace), format!("{}\tleader", ensemble.leader));

    browser.open(&console.url);
    browser.wait_for(&[&name, "3 of 3", "iB of ", "days left"]);
    browser.look("kubernetes-fleet");
    for (link, picture, expected) in [
        (
            &*name,
            "ensemble",
            &["QuorumAvailable\tTrue", "follower", "Undo\nback to", &leader, "Examined at"][..],
        ),
        ("Clients", "clients", &["Share of requests"]),
        ("Tree", "tree", &["What fills it"]),
        ("console", "node", &["seen"]),
        ("History of this subtree", "history", &["created\n/console", " as super"]),
    ] {
        browser.click(link);
        browser.wait_for(expected);
        browser.look(&format!("kubernetes-{picture}"));
    }
    assert_eq!(browser.errors(), serde_json::json!([]));
    kube.plugin(&["shell", NAME, "delete", "/console"]).map(drop)
}
