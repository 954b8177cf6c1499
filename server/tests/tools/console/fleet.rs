//! All clusters at once: the console's fleet, `status -A` and `doctor -A`.

use super::{assert_shows, link};
use crate::tools::kubectl::{Cluster, member};
use crate::tools::run;
use crate::tools::undo::assert_has;
use harness::pki::Authority;
use harness::{Console, free_ports, scratch};
use jiff::{SignedDuration, Timestamp, tz::TimeZone};
use serde_json::{Value, json};

/// `shop/demo`, which is well, and `bank/broken`, whose archive has stopped.
pub(super) fn fleet() -> Cluster {
    let ago = |hours| format!("{:.0}", Timestamp::now() - SignedDuration::from_hours(hours));
    let resource = |namespace: &str, name: &str, [status, reason, message]: [&str; 3]| {
        json!({
            "metadata": {"name": name, "namespace": namespace},
            "spec": {"replicas": 1},
            "status": {
                "replicas": 1, "readyReplicas": 1, "version": "3.9.7-0.2.0", "members": [member("demo-observer-0")],
                "backup": {"restorableTo": ago(5), "lastDrill": {"time": ago(7), "durationSeconds": 1, "zxid": "0x1"}},
                "conditions": [{"type": "ContinuousArchiving", "status": status, "reason": reason, "message": message,
                    "lastTransitionTime": ago(5)}],
            },
        })
    };
    let well = resource("shop", "demo", ["True", "Archiving", "all is archived"]);
    let mut broken = resource("bank", "broken", ["False", "ArchivingFailed", "the bucket is gone"]);
    broken["status"]["update"] =
        json!({"state": "Held", "release": "0.3.0", "message": "waits for consent"});
    let cluster = Cluster::start();
    cluster.write("clusters", json!({"items": [well, broken]}));
    cluster.write("cluster", well);
    cluster
}

#[test]
fn the_fleet_lists_first_who_needs_a_person_and_leads_to_each_ensemble() {
    let cluster = fleet();
    let console = &Console::start(&mut cluster.zk("ui", "")).unwrap();
    let broken = "Certificates bank/broken ArchivingFailed the bucket is gone 1 of 1 3.9.7-0.2.0 Update to 0.3.0: Held";
    let expected = [
        "One needs attention",
        broken,
        "5 hours old 7 hours ago",
        "shop/demo Ready",
        "current",
        "iB of ",
    ];
    console.wait_for("/?part=fleet", &expected).unwrap();

    let status = link(&console.html("/?part=fleet").unwrap(), "shop/demo", "status");
    assert_shows(console, &status, &["ContinuousArchiving True", "last drill"]);
    assert_shows(console, "/tree?ensemble=shop/demo&part=sizes", &["zookeeper"]);
    for name in ["shop/--all", "-n/demo", "demo"] {
        assert_shows(console, &format!("/tree?ensemble={name}&part=node"), &["as NAMESPACE/NAME"]);
    }
}

#[test]
fn a_held_update_and_an_old_drill_need_attention_although_all_conditions_are_well() {
    let cluster = fleet();
    let console = &Console::start(&mut cluster.zk("ui", "")).unwrap();
    let held = json!({"update": {"state": "Held", "release": "0.3.0", "message": "waits"}});
    let drill = json!({"time": "2020-01-01T00:00:00Z", "durationSeconds": 1, "zxid": "0x1"});
    let old = json!({"backup": {"restorableTo": "2020-01-01T00:00:00Z", "lastDrill": drill}});
    for (status, reason) in [(held, "An update is held back"), (old, "No drill has restored")] {
        let resource = json!({"metadata": {"name": "demo", "namespace": "shop"}, "spec": {"replicas": 1}, "status": status});
        cluster.write("clusters", json!({"items": [resource]}));
        assert_shows(console, "/?part=fleet", &["One needs attention", reason]);
    }
}

#[test]
fn a_certificate_near_its_end_needs_attention_although_the_status_is_well() {
    let cases = [
        (100, ["All is well", " days left"]),
        (3, ["A certificate expires soon", " left"]),
        (0, ["A certificate has expired", " expired Memory and disk"]),
    ];
    for (days, expected) in cases {
        let (dir, authority) = (scratch().unwrap(), Authority::new("ca"));
        let end =
            TimeZone::UTC.to_datetime(Timestamp::now() + SignedDuration::from_hours(24 * days));
        let date = (end.year().into(), end.month() as u8, end.day() as u8);
        authority.issue_until("server", date).write(&dir.path().join("key.pem")).unwrap();
        let cluster = Cluster::start_with(&format!(
            "secureClientPort={}\nsecureClientPortAddress=127.0.0.1\nssl.clientAuth=none\n\
             ssl.keyStore.location={}/key.pem",
            free_ports(1)[0],
            dir.path().display()
        ));
        let status = json!({"members": [member("demo-observer-0")]});
        let resource = json!({"metadata": {"name": "demo", "namespace": "shop"}, "spec": {"replicas": 1}, "status": status});
        cluster.write("clusters", json!({"items": [resource]}));
        let console = Console::start(&mut cluster.zk("ui", "")).unwrap();
        console.wait_for("/?part=fleet", &expected).unwrap();
    }
}

#[test]
fn a_person_who_may_list_only_one_namespace_gets_that_fleet() {
    let cluster = fleet();
    let refusal = r#"case "$*" in *--all-namespaces*) echo 'error: it is forbidden: User "b"' >&2; exit 1 ;; esac"#;
    cluster.write("more", refusal);
    assert_shows(
        &Console::start(&mut cluster.zk("ui", "")).unwrap(),
        "/?part=fleet",
        &["shop/demo"],
    );
}

#[test]
fn the_terminal_has_the_age_of_each_backup_and_a_diagnosis_of_each_cluster() {
    let cluster = fleet();
    let (_, status, _) = run(&mut cluster.zk("status", "-A"));
    let words = Vec::from_iter(status.split_whitespace()).join(" ");
    assert_has(&words, "current 7 hours ago Ready bank broken");
    assert_has(&words, "5 hours old 7 hours ago ArchivingFailed");

    let (code, output, errors) = run(&mut cluster.zk("doctor", "-A -o json"));
    let reports =
        Vec::from_iter(output.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()));
    let subjects = Vec::from_iter(reports.iter().map(|report| report["subject"].as_str().unwrap()));
    assert_eq!((code, subjects), (1, vec!["shop/demo", "bank/broken"]), "{errors}");
    assert_has(&reports[1]["findings"][0].to_string(), "the bucket is gone");
}

#[test]
fn the_page_of_an_ensemble_follows_its_resource() {
    let cluster = fleet();
    let console = &Console::start(&mut cluster.zk("ui", "")).unwrap();
    let part = "/ensemble?ensemble=shop/demo&part=status";
    assert_shows(console, part, &["ContinuousArchiving True"]);

    let condition = json!({"type": "Progressing", "status": "True", "reason": "Restarting",
        "message": "restarts demo-0", "lastTransitionTime": "2020-01-01T00:00:00Z"});
    let metadata = json!({"name": "demo", "namespace": "shop"});
    let status = json!({"conditions": [condition]});
    cluster
        .write("cluster", json!({"metadata": metadata, "spec": {"replicas": 1}, "status": status}));
    assert_shows(console, part, &["Progressing True"]);
}
