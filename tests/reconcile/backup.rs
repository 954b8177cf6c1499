//! `spec.backup` and ZooKeeperBackups. In an ensemble of three, server 3 leads.

use crate::reconcile::fake_api::STATEFUL_SET;
use crate::reconcile::test_cluster::{TestCluster, size};
use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};

const BACKUP: &str = "/apis/zookeeper.ensemble.dev/v1beta1/namespaces/default/zookeeperbackups/now";

fn backup() -> Value {
    json!({"destination": {"url": "s3://bucket/demo", "credentialsSecretRef": {"name": "s3"}, "encryptionKeySecretRef": {"name": "key"}}})
}

async fn archived(voters: i32, observers: i32) -> TestCluster {
    TestCluster::ready(
        json!({"replicas": voters, "observers": {"replicas": observers}, "backup": backup()}),
    )
    .await
}

fn active(cluster: &TestCluster) -> Vec<u8> {
    let archivers = cluster.state().archivers.clone().into_iter();
    archivers.filter_map(|(id, report)| (report["active"] == true).then_some(id)).collect()
}

fn report(cluster: &TestCluster, id: u8, field: &str, value: Value) {
    cluster.state().archivers.entry(id).or_default()[field] = value;
}

fn failure(cluster: &TestCluster, reason: &str) -> Value {
    json!({"reason": reason, "message": "it broke", "since": cluster.state().now.to_string()})
}

fn reason(cluster: &TestCluster) -> String {
    cluster.condition("ContinuousArchiving").reason
}

fn at(zxid: &str, time: &str) -> Value {
    json!({"zxid": zxid, "time": format!("2026-01-01T{time}Z")})
}

fn edit_backups(cluster: &TestCluster, id: u8, edit: impl FnOnce(&mut Value)) {
    edit(&mut cluster.state().archivers.entry(id).or_default()["backups"]);
}

fn requested_backups(cluster: &TestCluster) -> usize {
    let writes = cluster.state().writes.clone().into_iter();
    writes.filter(|write| write.starts_with("archive Backup")).count()
}

#[tokio::test]
async fn an_observer_archives_before_a_follower_and_a_leader_only_if_it_is_alone() {
    for (voters, observers, id, pod) in
        [(3, 1, 101, "demo-observer-0"), (3, 0, 1, "demo-0"), (1, 0, 1, "demo-0")]
    {
        let cluster = archived(voters, observers).await;
        assert_eq!(active(&cluster), [id]);
        assert!(cluster.is_true("ContinuousArchiving"));
        assert_eq!(cluster.status().backup.unwrap().member.unwrap(), pod);
    }
}

#[tokio::test]
async fn a_lost_archiver_is_replaced_and_stopped_when_it_returns() {
    let mut cluster = archived(3, 0).await;
    cluster.state().unreachable = [1].into();
    cluster.run(1).await;
    assert_eq!(active(&cluster), [1, 2]);
    cluster.state().unreachable.clear();
    cluster.replace_operator();
    cluster.settle_ready().await;
    assert_eq!(active(&cluster), [2]);
    // A person starts a second archiver in the idle cluster.
    report(&cluster, 1, "active", json!(true));
    cluster.run(1).await;
    assert_eq!(active(&cluster), [2]);
}

#[tokio::test]
async fn a_new_leader_stops_archiving_once_a_member_with_complete_logs_has_started() {
    let cluster = archived(3, 0).await;
    cluster.state().disks = [(2, json!({"undoFrom": at("0x200000000", "00:05:00")}))].into();
    cluster.state().ensemble.leader = Some(1);
    cluster.state().refuses_archive_commands = true;
    cluster.run(2).await;
    assert_eq!(active(&cluster), [1]);
    cluster.state().refuses_archive_commands = false;
    cluster.run(1).await;
    assert_eq!(active(&cluster), [3]);
}

