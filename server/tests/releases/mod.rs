//! Earlier releases: the samples that they have written to `tests/releases`, and ensembles that run the last one.

mod content;
mod record;
mod rolling;
mod samples;
mod unreadable;

use harness::http::SUPER_DIGEST;
use harness::{Ensemble, Observer, PATIENCE, Programs, ToolOutput, wait_for};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const PROGRAM: &str = env!("CARGO_BIN_EXE_zabra");
const ARCHIVE_KEY: &str = "a key for the samples with more than 32 bytes";
const CLUSTER_ID: &str = "sample";

/// The settings that make a member store all that it can.
fn config() -> String {
    let users = ["a.app", "a.other", "b.guest"].map(|user| format!("sasl.user.{user}=secret\n"));
    format!(
        "{SUPER_DIGEST}{}enforce.auth.enabled=false\nstandaloneEnabled=false\nreconfigEnabled=true\n\
         dynamicConfigFile=DIR/data/zoo.cfg.dynamic\ndataLogDir=DIR/log\npreAllocSize=4\n\
         extendedTypesEnabled=true\nenforceQuota=true\nmaxSessionTimeout=600000\nsyncLimit=120\n\
         archive.url=file://DIR/../archive\narchive.encryptionKeyFile=DIR/../key\narchive.standby=true\n\
         archive.intervalMs=200\narchive.retainDays=36500\n{}",
        users.concat(),
        harness::ADMITS_OBSERVER
    )
}

/// Members with those settings, which do not run yet.
fn configure(program: &Path, layout: &str) -> Ensemble {
    let scratch = harness::scratch().unwrap();
    let root = scratch.path().to_owned();
    fs::create_dir(root.join("archive")).unwrap();
    fs::write(root.join("key"), ARCHIVE_KEY).unwrap();
    let config = config().replace("DIR/..", &root.display().to_string());
    Ensemble::configure_in(scratch, &Programs::ours(program), layout, &config).unwrap()
}

/// Each release's directory, the oldest first.
fn releases() -> Vec<PathBuf> {
    // At compile time, the variable can be that of another checkout.
    let root =
        Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("../tests/releases");
    let dirs = (1..).map(|format| root.join(format!("format-{format}")));
    let dirs = Vec::from_iter(dirs.take_while(|dir| dir.exists()));
    assert!(dirs.len() >= 2, "{dirs:?}");
    dirs
}

/// A member that has a copy of a release's samples, and does not run yet.
fn with_samples(release: &Path) -> Ensemble {
    let ensemble = configure(PROGRAM.as_ref(), "S");
    copy(&release.join("machine/."), ensemble.dir());
    ensemble
}

/// Deletes a sample's membership, whose fixed ports only one test at a time can use.
fn forget_membership(ensemble: &Ensemble) {
    for entry in fs::read_dir(ensemble.dir().join("member-1/data")).unwrap().map(Result::unwrap) {
        if entry.file_name().to_str().unwrap().starts_with("zoo.cfg.dynamic.") {
            fs::remove_file(entry.path()).unwrap();
        }
    }
}

/// The observer's report, once it follows and archives.
fn wait_until_it_archives(observer: &Observer) -> Value {
    let report = wait_for("the observer's archive", PATIENCE, || {
        let report = observer.wait_until_it_follows().unwrap();
        let archive = &report["archive"];
        (archive["restorable"].is_object() && archive["error"].is_null()).then_some(report)
    });
    report.unwrap()
}

/// A variable that `cargo xtask test full --only upgrade` sets.
fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_else(|error| panic!("{name}: {error}"))
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-R").args([from, to]).status().unwrap().success());
}

/// Runs a command of a program in a directory. In `line`, `DIR` stands for that directory.
fn run(program: impl AsRef<Path>, dir: &Path, line: &str) -> ToolOutput {
    let words = line.split(' ').map(|word| word.replace("DIR", &dir.display().to_string()));
    let output = Command::new(program.as_ref()).args(words).current_dir(dir).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    ToolOutput { code: output.status.code().unwrap_or(-1), text }
}

/// The archive in the directory of an ensemble, as arguments of `archive`.
const ARCHIVE: &str = "file://DIR/archive --encryption-key-file key";

/// Runs `init` for the member in `restored`, which has the data of the archive at `url`.
fn init_restored(program: impl AsRef<Path>, dir: &Path, url: &str, options: &str) -> ToolOutput {
    let line = "init restored.cfg --id 1 --bootstrap true --restore-at latest --restore-from";
    fs::write(dir.join("restored.cfg"), "dataDir=restored\nclientPort=2181\n").unwrap();
    run(program, dir, format!("{line} {url} {options}").trim_end())
}
