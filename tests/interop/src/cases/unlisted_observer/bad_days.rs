//! Faults of an observer, and what the clients of Apache's members notice. Each fault strikes our unlisted
//! observer, and in another ensemble one of Apache's listed observers.

use super::{Case, new_observer};
use crate::cases::releases::use_release;
use crate::connection::{expect, open};
use crate::load::LongSession;
use harness::wire::{code, create_mode::PERSISTENT};
use harness::{
    Context, Ensemble, Observer, Outcome, PATIENCE, Server, WriteKind, Writers, wait_until,
};
use std::ffi::OsString;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

const VOTERS: usize = 3;
/// Longer than `syncLimit`, so that the leader gives up the observer.
const FAULT: Duration = Duration::from_secs(10);
/// So that a snapshot lasts long enough for a kill.
const TREE_MEGABYTES: usize = 20;
const DISK_MEGABYTES: usize = 300;

pub(super) fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for release in [Some("3.5.10"), Some("3.8.4"), None] {
        for (layout, kind) in [("JJJ", "ours"), ("JJJj", "Apache's as the control")] {
            let name = format!(
                "an unlisted observer: bad days beside {}, {kind}",
                release.unwrap_or("3.9")
            );
            cases.push(Case::new(name, layout, async move |ensemble: &mut Ensemble| {
                release.map(|release| use_release(ensemble, release)).transpose()?;
                bad_days(ensemble).await
            }));
        }
    }
    cases
}

/// The observer that has the faults.
enum Subject {
    Ours(Observer),
    Apache(Server),
}

async fn bad_days(ensemble: &mut Ensemble) -> Outcome<String> {
    let disk = SmallDisk::mount(&ensemble.dir().join("disk"))?;
    let mut subject = Subject::new(ensemble, &disk)?;
    ensemble.start_all()?;
    let leader = ensemble.leader()?;
    let mut client = open(&ensemble.members[leader])?;
    for number in 0..TREE_MEGABYTES {
        let created = client.create(&format!("/large-{number}"), &vec![7; 1_000_000], PERSISTENT);
        expect(&ensemble.members[leader], "create", created, code::OK)?;
    }
    let sessions = LongSession::open(ensemble, 0..VOTERS).await?;

    let mut summary = String::new();
    let mut measure = |name: &str, fault: &mut dyn FnMut() -> Outcome| {
        let servers = Vec::from_iter(ensemble.members.iter().map(|member| vec![member.client]));
        let writers = Writers::start(WriteKind::SetData, Duration::from_millis(20), &servers);
        writers.wait_for_writes(1)?;
        fault()?;
        let record = writers.stop()?;
        summary += &format!("\n  {name}: p99 {} ms, {record}", record.p99().as_millis());
        match record.failures() {
            0 => Ok(()),
            _ => Err(format!("clients have noticed:{summary}")),
        }
    };
    measure("without an observer", &mut wait)?;
    measure("killed in two snapshots", &mut || subject.kill_during_snapshots())?;
    measure("healthy", &mut || subject.wait_until_it_follows().and_then(|()| wait()))?;
    measure("paused", &mut || {
        subject.set_paused(true)?;
        wait()?;
        subject.set_paused(false)?;
        subject.wait_until_it_follows()
    })?;
    measure("with a full disk", &mut || {
        // Our observer deletes old files, so the ballast has to grow. Each write exceeds the log's free part.
        // Not below the root, whose data the writers set: Apache's members then disagree with their own digests.
        let mut client = open(&ensemble.members[leader])?;
        for number in 0..FAULT.as_secs() {
            disk.fill()?;
            let created =
                client.create(&format!("/large-0/{number}"), &vec![7; 1_000_000], PERSISTENT);
            expect(&ensemble.members[leader], "create", created, code::OK)?;
            sleep(Duration::from_secs(1));
        }
        Ok(())
    })?;

    if let Subject::Ours(observer) = &subject {
        wait_until("the observer's disk to be full", PATIENCE, || {
            observer.log().contains("the disk is full")
        })?;
        fs::remove_file(disk.ballast()).context("the ballast")?;
        observer.wait_until_it_follows()?;
        observer
            .tool("doctor", &["--compare", "--skip=backups,large-nodes,disk-space"])?
            .expect(0, " 0 different")?;
    }
    LongSession::assert_alive(&sessions).await?;
    if ensemble.leader()? != leader {
        return Err("the leader has changed".to_owned());
    }
    Ok(summary)
}

fn wait() -> Outcome {
    sleep(FAULT);
    Ok(())
}