#[tokio::test]
async fn a_failure_of_every_archiver_causes_few_changes_and_leaves_the_ensemble_ready_but_degraded()
{
    let healthy = archived(3, 0).await;
    for (cause, expected) in
        [("MemberFailed", [2, 6, 14].as_slice()), ("StorageFailed", &[6, 14]), ("WrongKey", &[])]
    {
        let cluster = healthy.fork();
        let (error, mut changes) = (failure(&cluster, cause), Vec::new());
        for minute in (0..28).step_by(2) {
            let before = active(&cluster);
            report(&cluster, before[0], "error", error.clone());
            cluster.reconcile().await.unwrap();
            changes.extend((active(&cluster) != before).then_some(minute));
            cluster.state().now += SignedDuration::from_mins(2);
        }
        assert_eq!(changes, expected, "{cause}");
        assert!(cluster.condition("ContinuousArchiving").message.ends_with("it broke"));
        assert!(cluster.is_true("Ready"));
        assert!(cluster.assert_degraded("BackupFailing").ends_with("it broke"));
    }
}

#[tokio::test]
async fn the_archiver_stays_until_another_member_can_reach_the_archive() {
    let cluster = archived(3, 0).await;
    for id in 1..=3 {
        report(&cluster, id, "error", failure(&cluster, "StorageFailed"));
    }
    cluster.run(1).await;
    cluster.state().now += SignedDuration::from_hours(2);
    cluster.run(1).await;
    assert_eq!(active(&cluster), [1]);
    cluster.state().archivers.insert(2, json!({}));
    cluster.run(1).await;
    assert_eq!(active(&cluster), [2]);
}

#[tokio::test]
async fn archiving_begins_during_the_rollout_and_does_not_block_it() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    let template = |cluster: &TestCluster| cluster.object(STATEFUL_SET)["spec"]["template"].clone();
    let original = template(&cluster);
    cluster.set("backup", backup());
    let refusing = cluster.fork();
    refusing.state().refuses_archive_commands = true;
    refusing.run(12).await;
    refusing.assert_restarts(3);
    refusing.assert_ready();
    assert_eq!(reason(&refusing), "ArchiverStarting");

    cluster.run(3).await;
    assert!(cluster.restarts().len() < 3 && active(&cluster).len() == 1);
    cluster.settle_ready().await;
    let secret = &template(&cluster)["spec"]["volumes"][3]["secret"];
    assert_eq!(*secret, json!({"secretName": "s3", "optional": true}));
    cluster.put_secret("s3", "AWS_ACCESS_KEY_ID", "new");
    cluster.edit(|resource| resource["spec"]["backup"]["schedule"] = json!("0 4 * * *"));
    cluster.settle_ready().await;
    cluster.assert_restarts(3);

    cluster.set_spec(size(3, 0));
    cluster.settle_ready().await;
    assert_eq!(template(&cluster), original);
    assert!(!json!(cluster.status()).to_string().contains("Archiv"));
}

#[tokio::test]
async fn a_paused_cluster_gets_no_other_archiver() {
    let cluster = archived(3, 0).await;
    cluster.set("paused", json!(true));
    cluster.state().unreachable = [1].into();
    cluster.run(2).await;
    assert_eq!((active(&cluster), reason(&cluster).as_str()), (vec![1], "NoArchiver"));
    assert!(cluster.status().backup.unwrap().restorable_from.is_some());
}

