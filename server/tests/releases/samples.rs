//! This build opens what each release has stored.

use super::content::{self, SETTINGS};
use super::{ARCHIVE, CLUSTER_ID, PROGRAM, init_restored, releases, run, with_samples};
use crate::backup::archiver::{create_archived, post, wait_for_status, zxid_of};
use crate::security::access::Access;
use harness::wire::create_mode::PERSISTENT;
use harness::wire::{code, op, password};
use harness::{Client, Connect, Encoder, Ensemble, Observer};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;

fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

/// As in Apache's server, each start sets the `mtime` of the membership's znode.
fn lasting(tree: &str) -> Vec<Vec<&str>> {
    let lines = tree.lines().map(|line| (line.starts_with("/zookeeper/config "), line.split(", ")));
    lines
        .map(|(is_config, parts)| {
            parts.filter(|part| !(is_config && part.starts_with("mtime"))).collect()
        })
        .collect()
}

/// One test for each release would be shorter, but a sample's membership has fixed ports.
#[test]
fn a_member_continues_with_the_disk_the_archive_and_the_observer_of_each_release() {
    for release in releases() {
        println!("{}", release.display());
        let mut ensemble = with_samples(&release);
        let dir = ensemble.dir().to_owned();
        let init = format!("init member-1/zoo.cfg --id 1 --cluster-id {CLUSTER_ID}");
        run(PROGRAM, &dir, &init).expect(0, "has data").unwrap();
        ensemble.start_all().unwrap();
        let member = &ensemble.members[0];

        let tree = content::list(&mut content::superuser(member), "/");
        assert_eq!(lasting(&tree), lasting(&fs::read_to_string(dir.join("tree.txt")).unwrap()));
        assert_session_continues(&ensemble);
        content::assert_limits(member);
        assert_archive_continues(&ensemble);
        if dir.join("observer").exists() {
            assert_observer_continues(&ensemble);
        }

        fs::write(dir.join("password"), "test").unwrap();
        let shell = format!(
            "shell --server {} --digest --user super --password-file password",
            member.client
        );
        run(PROGRAM, &dir, &format!("{shell} import /copy export.json")).expect(0, "").unwrap();
        run(PROGRAM, &dir, &format!("{shell} get /copy/a/app/public")).expect(0, "rates").unwrap();
        assert!(!member.log().contains("can't read"), "{}", member.log());
    }
}

fn assert_session_continues(ensemble: &Ensemble) {
    let stored = read_json(&ensemble.dir().join("session.json"));
    let session = stored["id"].as_i64().unwrap();
    let resume = |password| {
        let request = Connect { session, password, ..Connect::default() };
        Client::connect(ensemble.members[0].client, &request).unwrap().session.id
    };
    assert_eq!(resume(password(session).to_vec()), 0, "the password is computable");
    assert_eq!(resume(serde_json::from_value(stored["password"].clone()).unwrap()), session);
}

/// `archive.standby` is set, so only the stored command makes the member archive.
fn assert_archive_continues(ensemble: &Ensemble) {
    let (dir, member) = (ensemble.dir(), &ensemble.members[0]);
    let before = wait_for_status(member, |status| status["restorable"].is_object());
    create_archived(member, "/app/new");
    let status = wait_for_status(member, |status| status["verification"].is_object());
    assert_eq!((&status["gaps"], &status["verification"]["error"]), (&json!([]), &Value::Null));
    assert_eq!(
        (&status["fork"], &status["restorable"]["from"]),
        (&Value::Null, &before["restorable"]["from"])
    );
    let first = status["restorable"]["from"]["zxid"].as_str().unwrap();
    for (at, has_new) in [(first, false), ("latest", true)] {
        run(PROGRAM, dir, &format!("archive restore {ARCHIVE} --at {at} --data-dir {at}"))
            .expect(0, "")
            .unwrap();
        let restored = zk_storage::inspect(&dir.join(at), &dir.join(at)).unwrap().unwrap();
        assert_eq!(restored.tree.get("/app/new").is_some(), has_new);
    }
    let verify = format!("archive verify {ARCHIVE} --origin {CLUSTER_ID}");
    run(PROGRAM, dir, &verify).expect(0, "").unwrap();
}

fn assert_observer_continues(ensemble: &Ensemble) {
    let mut observer = Observer::new(PROGRAM.as_ref(), ensemble);
    let stored = |observer: &Observer| {
        let id = fs::read(observer.dir.join("data/myid")).unwrap();
        (id, read_json(&observer.dir.join("observer.json"))["password"].take())
    };
    let (before, evidence) =
        (stored(&observer), read_json(&observer.dir.join("data/observation.json")));
    observer.start().unwrap();
    let report = super::wait_until_it_archives(&observer);
    assert_eq!(stored(&observer), before);
    assert_eq!(report["observation"]["since"], evidence["since"]);
    assert!(report["observation"]["transactions"].as_u64() >= evidence["transactions"].as_u64());
    // The code says that the history is shorter than a hundred years.
    let history = observer.tool("history", &["/app", "--since=36500d"]).unwrap();
    assert!(!history.text.contains("can't be read"), "{history:?}");
    history.expect(3, "/app/last").unwrap();
}

