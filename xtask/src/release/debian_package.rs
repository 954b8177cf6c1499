//! The server's Debian package.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use fs_err as fs;
use local_cluster::command;
use local_cluster::project::{Project, create_empty_dir};

use super::plugin;
use crate::image::Platform;
use crate::names::{SOURCE_DATE_EPOCH, VERSION};

/// `deb-systemd-invoke` does nothing in a chroot and with a disabled service.
///
/// After a purge, zoo.cfg is the default again. A standalone server would continue a member's log with
/// other transactions than the ensemble's, so the service stays disabled then.
const POSTINST: &str = r#"#!/bin/sh
set -e
if [ "$1" = configure ]; then
    getent passwd zookeeper-server >/dev/null ||
        adduser --quiet --system --group --home /var/lib/zookeeper-server --no-create-home zookeeper-server
    if [ ! -d /var/lib/zookeeper-server ]; then
        install --directory --owner=zookeeper-server --group=zookeeper-server --mode=0750 /var/lib/zookeeper-server
    fi
    password=/etc/zookeeper-server/super-password
    if [ ! -e $password ]; then
        (umask 077 && head --bytes=30 /dev/urandom | base64 >$password.new)
        chown zookeeper-server: $password.new
        mv $password.new $password
    fi
    if [ -z "$2" ] && [ -e /var/lib/zookeeper-server/version-2/currentEpoch ]; then
        # Makes upgrades leave the service disabled, too.
        deb-systemd-helper update-state zookeeper-server.service >/dev/null || true
        deb-systemd-helper disable zookeeper-server.service >/dev/null || true
        echo "/var/lib/zookeeper-server has the data of an ensemble's member. List the members in /etc/zookeeper-server/zoo.cfg, then run:"
        echo "  systemctl enable --now zookeeper-server"
        exit
    fi
    if deb-systemd-helper --quiet was-enabled zookeeper-server.service; then
        deb-systemd-helper enable zookeeper-server.service >/dev/null || true
    fi
    if [ -d /run/systemd/system ]; then
        systemctl --system daemon-reload
    fi
    if systemctl is-active --quiet zookeeper-server 2>/dev/null; then
        echo "The server keeps running the previous version. Restart the members of an ensemble one at a time:"
        echo "  systemctl restart zookeeper-server"
    elif [ -n "$2" ]; then
        echo "The server stays stopped. To start it: systemctl start zookeeper-server"
    else
        deb-systemd-invoke start zookeeper-server.service || true
    fi
fi
"#;

const PRERM: &str = r#"#!/bin/sh
set -e
if [ "$1" = remove ]; then
    deb-systemd-invoke stop zookeeper-server.service || true
fi
"#;

const POSTRM: &str = r#"#!/bin/sh
set -e
if [ "$1" = purge ]; then
    rm -f /etc/zookeeper-server/super-password
    deb-systemd-helper purge zookeeper-server.service >/dev/null || true
    echo "The data in /var/lib/zookeeper-server stays. Delete it yourself if you no longer need it."
fi
"#;

/// The package's file name.
pub(super) fn file_name(platform: Platform) -> String {
    format!("zookeeper-server_{VERSION}_{}.deb", platform.name())
}

/// Builds the package from the image's program and the plugin, and returns its path.
pub(super) fn build(
    project: &Project,
    platform: Platform,
    licenses: Vec<u8>,
    to: &Path,
) -> Result<PathBuf> {
    let root = project.target.join("debian").join(platform.name());
    create_empty_dir(&root)?;
    let control = format!(
        "Package: zookeeper-server\nVersion: {VERSION}\nArchitecture: {}\nSection: database\nPriority: optional\n\
         Maintainer: The ZooKeeper ensemble project <packages@ensemble.dev>\nDepends: adduser\n\
         Conflicts: zookeeperd\n\
         Description: ZooKeeper server with Apache ZooKeeper 3.9's protocols and disk formats\n \
         Coordinates distributed applications: naming, configuration, election and locks.\n",
        platform.name()
    );
    let source = |name: &str| fs::read(project.root.join("deploy/systemd").join(name));
    let program = |name: &str| fs::read(platform.programs(project).join(name));
    for (path, mode, content) in [
        ("DEBIAN/control", 0o644, control.into_bytes()),
        ("DEBIAN/conffiles", 0o644, b"/etc/zookeeper-server/zoo.cfg\n".to_vec()),
        ("DEBIAN/postinst", 0o755, POSTINST.into()),
        ("DEBIAN/prerm", 0o755, PRERM.into()),
        ("DEBIAN/postrm", 0o755, POSTRM.into()),
        ("usr/bin/zookeeper-server", 0o755, program("zookeeper-server")?),
        ("usr/bin/kubectl-zk", 0o755, program(plugin::PROGRAM)?),
        ("usr/share/doc/zookeeper-server/copyright", 0o644, licenses),
        ("etc/zookeeper-server/zoo.cfg", 0o644, source("zoo.cfg")?),
        ("lib/systemd/system/zookeeper-server.service", 0o644, source("zookeeper-server.service")?),
    ] {
        let path = root.join(path);
        fs::create_dir_all(path.parent().context("a file has a directory")?)?;
        fs::write(&path, content)?;
        fs::set_permissions(&path, PermissionsExt::from_mode(mode))?;
    }
    fs::os::unix::fs::symlink(plugin::PROGRAM, root.join("usr/bin/kubectl_complete-zk"))?;
    write_manuals(project, &root.join("usr/share"))?;
    let package = to.join(file_name(platform));
    command::run(
        Command::new("dpkg-deb")
            .args(["--root-owner-group", "--build"])
            .args([&root, &package])
            .env("SOURCE_DATE_EPOCH", SOURCE_DATE_EPOCH),
    )?;
    Ok(package)
}

/// Writes completions and man pages. The programs for amd64 generate them, because they run on this machine.
fn write_manuals(project: &Project, share: &Path) -> Result<()> {
    let programs = Platform::Amd64.programs(project);
    let server = programs.join("zookeeper-server");
    for (shell, dir, file) in [
        ("bash", "bash-completion/completions", "zookeeper-server"),
        ("zsh", "zsh/vendor-completions", "_zookeeper-server"),
        ("fish", "fish/vendor_completions.d", "zookeeper-server.fish"),
    ] {
        let script = command::output(Command::new(&server).args(["completions", shell]))?;
        fs::create_dir_all(share.join(dir))?;
        fs::write(share.join(dir).join(file), script)?;
    }
    let pages = share.join("man/man1");
    for name in ["zookeeper-server", plugin::PROGRAM] {
        command::run(Command::new(programs.join(name)).arg("man").arg(&pages))?;
    }
    let options = ["--best", "--no-name", "--recursive"];
    command::run(Command::new("gzip").args(options).arg(&pages))
}