#[tokio::test]
async fn a_growing_archive_leaves_a_cluster_idle_but_its_problems_reach_the_status() {
    let mut cluster = archived(3, 0).await;
    let (reads, writes) = {
        let state = cluster.state();
        (state.reads, state.writes.len())
    };
    let span = json!({"from": at("0x100000001", "00:00:00.123"), "until": at("0x100000009", "00:10:00.5")});
    report(&cluster, 1, "restorable", span.clone());
    report(&cluster, 1, "lagSeconds", json!(4.5));
    cluster.run(1).await;
    assert_eq!(cluster.state().reads, reads + 1, "an idle check reads one Secret");
    cluster.replace_operator();
    cluster.run(1).await;
    assert_eq!(cluster.state().writes.len(), writes);

    for (field, value, expected) in [
        ("gaps", json!([span]), "Archiving"),
        ("drillError", json!("digest"), "DrillFailed"),
        ("lagSeconds", json!(61), "ArchiveLagging"),
        (
            "verification",
            json!({"time": "2026-01-01T00:09:00.5Z", "error": "checksum"}),
            "VerificationFailed",
        ),
        ("fork", json!("several branches"), "ArchiveForked"),
        ("error", failure(&cluster, "WrongKey"), "ArchivingFailed"),
    ] {
        report(&cluster, 1, field, value);
        assert_eq!(cluster.settle().await, 1, "{field}");
        assert_eq!(reason(&cluster), expected);
    }
    let gap = json!({"from": "2026-01-01T00:00:00Z", "to": "2026-01-01T00:10:01Z"});
    assert_eq!(json!(cluster.status())["backup"]["gaps"], json!([gap]));
}

#[tokio::test]
async fn an_idle_cluster_gets_one_scheduled_snapshot_and_another_if_it_fails() {
    let mut cluster = archived(1, 0).await;
    assert_eq!(requested_backups(&cluster), 0);
    cluster.state().now += SignedDuration::from_hours(72);
    for (index, state) in ["failed", "completed"].into_iter().enumerate() {
        cluster.settle().await;
        assert_eq!(requested_backups(&cluster), index + 1);
        edit_backups(&cluster, 1, |all| all[index]["state"] = json!(state));
    }
    cluster.replace_operator();
    cluster.settle().await;
    assert_eq!(requested_backups(&cluster), 2);
}

/// Reconciles the ZooKeeperBackup and returns its status.
async fn reconcile_backup(cluster: &TestCluster) -> Value {
    let resource = serde_json::from_value(cluster.object(BACKUP)).expect("a ZooKeeperBackup");
    // Without optimisation, each await of a large future takes its size of the test's stack.
    Box::pin(cluster.operator.reconcile_backup(&resource)).await.expect("the pass succeeds");
    cluster.object(BACKUP)["status"].clone()
}

/// The status, the reason and the message of a backup's condition `Ready`.
fn ready(status: &Value) -> [&Value; 3] {
    ["status", "reason", "message"].map(|field| &status["conditions"][0][field])
}

fn create_backup(cluster: &TestCluster, of: &str) {
    let resource = json!({"apiVersion": "zookeeper.ensemble.dev/v1beta1", "kind": "ZooKeeperBackup",
        "metadata": {"name": "now", "namespace": "default"}, "spec": {"clusterRef": {"name": of}}});
    cluster.state().insert(BACKUP, resource);
}

#[tokio::test]
async fn a_backup_on_demand_survives_the_loss_of_the_archiver_and_fails_if_the_archive_loses_it() {
    let cluster = archived(3, 0).await;
    create_backup(&cluster, "demo");
    for _ in 0..2 {
        let status = reconcile_backup(&cluster).await;
        assert_eq!([ready(&status)[1], &status["member"]], ["Running", "demo-0"]);
    }
    cluster.state().unreachable = [1].into();
    assert_eq!(ready(&reconcile_backup(&cluster).await)[1], "Pending");
    cluster.run(1).await;
    assert_eq!(reconcile_backup(&cluster).await["member"], "demo-1");
    edit_backups(&cluster, 2, |all| {
        all[0] = json!({"name": all[0]["name"], "state": "completed", "zxid": "0x9", "sizeBytes": 700,
            "started": "2026-01-01T00:02:00Z", "durationSeconds": 1.52, "range": {"from": at("0x1", "00:01:00"), "until": at("0x9", "00:02:00")}});
    });
    let completed = reconcile_backup(&cluster).await;
    assert_eq!(ready(&completed)[..2], ["True", "Completed"]);
    let expected = json!({"conditions": completed["conditions"], "member": "demo-1", "zxid": "0x9",
        "sizeBytes": 700, "archive": backup()["destination"],
        "startTime": "2026-01-01T00:02:00Z", "completionTime": "2026-01-01T00:02:01Z",
        "restorableFrom": "2026-01-01T00:01:00Z", "restorableTo": "2026-01-01T00:02:00Z"});
    assert_eq!(completed, expected);
    report(&cluster, 2, "backups", json!([]));
    assert_eq!(reconcile_backup(&cluster).await, completed);

    report(&cluster, 2, "verification", json!({"time": "2026-01-01T06:00:00Z"}));
    for (named, reason) in [(json!([]), "Failed"), (json!(["0x9"]), "Completed")] {
        report(&cluster, 2, "namedBackups", named);
        assert_eq!(ready(&reconcile_backup(&cluster).await)[1], reason);
    }
    assert_eq!(requested_backups(&cluster), 2);
}

