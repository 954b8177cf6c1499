//! `zabra observe` beside Apache's members, which do not list it.

mod bad_days;
mod cost;

use super::Case;
use super::reconfiguration::{reconfigure, server_line};
use super::releases::use_release;
use crate::client::{connect, open};
use harness::pki::Authority;
use harness::{Context, Ensemble, Observer, Outcome, Programs, Server, Writers};
use std::process::Command;
use std::time::{Duration, Instant};
use zookeeper_client::CreateMode;

/// Apache's default allows only this word.
const DEFAULT_WORDS: &str = "4lw.commands.whitelist=srvr\n";
const SECURED: &str = "sslQuorum=true\nssl.quorum.keyStore.location=DIR/key.pem\n\
    ssl.quorum.trustStore.location=DIR/trust.pem\nfips-mode=false\nquorum.auth.enableSasl=true\n\
    quorum.auth.learnerRequireSasl=true\nquorum.auth.serverRequireSasl=true\n";
const DELETED_CHILDREN: usize = 300;
/// The exit codes of `doctor` with warnings, and of a restore that could not raise versions.
const WARNINGS: i32 = 3;
const LOW_VERSIONS: i32 = 7;

pub(super) fn cases() -> Vec<Case> {
    let name = |text: &str| format!("an unlisted observer: {text}");
    let older = ["3.4.14", "3.5.10", "3.8.4"].map(|release| {
        let test = async move |ensemble: &mut Ensemble| {
            use_release(ensemble, release)?;
            first_day(ensemble, release).await
        };
        Case::new(name(&format!("a killed leader, undo and restore beside {release}")), "JJJ", test)
    });
    let newest = async |ensemble: &mut Ensemble| first_day(ensemble, "3.9.").await;

    let mut cases = vec![
        Case::new(name("a killed leader, undo and restore"), "JJJ", newest)
            .with_config(DEFAULT_WORDS)
            .short(),
        Case::new(name("TLS and logins between members"), "JJJ", secured).with_config(SECURED),
        Case::new(name("a silent leader, and a member that it did not know"), "JJJ", new_member)
            .with_config("reconfigEnabled=true\nskipACL=yes\n"),
    ];
    cases.extend(older);
    cases.extend(bad_days::cases());
    cases.push(cost::case());
    cases
}

fn new_observer(ensemble: &Ensemble) -> Outcome<Observer> {
    Ok(Observer::new(&Programs::from_env()?.server, ensemble))
}

fn config_option(member: &Server) -> String {
    format!("--config={}", member.dir.join("zoo.cfg").display())
}

/// Returns how much later than the new leader's service the observer follows that leader.
fn follow_next_leader(
    ensemble: &Ensemble,
    observer: &Observer,
    former: usize,
) -> Outcome<Duration> {
    let leader = &ensemble.members[ensemble.leader_except(Some(former))?];
    let elected = Instant::now();
    observer.wait_until("to follow the next leader", |report| {
        report["serving"] == true && report["leaderId"] == leader.id
    })?;
    Ok(elected.elapsed())
}

/// What the book's page does, while clients write.
async fn first_day(ensemble: &mut Ensemble, release: &str) -> Outcome<String> {
    ensemble.start_all()?;
    let writers = Writers::on(ensemble, 2, Duration::from_millis(5))?;
    let mut observer = new_observer(ensemble)?;
    if release.starts_with("3.4.") {
        observer.run_once(&[])?.expect(2, "--config FILE")?;
        observer.options.push(config_option(&ensemble.members[0]));
    }
    observer.start()?;
    observer.wait_until_it_follows()?;
    if !observer.log().contains(&format!("runs release {release}")) {
        return Err(format!("the observer names another release:\n{}", observer.log()));
    }

    let former = ensemble.leader()?;
    ensemble.members[former].kill();
    let delay = follow_next_leader(ensemble, &observer, former)?;
    if observer.log().contains("can't connect to the leader") {
        return Err(format!("the observer has dialled the killed leader:\n{}", observer.log()));
    }
    ensemble.start_all()?;

    undo_a_deletion(ensemble, &observer).await?;
    let has_digests = !release.starts_with("3.4.") && !release.starts_with("3.5.");
    let evidence = if has_digests { "No digest has differed" } else { "There is no evidence yet" };
    observer.tool("doctor", &["--skip=backups"])?.expect(0, evidence)?;
    observer
        .tool("doctor", &["--skip=backups", "--compare"])?
        .expect(0, "Nothing that was checked")?;

    let record = writers.stop_and_check(ensemble)?;
    let restored = restore_archive(ensemble, &observer).await?;
    record.check(&restored.members[0])?;
    Ok(format!("followed {} ms after the next leader served; {record}", delay.as_millis()))
}