impl Subject {
    /// Takes Apache's observer out of the ensemble, if there is one, so that no writer connects to it.
    fn new(ensemble: &mut Ensemble, disk: &SmallDisk) -> Outcome<Self> {
        let Some(mut server) = ensemble.members.pop_if(|member| member.is_observer) else {
            let mut observer = new_observer(ensemble)?;
            (observer.dir, observer.wrapper) = (disk.mount_point.join("observer"), disk.wrapper());
            // Apache's observer has no archive on its disk either.
            observer.options =
                vec![format!("--archive=file://{}/archive", ensemble.dir().display())];
            return Ok(Subject::Ours(observer));
        };

        let (old, new) = (server.dir.join("data"), &disk.mount_point);
        server.edit_config(|text| {
            text.replace(&old.display().to_string(), &new.display().to_string())
        })?;
        fs::copy(old.join("myid"), disk.outer_path().join("myid")).context("myid")?;
        server.wrapper = disk.wrapper();
        Ok(Subject::Apache(server))
    }

    /// Starts the observer twice, kills it as soon as a snapshot begins, and starts it again.
    fn kill_during_snapshots(&mut self) -> Outcome {
        for count in 1..=2 {
            match self {
                Subject::Ours(observer) => {
                    observer.start()?;
                    let file = observer.dir.join("data/observation.json");
                    let stored = format!("\"snapshots\":{count}");
                    wait_until("a snapshot", PATIENCE, || {
                        read_in(&observer.wrapper, &file).contains(&stored)
                    })?;
                    observer.kill();
                }
                Subject::Apache(server) => {
                    server.start()?;
                    wait_until("a snapshot", PATIENCE, || {
                        server.log().matches("Getting a snapshot").count() >= count
                    })?;
                    server.kill();
                }
            }
        }

        match self {
            Subject::Ours(observer) => {
                observer.start()?;
                let report =
                    observer.wait_until("to pause", |report| report["fault"].is_string())?;
                if !report["fault"].to_string().contains("stays disconnected until")
                    || report["observation"]["snapshots"] != 2
                {
                    return Err(format!(
                        "the observer does not pause after two snapshots: {report}"
                    ));
                }
                observer.stop()?;
                observer.options.push("--now".to_owned());
                observer.start()?;
            }
            Subject::Apache(server) => server.start()?,
        }
        self.wait_until_it_follows()
    }

    fn wait_until_it_follows(&mut self) -> Outcome {
        match self {
            Subject::Ours(observer) => observer.wait_until_it_follows().map(drop),
            Subject::Apache(server) => server.wait_until_it_serves(),
        }
    }

    fn set_paused(&self, is_paused: bool) -> Outcome {
        match self {
            Subject::Ours(observer) => observer.set_paused(is_paused),
            Subject::Apache(server) if is_paused => server.pause(),
            Subject::Apache(server) => server.resume(),
        }
    }
}

/// The content of a file in the namespace that `wrapper` enters.
fn read_in(wrapper: &[OsString], file: &Path) -> String {
    let output = Command::new(&wrapper[0]).args(&wrapper[1..]).arg("cat").arg(file).output();
    output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default()
}

/// A file system in memory, in a mount namespace that ends with the test.
struct SmallDisk {
    holder: Child,
    mount_point: PathBuf,
}

impl SmallDisk {
    fn mount(mount_point: &Path) -> Outcome<Self> {
        fs::create_dir(mount_point).context(mount_point.display())?;
        let script = format!(
            "mount -t tmpfs -o size={DISK_MEGABYTES}m tmpfs \"$0\" && echo mounted && exec cat"
        );
        let mut unshare = Command::new("unshare");
        unshare.args(["--map-root-user", "--mount", "sh", "-c", &script]).arg(mount_point);
        let mut holder =
            unshare.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().context("unshare")?;

        let mut line = String::new();
        BufReader::new(holder.stdout.as_mut().ok_or("no pipe")?)
            .read_line(&mut line)
            .context("unshare")?;
        let disk = SmallDisk { holder, mount_point: mount_point.to_owned() };
        if line == "mounted\n" {
            Ok(disk)
        } else {
            Err("can't mount a file system in a user namespace".to_owned())
        }
    }

    fn wrapper(&self) -> Vec<OsString> {
        let target = format!("--target={}", self.holder.id());
        ["nsenter", "--user", "--mount", "--preserve-credentials", &target, "--"]
            .map(Into::into)
            .into()
    }

    /// The mount point, as seen from outside of the namespace.
    fn outer_path(&self) -> PathBuf {
        format!("/proc/{}/root{}", self.holder.id(), self.mount_point.display()).into()
    }

    fn ballast(&self) -> PathBuf {
        self.outer_path().join("ballast")
    }

    fn fill(&self) -> Outcome {
        let mut ballast = fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.ballast())
            .context("the ballast")?;
        while ballast.write_all(&[0; 4096]).is_ok() {}
        Ok(())
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ended = self.holder.kill();
        let _status = self.holder.wait();
    }
}