const DRILL: &str = "/apis/batch/v1/namespaces/default/cronjobs/demo-drill";

#[tokio::test]
async fn the_drill_has_the_archive_and_the_pods_overrides_but_nothing_of_a_member() {
    let server = json!({"name": "zookeeper", "env": [{"name": "HTTPS_PROXY", "value": "proxy"}]});
    let overrides =
        json!({"metadata": {"labels": {"identity": "on"}}, "spec": {"containers": [server]}});
    let pod = json!({"serviceAccountName": "backups", "overrides": overrides});
    let metadata = json!({"labels": {"team": "a"}});
    let spec = json!({"replicas": 1, "metadata": metadata, "pod": pod, "backup": backup()});
    let mut cluster = TestCluster::ready(spec).await;
    let template = cluster.object(DRILL)["spec"]["jobTemplate"]["spec"]["template"].take();
    let (spec, container) = (&template["spec"], &template["spec"]["containers"][0]);
    let options =
        ["--credentials-dir=/archive-credentials", "--encryption-key-file=/archive-key/key"];
    assert_eq!(
        container["command"],
        json!(["/zabra", "archive", "drill", "s3://bucket/demo", options[0], options[1]])
    );
    assert_eq!(
        (&container["env"], &spec["serviceAccountName"]),
        (&server["env"], &json!("backups"))
    );
    let volumes = spec["volumes"].as_array().unwrap().iter().map(|volume| &volume["name"]);
    assert_eq!(Vec::from_iter(volumes), ["archive-credentials", "archive-key"]);
    assert_eq!(
        template["metadata"]["labels"],
        json!({"team": "a", "identity": "on", "zookeeper.ensemble.dev/drill-of": "demo",
            "app.kubernetes.io/component": "drill", "sidecar.istio.io/inject": "false"})
    );

    cluster.state().now += SignedDuration::from_hours(50);
    cluster.settle().await;
    assert!(cluster.warnings().iter().any(|warning| warning.contains("demo-drill")));
    let now = cluster.state().now.to_string();
    let passed = json!({"time": now, "durationSeconds": 1.2, "at": at("0x9", "00:01:00"), "comparedAt": "0x9", "nodes": 5});
    report(&cluster, 1, "drill", passed);
    cluster.settle().await;
    assert!(cluster.warnings().iter().all(|warning| !warning.contains("demo-drill")));
    assert_eq!(
        json!(cluster.status())["backup"]["lastDrill"],
        json!({"time": now, "durationSeconds": 2, "zxid": "0x9"})
    );

    cluster.set_spec(size(1, 0));
    cluster.settle_ready().await;
    assert!(!cluster.state().objects.contains_key(DRILL));
}

#[tokio::test]
async fn a_server_without_the_drill_gets_no_cron_job_and_no_warning() {
    let mut cluster = archived(1, 0).await;
    report(&cluster, 1, "namedBackups", Value::Null);
    cluster.state().objects.remove(DRILL);
    cluster.state().now += SignedDuration::from_hours(50);
    cluster.settle().await;
    assert!(!cluster.state().objects.contains_key(DRILL));
    assert!(cluster.warnings().iter().all(|warning| !warning.contains("demo-drill")));
}

