//! An ensemble under load rolls from the last release to this build and back, by the changelog's steps.

use super::{ARCHIVE, PROGRAM, configure, content, run, variable};
use crate::backup::archiver::{create, post, wait_for_status, zxid_of};
use crate::ensemble::clients::connect;
use crate::ensemble::passwords::change_key;
use harness::{Ensemble, Program, Server, Writers};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use zookeeper_client::{Acls, CreateMode};

/// The longest time for which a client may get no write acknowledged, as in the operator's restarts.
const GAP_MAX: Duration = Duration::from_secs(3);

/// Stands in for the package and its unit. The test restarts the member when it reads the word, and then answers.
const MACHINE: &str = r#"
    apt() { installed=$PACKAGED_PROGRAM; }
    systemctl() { [ "$*" = "restart zabra" ] && echo "restart $installed" && read -r; }
    zabra() { "$installed" "$@" >&2; }
"#;

/// Runs the changelog's commands for one machine.
fn follow_steps(member: &mut Server, steps: &str, program: &Path) {
    let steps = steps.replace("/etc/zabra", member.dir.to_str().unwrap());
    let mut shell = Command::new("timeout");
    shell.args(["120", "bash", "-euo", "pipefail", "-c", &format!("{MACHINE}{steps}")]);
    shell.env("PACKAGED_PROGRAM", program).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut shell = shell.spawn().unwrap();

    for line in BufReader::new(shell.stdout.take().unwrap()).lines() {
        if let Some(installed) = line.unwrap().strip_prefix("restart ") {
            member.stop().unwrap();
            member.program = Program::Ours(installed.into());
            member.start().unwrap();
            writeln!(shell.stdin.as_ref().unwrap()).unwrap();
        }
    }
    assert!(shell.wait().unwrap().success(), "{steps}");
}

/// Under load the archive is rarely without a lag, so this waits for one write only.
fn create_archived(archiver: &Server, path: &str) {
    let zxid = create(archiver, path);
    wait_for_status(archiver, |status| zxid_of(&status["restorable"]["until"]) >= Some(zxid));
}

fn version(member: &Server) -> String {
    let report = member.admin_page("/member").unwrap().json();
    report["version"].as_str().unwrap().rsplit_once('-').unwrap().1.to_owned()
}

/// Replaces the followers and then the leader. Checks the limits, and the archive, after each member.
fn roll(ensemble: &mut Ensemble, writers: &Writers, steps: &str, (program, to): (&Path, &str)) {
    let leader = ensemble.leader().unwrap();
    for index in ensemble.followers().into_iter().chain([leader]) {
        follow_steps(&mut ensemble.members[index], steps, program);
        assert_eq!(version(&ensemble.members[index]), to);
        if index != leader && program != Path::new(PROGRAM) {
            // Beside the last release, the first change succeeds and stays incomplete.
            let said = format!("{:?}", change_key(&ensemble.members[leader]));
            assert!(said.contains("is changed") || said.contains("not complete"), "{said}");
        }
        writers.wait_for_writes(20).unwrap();
        content::assert_limits(&ensemble.members[index]);
        create_archived(&ensemble.members[0], &format!("/app/{to}-{}", writers.now().as_millis()));
    }
}

/// The release restores what both builds have archived, and the archiver has nothing to report.
fn assert_archive_is_whole(ensemble: &Ensemble, program: &Path, name: &str) {
    let archiver = &ensemble.members[0];
    assert_eq!(post(archiver, &format!("backup?name={name}")), 200);
    let status = wait_for_status(archiver, |status| {
        let mut backups = status["backups"].as_array().into_iter().flatten();
        backups.any(|backup| backup["name"] == name && backup["state"] == "completed")
            && status["verification"].is_object()
    });
    assert_eq!((&status["gaps"], &status["verification"]["error"]), (&json!([]), &Value::Null));

    let dir = ensemble.dir();
    create_archived(archiver, &format!("/app/{name}"));
    run(program, dir, &format!("archive verify {ARCHIVE}")).expect(0, "").unwrap();
    let restore = format!("archive restore {ARCHIVE} --at latest --data-dir {name}");
    run(program, dir, &restore).expect(0, "").unwrap();
    let restored = zk_storage::inspect(&dir.join(name), &dir.join(name)).unwrap().unwrap();
    assert!(
        ["/app/guarded", &format!("/app/{name}")]
            .iter()
            .all(|path| restored.tree.get(path).is_some())
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the last release; run `cargo xtask test full --only upgrade`"]
async fn an_upgrade_a_return_and_another_upgrade_lose_no_write_no_session_and_no_limit() {
    let (program, release) =
        (PathBuf::from(variable("LAST_RELEASE_SERVER")), variable("LAST_RELEASE_VERSION"));
    let (last, this) =
        ((program.as_path(), release.as_str()), (Path::new(PROGRAM), env!("CARGO_PKG_VERSION")));
    let mut ensemble = configure(&program, "SSS");
    ensemble.start_all().unwrap();
    assert_eq!(post(&ensemble.members[0], "archive?active=true"), 200);
    content::fill(&ensemble.members[0], variable("LAST_RELEASE_SAMPLES").as_ref());
    let writers = Writers::on(&ensemble, 3, Duration::from_millis(2)).unwrap();

    let mut sessions = Vec::new();
    for (name, steps, to) in [
        ("upgraded", "UPGRADE_STEPS", this),
        ("returned", "RETURN_STEPS", last),
        ("again", "UPGRADE_STEPS", this),
    ] {
        for number in 0..4 {
            let (client, path) =
                (connect(ensemble.connect_string()).await, format!("/app/{name}-{number}"));
            let ephemeral = CreateMode::Ephemeral.with_acls(Acls::anyone_all());
            client.create(&path, b"", &ephemeral).await.unwrap();
            sessions.push((client, path));
        }
        roll(&mut ensemble, &writers, &variable(steps), to);
        assert_archive_is_whole(&ensemble, to.0, name);

        for (client, path) in &sessions {
            let owner = client.check_stat(path).await.unwrap().map(|stat| stat.ephemeral_owner);
            assert_eq!(owner, Some(client.session_id().0), "{path}");
        }
    }

    let record = writers.stop_and_check(&ensemble).unwrap();
    println!("{record}");
    assert!(record.longest_gap_of_one() < GAP_MAX, "{record}");
    let trees = ensemble.members.iter().map(|member| {
        let root = &mut content::superuser(member);
        content::list(root, "/app") + &content::list(root, "/namespaces")
    });
    assert_eq!(std::collections::BTreeSet::from_iter(trees).len(), 1);
}
