//! Lets the last release write its samples. They never change afterwards.

use super::{ARCHIVE, CLUSTER_ID, configure, content, copy, init_restored, run, variable};
use crate::backup::archiver::{create_archived, post, wait_for_status};
use crate::security::access::Access;
use harness::http::SUPERUSER;
use harness::wire::create_mode::EPHEMERAL;
use harness::wire::{code, op};
use harness::{Client, Connect, Encoder, Observer, Server};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[test]
#[ignore = "needs the last release; run `RECORD_RELEASE=1 cargo xtask test full --only upgrade`"]
fn the_last_release_writes_its_samples() {
    let program = PathBuf::from(variable("LAST_RELEASE_SERVER"));
    let release = PathBuf::from(variable("LAST_RELEASE_SAMPLES"));
    let samples = release.join("machine");
    fs::create_dir(&samples).expect("samples are recorded only once");

    let mut ensemble = configure(&program, "S");
    let dir = ensemble.dir().to_owned();
    let tool = |line: &str| run(&program, &dir, line).expect(0, "").unwrap();
    tool(&format!("init member-1/zoo.cfg --id 1 --bootstrap true --cluster-id {CLUSTER_ID}"));
    ensemble.start_all().unwrap();
    let member = &ensemble.members[0];
    change_address(member, &release);
    assert_eq!(post(member, "archive?active=true"), 200);
    content::fill(member, &release);

    assert_eq!(post(member, "backup?name=sample"), 200);
    wait_for_status(member, |status| status["backups"][0]["state"] == "completed");
    let snapshot = member.admin_request("GET", "/commands/snapshot").authorization(SUPERUSER);
    assert_eq!(snapshot.send().unwrap().status, 200);
    let mut owner =
        Client::connect(member.client, &Connect::new_session(Duration::from_secs(600))).unwrap();
    assert_eq!(owner.create("/app/owned", b"", EPHEMERAL).unwrap(), code::OK);
    let session = json!({"id": owner.session.id, "password": owner.session.password});
    fs::write(dir.join("session.json"), session.to_string()).unwrap();

    let mut observer = Observer::new(&program, &ensemble);
    let has_observer = tool("--help").contains("\n  observe ");
    if has_observer {
        observer.options.push("-DpreAllocSize=4".to_owned());
        observer.start().unwrap();
        super::wait_until_it_archives(&observer);
    }
    create_archived(member, "/app/last");
    fs::write(dir.join("tree.txt"), content::list(&mut content::superuser(member), "/")).unwrap();
    tool(&format!(
        "shell --server {} export /namespaces export.json --digest --user super --password-file {}",
        member.client,
        password_file(&dir)
    ));
    if has_observer {
        observer.stop().unwrap();
    }
    ensemble.members[0].stop().unwrap();

    tool(&format!("archive verify {ARCHIVE}"));
    fs::create_dir(dir.join("imported")).unwrap();
    tool("archive import member-1/data file://DIR/imported --from-log-dir member-1/log");
    let url = format!("file://{}/imported", dir.display());
    init_restored(&program, &dir, &url, "--restore-keep-versions").expect(0, "").unwrap();

    // The tests write their own settings, with their own ports and paths.
    for own in
        ["member-1/zoo.cfg", "member-1/log.txt", "observer.txt", "restored.cfg", "key", "password"]
    {
        let _may_be_missing = fs::remove_file(dir.join(own));
    }
    copy(&dir.join("."), &samples);
}

fn password_file(dir: &Path) -> &'static str {
    fs::write(dir.join("password"), "test").unwrap();
    "password"
}

/// Moves the member to an address of the release's own, by a `reconfig` that it stores in a file.
fn change_address(member: &Server, release: &Path) {
    let format = release.to_str().unwrap().rsplit('-').next().unwrap();
    let line = format!("server.1=127.100.0.{format}:12888:13888:participant");
    let mut request = Encoder::default();
    request.null().null().string(&line).long(-1);
    assert_eq!(content::superuser(member).request(op::RECONFIG, &request).error, code::OK);
    member.wait_for_mode("leader").unwrap();
}
