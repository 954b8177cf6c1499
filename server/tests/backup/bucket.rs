//! An archive in a directory.

use crate::backup::archiver::{post, wait_for_status};
use crate::backup::restore::{configure, exits, run};
use harness::{Ensemble, Server};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use tempfile::TempDir;

pub(crate) const EXPIRES: &str = "archive.retainDays=0\narchive.retainCount=1\n";

pub(crate) struct Bucket(TempDir);

impl Bucket {
    pub(crate) fn new() -> Self {
        Bucket(harness::scratch().unwrap())
    }

    pub(crate) fn url(&self) -> String {
        format!("file://{}/archive", self.0.path().display())
    }

    pub(crate) fn configure(&self, layout: &str, config: &str) -> Ensemble {
        configure(layout, &format!("archive.url={}\narchive.intervalMs=100\n{config}", self.url()))
    }

    pub(crate) fn start(&self, layout: &str, config: &str) -> Ensemble {
        let mut ensemble = self.configure(layout, config);
        ensemble.start_all().unwrap();
        ensemble
    }

    #[track_caller]
    pub(crate) fn run(&self, command: &str, code: i32) -> String {
        exits(self.0.path(), &format!("archive {command} {}", self.url()), code)
    }

    /// The result of a restore with these options, and the children of the root if it has succeeded.
    pub(crate) fn restore(&self, options: &str) -> (Output, Option<Vec<String>>) {
        let dir = harness::scratch().unwrap();
        let output =
            run(dir.path(), &format!("archive restore {} {options} --data-dir .", self.url()));
        let names = matches!(output.status.code(), Some(0 | 3)).then(|| {
            let database = zk_storage::inspect(dir.path(), dir.path()).unwrap().unwrap();
            let children = database.tree.get("/").unwrap().children();
            let mut names = Vec::from_iter(children.map(|child| child.path()[1..].to_owned()));
            names.retain(|name| name != "zookeeper");
            names.sort();
            names
        });
        (output, names)
    }

    #[track_caller]
    pub(crate) fn restored(&self, options: &str, code: i32) -> Vec<String> {
        let (output, names) = self.restore(options);
        assert_eq!(output.status.code(), Some(code), "{options}: {output:?}");
        names.unwrap()
    }

    pub(crate) fn branches(&self) -> Vec<String> {
        let output = run(self.0.path(), &format!("archive list -o json {}", self.url()));
        let list: Value = serde_json::from_slice(&output.stdout).unwrap();
        let all = [&list].into_iter().chain(list["otherBranches"].as_array().into_iter().flatten());
        all.map(|content| content["branch"]["id"].as_str().unwrap().to_owned()).collect()
    }

    /// Each object with its inode, which a replacement changes.
    pub(crate) fn objects(&self) -> BTreeMap<PathBuf, u64> {
        let list = |dir: &Path| Vec::from_iter(fs::read_dir(dir).unwrap().flatten());
        let files =
            list(&self.0.path().join("archive")).into_iter().flat_map(|dir| list(&dir.path()));
        let complete = files.filter(|file| !file.file_name().to_string_lossy().contains('#'));
        complete.filter_map(|file| Some((file.path(), file.metadata().ok()?.ino()))).collect()
    }

    pub(crate) fn count(&self, dir: &str) -> usize {
        self.objects().keys().filter(|path| path.parent().unwrap().ends_with(dir)).count()
    }
}

pub(crate) fn copy_disk(from: &Server, to: &Server) {
    let mut cp = Command::new("cp");
    cp.arg("-r").arg(from.dir.join("data/version-2"));
    assert!(cp.arg(to.dir.join("data")).status().unwrap().success());
}

/// Waits until the snapshot is archived and verified, and the expiry has run.
pub(crate) fn back_up(member: &Server, name: &str) -> Value {
    let before = wait_for_status(member, |status| status["verification"].is_object());
    assert_eq!(post(member, &format!("backup?name={name}")), 200);
    let is_done = |backup: &&Value| backup["name"] == name && backup["state"] == "completed";
    let done = |status: &Value| status["backups"].as_array().unwrap().iter().find(is_done).cloned();
    let status = wait_for_status(member, |status| {
        done(status).is_some() && status["verification"] != before["verification"]
    });
    done(&status).unwrap()
}
