//! The second image of the server: it has a shell and Apache's scripts, for third parties' charts and
//! health checks. The shell is Debian's static bash and BusyBox.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use fs_err as fs;
use local_cluster::command;
use local_cluster::prerequisites::{debian, ensure_installed};
use local_cluster::progress::Progress;
use local_cluster::project::{Project, create_empty_dir};

use super::archive::{Archive, Entry, ImageConfig};
use super::{Platform, SERVER};

/// What this image's tag has after the version.
pub(crate) const TAG_SUFFIX: &str = "-shell";

const PACKAGES: [&str; 2] = ["bash-static", "busybox-static"];

/// Files of the packages, and their paths in the image.
const FILES: [(&str, &str); 4] = [
    ("bin/bash-static", "bin/bash"),
    ("bin/busybox", "bin/busybox"),
    ("usr/share/doc/bash-static/copyright", "LICENSES.bash"),
    ("usr/share/doc/busybox-static/copyright", "LICENSES.busybox"),
];

/// The entry point and the variables are the official image's.
const CONFIG: ImageConfig = ImageConfig {
    entrypoint: "/docker-entrypoint.sh",
    command: &["zkServer.sh", "start-foreground"],
    variables: &[
        "ZOO_CONF_DIR=/conf",
        "ZOO_DATA_DIR=/data",
        "ZOO_DATA_LOG_DIR=/datalog",
        "ZOO_LOG_DIR=/logs",
    ],
    ..SERVER
};

/// Creates the image from the files of the server's image.
pub(super) fn build(
    project: &Project,
    progress: &Progress,
    platform: Platform,
    server: &[Entry],
) -> Result<Archive> {
    let packages = download(project, progress, platform)?;
    let root = project.target.join("image").join(format!("shell-{}", platform.name()));
    create_empty_dir(&root)?;
    fs::create_dir(root.join("bin"))?;
    for (from, to) in FILES {
        // Later releases of Debian have all programs below `/usr`.
        let found = [packages.join(from), packages.join("usr").join(from)];
        fs::copy(found.iter().find(|path| path.exists()).unwrap_or(&found[0]), root.join(to))?;
    }
    command::run(Command::new("sh").arg(project.root.join("deploy/shell/assemble.sh")).arg(&root))?;

    let mut entries = server.to_vec();
    add_directory(&mut entries, &root, &root)?;
    Archive::new(&entries, &CONFIG, platform.name())
}

/// Unpacks the packages for a processor. Its own lists leave this machine's architectures unchanged.
fn download(project: &Project, progress: &Progress, platform: Platform) -> Result<PathBuf> {
    let architecture = platform.name();
    project.cached("shell", format!("{PACKAGES:?} {architecture}").as_bytes(), |dir| {
        ensure_installed(
            project,
            progress,
            &[debian("apt-get", "apt"), debian("dpkg-deb", "dpkg")],
        )?;
        let (lists, downloads) = (dir.join("lists"), dir.join("downloads"));
        fs::create_dir_all(lists.join("partial"))?;
        fs::create_dir(&downloads)?;
        let apt = |arguments: &[&str]| {
            let mut apt = Command::new("apt-get");
            apt.arg(format!("-oDir::State::Lists={}", lists.display()))
                .arg(format!("-oAPT::Architecture={architecture}"))
                .arg(format!("-oAPT::Architectures={architecture}"))
                .args(["-oDir::Cache::pkgcache=", "-oDir::Cache::srcpkgcache="]);
            command::run(apt.args(arguments).current_dir(&downloads))
        };
        progress.step(&format!("Download a shell for {architecture}"), |_| {
            apt(&["update"])?;
            apt(&[&["download"], PACKAGES.as_slice()].concat())
        })?;
        for package in fs::read_dir(&downloads)? {
            command::run(Command::new("dpkg-deb").arg("--extract").arg(package?.path()).arg(dir))?;
        }
        Ok(fs::remove_dir_all(lists)?)
    })
}

/// Adds everything below `dir`, in the order of the names.
fn add_directory(entries: &mut Vec<Entry>, root: &Path, dir: &Path) -> Result<()> {
    let mut paths =
        fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    paths.sort();
    for path in paths {
        let name = path.strip_prefix(root)?.to_string_lossy();
        let metadata = fs::symlink_metadata(&path)?;
        let mode = metadata.permissions().mode() & 0o7777;
        if metadata.is_symlink() {
            entries.push(Entry::link(&name, fs::read_link(&path)?));
        } else if metadata.is_dir() {
            entries.push(Entry::system_directory(&name, mode));
            add_directory(entries, root, &path)?;
        } else if mode & 0o100 == 0 {
            entries.push(Entry::document(&name, fs::read(&path)?));
        } else {
            entries.push(Entry::program(&name, fs::read(&path)?));
        }
    }
    Ok(())
}
