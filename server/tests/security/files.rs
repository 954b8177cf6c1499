//! Other users of the machine can't read what a server stores.

use crate::backup::archiver::create_archived;
use harness::{Ensemble, PATIENCE, Programs, wait_for};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

const PROGRAM: &str = env!("CARGO_BIN_EXE_zabra");
const WITHOUT_UMASK: [&str; 4] = ["sh", "-c", "umask 0 && exec \"$@\"", "sh"];

/// This directory and all below it, with the permissions of other users.
fn permissions_of_others(path: &Path) -> Vec<(PathBuf, u32)> {
    let mut all = vec![(path.to_owned(), path.metadata().unwrap().permissions().mode() & 0o007)];
    for entry in fs::read_dir(path).into_iter().flatten() {
        all.extend(permissions_of_others(&entry.unwrap().path()));
    }
    all
}

#[test]
fn data_archives_and_restored_directories_are_closed_to_others_whatever_the_umask() {
    let config = "archive.url=file://DIR/archive\narchive.intervalMs=100\n";
    let mut ensemble = Ensemble::configure(&Programs::ours(PROGRAM), "S", config).unwrap();
    let dir = ensemble.members[0].dir.clone();
    fs::create_dir(dir.join("archive")).unwrap();
    fs::set_permissions(dir.join("archive"), PermissionsExt::from_mode(0o700)).unwrap();
    ensemble.members[0].wrapper = WITHOUT_UMASK.map(Into::into).into();
    ensemble.start_all().unwrap();
    create_archived(&ensemble.members[0], "/secret");
    ensemble.members[0].stop().unwrap();

    let imported = format!("import data file://{}/imported", dir.display());
    for line in ["restore data --at latest --data-dir restored", &imported] {
        let mut command = Command::new("sh");
        command.args(&WITHOUT_UMASK[1..]).args([PROGRAM, "archive"]).args(line.split(' '));
        let output = command.current_dir(&dir).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    for name in ["data/version-2", "data/sessions", "archive", "restored", "imported"] {
        let found = permissions_of_others(&dir.join(name));
        assert!(found.len() > 1 && found.iter().all(|(_, others)| *others == 0), "{found:?}");
    }
}

#[test]
fn a_zoo_cfg_that_the_server_edits_stays_open_to_its_readers() {
    let config = "reconfigEnabled=true\nstandaloneEnabled=false\n";
    let mut ensemble = Ensemble::configure(&Programs::ours(PROGRAM), "S", config).unwrap();
    let file = ensemble.members[0].dir.join("zoo.cfg");
    fs::set_permissions(&file, PermissionsExt::from_mode(0o644)).unwrap();
    ensemble.start_all().unwrap();
    let is_edited = || fs::read_to_string(&file).unwrap().contains("dynamicConfigFile");
    wait_for("the edit", PATIENCE, || is_edited().then_some(())).unwrap();
    assert_eq!(permissions_of_others(&file)[0].1, 0o4);
}