async fn undo_a_deletion(ensemble: &Ensemble, observer: &Observer) -> Outcome {
    let client = connect(ensemble.connect_string()).await?;
    // Release 3.4 has no `create2`, which this client would use.
    let mut creator = crate::connection::open(&ensemble.members[0])?;
    creator.create("/app", b"", 0).context("/app")?;
    for number in 0..DELETED_CHILDREN {
        creator.create(&format!("/app/{number}"), b"first", 0).context("a child")?;
    }
    // The restore may not set this ACL again.
    observer.tool("shell", &["setAcl", "/app/1", "world:anyone:r"])?.expect(0, "")?;
    for data in ["second", "third"] {
        client.set_data("/app/0", data.as_bytes(), None).await.context("/app/0")?;
    }
    let before = client.get_data("/app/0").await.context("/app/0")?.1.mzxid;

    observer.tool("shell", &["deleteall", "/app"])?.expect(0, "")?;
    let deleted = client.check_stat("/").await.context("/")?.map_or(0, |stat| stat.pzxid);
    wait_until_applied(observer, deleted)?;
    observer.tool("history", &["/app"])?.expect(0, "--at 0x")?;
    let at = format!("--at={before:#x}");
    observer.tool("get", &["/app/0", &at])?.expect(0, "third")?;
    observer
        .tool("restore", &["/app", &at, "--yes"])?
        .expect(LOW_VERSIONS, "Restored 301 nodes")?;

    client.sync("/").await.context("sync")?;
    let children = client.list_children("/app").await.context("/app")?.len();
    let (data, _) = client.get_data("/app/0").await.context("/app/0")?;
    if (children, &data[..]) != (DELETED_CHILDREN, b"third") {
        return Err(format!("{children} children are back, and the first has {data:?}"));
    }
    Ok(())
}

fn zxid_of(text: &serde_json::Value) -> i64 {
    let digits = text.as_str().and_then(|text| text.strip_prefix("0x"));
    digits.and_then(|digits| i64::from_str_radix(digits, 16).ok()).unwrap_or(-1)
}

fn wait_until_applied(observer: &Observer, zxid: i64) -> Outcome {
    observer.wait_until("to catch up", |report| zxid_of(&report["lastZxid"]) >= zxid).map(drop)
}

/// Starts a new ensemble from the observer's archive, once that has all writes until now.
async fn restore_archive(ensemble: &Ensemble, observer: &Observer) -> Outcome<Ensemble> {
    let client = connect(ensemble.connect_string()).await?;
    let last = client.set_data("/app", b"last", None).await.context("/app")?.mzxid;
    observer.wait_until("to archive", |report| {
        zxid_of(&report["archive"]["restorable"]["until"]["zxid"]) >= last
    })?;

    let programs = Programs::from_env()?;
    let mut restored = Ensemble::configure(&programs, "SSS", "")?;
    for member in &restored.members {
        let mut restore = Command::new(&programs.server);
        restore.args(["archive", "restore", &format!("file://{}/archive", observer.dir.display())]);
        restore.args([&format!("--at={last:#x}"), "--data-dir"]).arg(member.dir.join("data"));
        let output = restore.output().context("archive restore")?;
        // The archive has a gap if the next leader has sent a snapshot.
        if !matches!(output.status.code(), Some(0 | WARNINGS)) {
            return Err(format!("archive restore: {output:?}"));
        }
    }
    restored.start_all()?;
    Ok(restored)
}

async fn secured(ensemble: &mut Ensemble) -> Outcome<String> {
    let authority = Authority::new("members");
    let jaas = |member: &Server| {
        format!("-Djava.security.auth.login.config={}/jaas.conf", member.dir.display())
    };
    for member in &mut ensemble.members {
        authority.write_stores(&member.dir).context("the certificates")?;
        member.write_jaas_file("secret")?;
        member.options.push(jaas(member));
    }
    ensemble.start_all()?;
    let writers = Writers::on(ensemble, 2, Duration::from_millis(5))?;

    let mut observer = new_observer(ensemble)?;
    observer.start()?;
    harness::wait_until("a hint", harness::PATIENCE, || {
        observer.log().contains("If the members use TLS")
    })?;
    observer.stop()?;

    observer.options = vec![config_option(&ensemble.members[0]), jaas(&ensemble.members[0])];
    observer.start()?;
    observer.wait_until_it_follows()?;
    let former = ensemble.leader()?;
    ensemble.members[former].kill();
    let delay = follow_next_leader(ensemble, &observer, former)?;
    observer
        .tool("doctor", &["--skip=backups,certificates"])?
        .expect(0, "No digest has differed")?;
    let record = writers.stop_and_check(ensemble)?;
    Ok(format!("followed {} ms after the next leader served; {record}", delay.as_millis()))
}

/// The third member is added after the observer's start, and then leads.
async fn new_member(ensemble: &mut Ensemble) -> Outcome<String> {
    ensemble.start_led_by_the_last_voter()?;
    reconfigure(&ensemble.connect_string(), &[], &["3"]).await?;
    // The removed leader hands over after its reply, and `observe` needs a member that serves.
    ensemble.leader_except(Some(2))?;
    let mut observer = new_observer(ensemble)?;
    ensemble.members[0].wait_until_it_serves()?;
    observer.start()?;
    observer.wait_until("to know two voters", |report| {
        report["serving"] == true && report["voters"].as_array().map(Vec::len) == Some(2)
    })?;

    let line = server_line(&ensemble.members[2], "participant");
    reconfigure(&ensemble.connect_string(), &[&line], &[]).await?;
    ensemble.members[2].wait_for_mode("follower")?;
    let client = connect(ensemble.members[2].client).await?;
    let (stat, _) =
        client.create("/added", b"", &open(CreateMode::Persistent)).await.context("/added")?;
    wait_until_applied(&observer, stat.czxid)?;

    // With equal logs, the highest id wins.
    let former = ensemble.leader()?;
    ensemble.members[former].pause()?;
    ensemble.members[2].wait_for_mode("leader")?;
    let elected = Instant::now();
    observer.wait_until("to follow the new member", |report| {
        report["serving"] == true && report["leaderId"] == 3
    })?;
    Ok(format!("followed {} ms after the next leader served", elected.elapsed().as_millis()))
}