#[tokio::test]
async fn a_missing_backup_does_not_hold_up_a_rebuild_and_permits_no_empty_start() {
    let mut backup = backup();
    backup["restorePolicy"] = json!("IfPresent");
    let spec =
        json!({"replicas": 1, "backup": backup, "restoreFrom": {"backupRef": {"name": "gone"}}});
    let cluster = TestCluster::new(spec);
    cluster.run(8).await;
    let pod = cluster.object(&crate::reconcile::fake_api::pod_path(0)).to_string();
    assert!(pod.contains("--restore-if-present") && pod.contains("--restore-required"), "{pod}");
}

#[tokio::test]
async fn a_rebuild_gets_the_sealed_credentials_back_before_it_seals_its_own() {
    const CONFIG: &str = "/api/v1/namespaces/default/configmaps/demo-config";
    let create = |key: &str, found: Option<&Value>| {
        let mut backup = backup();
        backup["sealingKeySecretRef"] = json!({"name": "seal"});
        backup["restorePolicy"] = json!("IfPresent");
        let cluster = TestCluster::new(
            json!({"replicas": 1, "backup": backup, "auth": {"users": [{"name": "app"}]}}),
        );
        cluster.put_secret("seal", "key", &key.repeat(32));
        cluster.state().restored_credentials = found.cloned();
        cluster
    };
    let held = |cluster: &TestCluster| {
        [("demo-superuser", "password"), ("demo-user-app", "password"), ("demo-binding", "ca.crt")]
            .map(|(name, key)| {
                cluster.object(&format!("/api/v1/namespaces/default/secrets/{name}"))["data"][key]
                    .take()
            })
    };
    let sealed =
        |cluster: &TestCluster| cluster.object(CONFIG)["data"]["sealed-credentials"].take();
    let mut lost = create("a", None);
    lost.settle_ready().await;
    assert!(sealed(&lost).is_string());
    assert!(!lost.object(STATEFUL_SET).to_string().contains("\"seal\""));

    // A client that starts at once may read its Secret only once.
    let rebuilt = create("a", Some(&sealed(&lost)));
    let published = ["demo-user-app", "demo-binding"]
        .map(|name| format!("/api/v1/namespaces/default/secrets/{name}"));
    let is_published = |path| rebuilt.state().objects.contains_key(path);
    for _ in 0..30 {
        rebuilt.run(1).await;
        for (path, key) in
            published.iter().zip(["password", "ca.crt"]).filter(|(path, _)| is_published(*path))
        {
            assert_eq!(rebuilt.object(path)["data"][key], lost.object(path)["data"][key]);
        }
    }
    assert!(published.iter().all(is_published));

    let mut rebuilt = create("b", Some(&sealed(&lost)));
    rebuilt.settle_ready().await;
    assert!(held(&rebuilt).iter().zip(held(&lost)).all(|(new, old)| *new != old));
    assert!(rebuilt.warnings().iter().any(|warning| warning.contains("Provide the old key")));

    // The archive keeps the old ones, and Secrets from before the cluster do not outweigh them.
    let mut rebuilt = create("b", Some(&sealed(&rebuilt)));
    rebuilt.settle_ready().await;
    rebuilt.state().restored_credentials = None;
    rebuilt
        .edit(|resource| resource["metadata"]["creationTimestamp"] = json!("2099-01-01T00:00:00Z"));
    rebuilt.put_secret("seal", "key", &"a".repeat(32));
    rebuilt.settle_ready().await;
    assert_eq!((held(&rebuilt), sealed(&rebuilt)), (held(&lost), sealed(&lost)));
}

#[tokio::test]
async fn a_pending_backup_says_what_is_missing() {
    let cluster = TestCluster::new(size(1, 0));
    for (name, message) in [
        ("dmeo", "there is no ZooKeeperCluster default/dmeo"),
        ("demo", "set spec.backup in the ZooKeeperCluster"),
    ] {
        create_backup(&cluster, name);
        assert_eq!(ready(&reconcile_backup(&cluster).await), ["False", "Pending", message]);
    }
}

