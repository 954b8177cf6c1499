//! The operator understands what a real server reports about its archive and its disk. Needs this
//! project's server in `ZABRA_SERVER`.

use harness::http::{SUPER_DIGEST, SUPERUSER};
use harness::{Ensemble, Programs, wait_for};
use std::time::Duration;
use zk_admin_api::archive::BackupState;
use zk_admin_api::member::MemberReport;

const LIMIT: Duration = Duration::from_secs(120);

#[test]
#[ignore = "needs the server's program: cargo xtask test"]
fn the_reports_of_a_standby_a_failing_archiver_and_a_completed_backup_are_understood() {
    let server = std::env::var("ZABRA_SERVER").unwrap();
    let (archive, secret) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (key, new_key) = (secret.path().join("key"), secret.path().join("new"));
    let config = format!(
        "{SUPER_DIGEST}archive.url=file://{}\narchive.encryptionKeyFile={}\n\
         archive.standby=true\narchive.intervalMs=100\n",
        archive.path().display(),
        key.display()
    );
    let ensemble = Ensemble::start(&Programs::ours(server), "S", &config).unwrap();
    let member = &ensemble.members[0];
    let send =
        |method, path| member.admin_request(method, path).authorization(SUPERUSER).fetch().unwrap();
    let report = || serde_json::from_str::<MemberReport>(&send("GET", "/member")).unwrap();
    assert!(!wait_for("a standby", LIMIT, || report().archive).unwrap().active);

    send("POST", "/commands/archive?active=true");
    wait_for("an error without the key", LIMIT, || report().archive?.error).unwrap();
    std::fs::write(&new_key, "k".repeat(32)).unwrap();
    std::fs::rename(new_key, key).unwrap();

    send("POST", "/commands/backup?name=now");
    let backup = wait_for("a backup in a working archive", LIMIT, || {
        let archive = report().archive.filter(|archive| archive.active)?;
        let backup = archive.backup("now")?.clone();
        archive.restorable.and(archive.newest_snapshot).and(archive.lag_seconds)?;
        (backup.state == BackupState::Completed).then_some(backup)
    })
    .unwrap();
    assert!(backup.size_bytes > Some(0) && backup.duration_seconds.is_some());
    assert_eq!(backup.zxid, Some(backup.range.unwrap().until.zxid));
    wait_for("the range of undo", LIMIT, || report().disk?.undo_from).unwrap();
}