#[test]
fn the_tools_read_the_disk_and_the_archives_of_each_release_without_a_warning() {
    for release in releases() {
        let ensemble = with_samples(&release);
        let dir = ensemble.dir();
        let tool = |line: &str, text: &str| run(PROGRAM, dir, line).expect(0, text).unwrap();
        let disk = "member-1/data --from-log-dir member-1/log";
        let tree = fs::read_to_string(dir.join("tree.txt")).unwrap();

        for (number, source) in [ARCHIVE, "file://DIR/imported", disk].into_iter().enumerate() {
            tool(&format!("archive list {source}"), "");
            if source != disk {
                tool(&format!("archive verify {source}"), "");
            }
            tool(&format!("archive restore {source} --at latest --data-dir to-{number}"), "");
            let restored = dir.join(format!("to-{number}"));
            let restored = zk_storage::inspect(&restored, &restored).unwrap().unwrap();
            // A restore ends the sessions, and the new ensemble has its own membership.
            let paths = tree.lines().filter_map(|line| line.split(' ').next());
            let lost = Vec::from_iter(paths.filter(|path| restored.tree.get(path).is_none()));
            assert_eq!(lost, ["/app/owned"], "{source} of {}", release.display());
        }
    }
}

#[test]
fn a_disk_that_any_release_has_restored_remembers_how() {
    for release in releases() {
        let ensemble = with_samples(&release);
        let dir = ensemble.dir();
        let url = read_json(&dir.join("restored/restored-from"))["url"].take();
        let init = |options| init_restored(PROGRAM, dir, url.as_str().unwrap(), options);

        init("").expect(1, "already restored with other settings (versions: Keep)").unwrap();
        init("--restore-keep-versions --restore-report report").expect(0, "has data").unwrap();
        assert_eq!(read_json(&dir.join("report"))["url"], url);
    }
}

#[test]
fn a_running_server_of_any_release_keeps_this_one_off_its_disk() {
    for release in releases() {
        let ensemble = with_samples(&release);
        let files = fs::read_dir(ensemble.dir().join("member-1/data")).unwrap();
        let mut paths = files.map(|entry| entry.unwrap().path());
        let lock = paths.find(|path| path.extension().is_some_and(|extension| extension == "lock"));
        let path = lock.unwrap();
        let lock = fs::File::open(&path).unwrap();
        lock.lock().unwrap();
        run(PROGRAM, ensemble.dir(), "init member-1/zoo.cfg --id 1")
            .expect(1, "is in use")
            .unwrap();
        assert!(path.exists(), "the running server's tools look for this file");
    }
}

/// In format 1, each tenant had its own limit for the namespace.
#[test]
fn a_tenant_keeps_its_limit_for_the_namespace_if_another_has_a_lower_one() {
    let mut ensemble = super::configure(PROGRAM.as_ref(), "S");
    ensemble.start_all().unwrap();
    let member = &ensemble.members[0];
    content::fill(member, releases().last().unwrap());
    let mut set = Encoder::default();
    let set_settings = |set: &mut Encoder, settings: &str| {
        set.0.clear();
        set.string(&format!("{SETTINGS}/a.other")).string(settings).int(-1);
        content::superuser(member).request(op::SET_DATA, set).error
    };

    assert_eq!(set_settings(&mut set, r#"{"namespaceBytes":20000}"#), code::BAD_ARGUMENTS);
    assert_eq!(set_settings(&mut set, r#"{"namespace":{"bytes":20000}}"#), code::OK);
    let created = content::tenant(member, "a.other").create(
        "/namespaces/a/other/n",
        &[7; 10_000],
        PERSISTENT,
    );
    assert_eq!(created.unwrap(), code::OK);
    let created = content::tenant(member, "a.app").create("/namespaces/a/app/n", b"", PERSISTENT);
    assert_eq!(created.unwrap(), code::QUOTA_EXCEEDED);
}

#[test]
fn the_settings_of_format_1_hide_no_limit_that_another_tenant_gives_the_namespace() {
    let mut ensemble = with_samples(&releases()[0]);
    super::forget_membership(&ensemble);
    ensemble.start_all().unwrap();
    let member = &ensemble.members[0];
    let mut set = Encoder::default();
    let settings = r#"{"namespace":{"bytes":1000000,"logBytesPerDay":1000}}"#;
    set.string(&format!("{SETTINGS}/a.other")).string(settings).int(-1);
    assert_eq!(content::superuser(member).request(op::SET_DATA, &set).error, code::OK);

    let other = &mut content::tenant(member, "a.other");
    let mut create = |name| {
        other.create(&format!("/namespaces/a/other/{name}"), &[7; 60_000], PERSISTENT).unwrap()
    };
    assert_eq!([1, 2].map(&mut create)[1], code::QUOTA_EXCEEDED);
}

#[test]
fn the_archive_of_each_release_expires_except_for_its_named_backups() {
    for release in releases() {
        let mut ensemble = with_samples(&release);
        super::forget_membership(&ensemble);
        let dir = ensemble.dir().to_owned();
        let expiry = "archive.retainDays=0\narchive.retainCount=1\n";
        ensemble.members[0].edit_config(|text| text + expiry).unwrap();
        ensemble.start_all().unwrap();
        let expire = |name: &str| {
            let member = &ensemble.members[0];
            let last = create_archived(member, &format!("/app/{name}"));
            assert_eq!(post(member, &format!("backup?name=scheduled_{name}")), 200);
            wait_for_status(member, |status| zxid_of(&status["restorable"]["from"]) >= Some(last));
            run(PROGRAM, &dir, &format!("archive verify {ARCHIVE}"))
                .expect(0, "no damage")
                .unwrap();
        };
        expire("first");

        // Format 1 has recorded no names.
        if run(PROGRAM, &dir, &format!("archive list {ARCHIVE}")).text.contains(", sample") {
            run(PROGRAM, &dir, &format!("archive delete-backup {ARCHIVE} --name sample"))
                .expect(0, "")
                .unwrap();
            expire("second");
        } else {
            assert!(release.ends_with("format-1"));
        }
        let manifest = dir.join("archive/manifest.json");
        harness::wait_until("the last old object to expire", harness::PATIENCE, || {
            !manifest.exists()
        })
        .unwrap();
    }
}