#[tokio::test]
async fn a_gauge_shows_that_no_member_can_archive() {
    let cluster = archived(1, 0).await;
    assert!(!cluster.sets_gauge("archiver_missing").await);
    // The member has not restarted with the archive yet.
    for config in cluster.state().ensemble.initial_config.values_mut() {
        *config = config.replace("archive.url=", "#");
    }
    assert!(cluster.sets_gauge("archiver_missing").await);
}

#[tokio::test]
async fn after_a_change_of_the_destination_nothing_is_reported_about_the_old_archive() {
    let old = archived(1, 0).await;
    for (field, value) in
        [("url", json!("s3://bucket/new")), ("encryptionKeySecretRef", json!({"name": "new"}))]
    {
        let mut cluster = old.fork();
        cluster.edit(|resource| resource["spec"]["backup"]["destination"][field] = json!(value));
        create_backup(&cluster, "demo");
        assert_eq!(ready(&reconcile_backup(&cluster).await)[1], "Pending");
        cluster.run(1).await;
        assert_eq!(reason(&cluster), "ArchiverStarting");
        assert_eq!(cluster.status().backup.unwrap().restorable_from, None);
        cluster.settle_ready().await;
        assert_eq!(reason(&cluster), "Archiving");
        assert_eq!(ready(&reconcile_backup(&cluster).await)[1], "Running");
    }
}

#[tokio::test]
async fn archiving_is_unknown_only_while_the_operator_does_not_query_the_members() {
    let invalid = archived(1, 0).await;
    let (unread, unwritten) = (invalid.fork(), invalid.fork());
    invalid.edit(|resource| resource["spec"]["backup"]["schedule"] = json!("nightly"));
    unread.state().hides_pods = true;
    unwritten.state().creation_forbidden = true;
    unwritten.state().remove_objects("/services/");
    for (cluster, fails, status) in
        [(invalid, false, "Unknown"), (unread, true, "Unknown"), (unwritten, true, "True")]
    {
        assert_eq!(cluster.reconcile().await.is_err(), fails);
        assert_eq!(cluster.condition("ContinuousArchiving").status, status);
    }
}

#[tokio::test]
async fn a_failed_expiry_is_only_a_warning() {
    let mut cluster = archived(3, 0).await;
    report(&cluster, 1, "expiryError", json!("access denied"));
    cluster.state().now += SignedDuration::from_hours(24);
    cluster.settle_ready().await;
    assert!(cluster.warnings()[0].ends_with("access denied"));
    assert_eq!(reason(&cluster), "Archiving");
    assert_eq!((active(&cluster), requested_backups(&cluster)), (vec![1], 1));
}

#[tokio::test]
async fn an_archiver_that_keeps_lagging_is_replaced() {
    let cluster = archived(3, 0).await;
    report(&cluster, 1, "lagSeconds", json!(7200));
    for id in [1, 1, 2] {
        cluster.run(1).await;
        assert_eq!(active(&cluster), [id]);
        cluster.state().now += SignedDuration::from_mins(3);
    }
}

#[tokio::test]
async fn one_member_whose_logs_cover_a_new_gap_gets_the_chance_to_fill_it() {
    let mut cluster = archived(3, 0).await;
    cluster.state().now += SignedDuration::from_mins(5);
    let until = json!({"zxid": "0x100000009", "time": cluster.state().now.to_string()});
    for (from, expected) in [("0x1", 1), ("0x100000001", 2), ("0x100000001", 2)] {
        for id in [1, 2] {
            report(&cluster, id, "gaps", json!([{"from": at(from, "00:01:00"), "until": until}]));
        }
        cluster.settle().await;
        assert_eq!(active(&cluster), [expected]);
    }
}

#[tokio::test]
async fn a_failed_backup_is_stalled_so_that_tools_stop_waiting() {
    let cluster = archived(1, 0).await;
    create_backup(&cluster, "demo");
    reconcile_backup(&cluster).await;
    edit_backups(&cluster, 1, |all| {
        all[0] = json!({"name": all[0]["name"], "state": "failed", "error": "full"})
    });
    let status = reconcile_backup(&cluster).await;
    assert_eq!(ready(&status), ["False", "Failed", "full"]);
    assert_eq!(
        [&status["conditions"][1]["type"], &status["conditions"][1]["status"]],
        ["Stalled", "True"]
    );

    create_backup(&cluster, "demo");
    for _ in 0..2 {
        assert_eq!(ready(&reconcile_backup(&cluster).await)[1], "Running");
    }
}

#[tokio::test]
async fn a_restore_from_a_backup_waits_for_its_completion_and_outlasts_its_deletion() {
    let source = json!({"backupRef": {"name": "now"}, "versions": "Keep"});
    let mut cluster = TestCluster::new(json!({"replicas": 1, "restoreFrom": source}));
    create_backup(&cluster, "old");
    cluster.run(3).await;
    assert!(cluster.assert_degraded("InvalidSpec").contains("no completed ZooKeeperBackup now"));
    cluster.assert_only_status_written_since(0);
    let completed = json!({"type": "Ready", "status": "True", "reason": "Completed", "message": "",
        "lastTransitionTime": "2026-01-01T00:00:00Z"});
    cluster.edit_object(BACKUP, |backup| {
        backup["status"] =
            json!({"conditions": [completed], "zxid": "0x9", "archive": {"url": "s3://b/old"}});
    });
    cluster.settle_ready().await;
    let pod = cluster.object(&crate::reconcile::fake_api::pod_path(0)).to_string();
    assert!(pod.contains("--restore-from=s3://b/old") && pod.contains("--restore-at=0x9"), "{pod}");
    assert!(pod.contains("--restore-keep-versions"), "{pod}");
    // Another archive may use the name again.
    cluster.edit_object(BACKUP, |backup| backup["status"]["zxid"] = json!("0xa"));
    cluster.touch();
    cluster.settle_ready().await;
    cluster.state().objects.remove(BACKUP);
    cluster.edit(|resource| resource["status"] = Value::Null);
    cluster.settle_ready().await;
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn a_backup_that_is_created_again_without_its_status_keeps_its_moment() {
    let cluster = archived(1, 0).await;
    create_backup(&cluster, "demo");
    reconcile_backup(&cluster).await;
    edit_backups(&cluster, 1, |all| {
        all[0] = json!({"name": all[0]["name"], "state": "completed", "zxid": "0x9", "started": "2026-01-01T00:02:00Z"});
    });

    cluster.state().objects.remove(BACKUP);
    create_backup(&cluster, "demo");
    cluster.edit_object(BACKUP, |backup| {
        backup["metadata"]["creationTimestamp"] = json!("2026-01-01T00:09:00Z");
    });
    let status = reconcile_backup(&cluster).await;
    assert_eq!(status["zxid"], "0x9");
    assert!(ready(&status)[2].to_string().contains("no new snapshot"));

    // The restored cluster has another archive, or its old one was deleted.
    cluster.edit_object(BACKUP, |backup| backup["status"] = Value::Null);
    let mut moved = cluster.fork();
    moved.edit(|resource| {
        resource["spec"]["backup"]["destination"]["url"] = json!("s3://bucket/new")
    });
    report(&moved, 1, "backups", json!([]));
    moved.settle_ready().await;
    edit_backups(&cluster, 1, |all| all[0]["zxid"] = json!("0xa"));
    for cluster in [moved, cluster] {
        let status = reconcile_backup(&cluster).await;
        assert_eq!(ready(&status)[1], "Failed");
        assert!(ready(&status)[2].to_string().contains("0x9 in s3://bucket/demo"));
    }
}
