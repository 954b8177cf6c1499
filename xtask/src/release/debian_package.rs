//! The server's Debian package.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use fs_err as fs;
use local_cluster::command;
use local_cluster::project::{Project, create_empty_dir};
use zk_admin_api::api_group::DOMAIN;

use super::archives::PLUGIN;
use crate::image::Platform;
use crate::names::{SOURCE_DATE_EPOCH, VERSION};

/// `deb-systemd-invoke` does nothing in a chroot and with a disabled service.
///
/// After a purge, zoo.cfg is the default again. A standalone server would continue a member's log with
/// other transactions than the ensemble's, so the service stays disabled then. So it does beside another
/// server, whose clients would find an empty tree on the same port (0885 in `/proc/net/tcp`).
const POSTINST: &str = r#"#!/bin/sh
set -e
if [ "$1" = configure ]; then
    getent passwd zabra >/dev/null ||
        adduser --quiet --system --group --home /var/lib/zabra --no-create-home zabra
    if [ ! -d /var/lib/zabra ]; then
        install --directory --owner=zabra --group=zabra --mode=0750 /var/lib/zabra
    fi
    create() {
        if [ ! -e "$1" ]; then
            (umask 077 && echo "$2" >"$1.new")
            chown zabra: "$1.new"
            mv "$1.new" "$1"
        fi
    }
    random() { head --bytes=30 /dev/urandom | base64; }
    create /etc/zabra/super-password "$(random)"
    module="org.apache.zookeeper.server.auth.DigestLoginModule required" password=$(random)
    create /etc/zabra/member-login "QuorumServer { $module user_member=\"$password\"; };
QuorumLearner { $module username=\"member\" password=\"$password\"; };"
    if [ -n "$2" ]; then
        obstacle=
    elif [ -e /var/lib/zabra/version-2/currentEpoch ]; then
        obstacle="/var/lib/zabra has the data of an ensemble's member. List the members in /etc/zabra/zoo.cfg"
    elif dpkg-query --show --showformat='${db:Status-Status}' zookeeperd 2>/dev/null | grep -qx installed ||
        grep -qsE ':0885 [0-9A-F]+:0000 0A ' /proc/net/tcp /proc/net/tcp6; then
        obstacle="This machine has another ZooKeeper server. Stop and disable it, and give Zabra its data and settings"
    else
        obstacle=
    fi
    if [ -n "$obstacle" ]; then
        # Makes upgrades leave the service disabled, too.
        deb-systemd-helper update-state zabra.service >/dev/null || true
        deb-systemd-helper disable zabra.service >/dev/null || true
        echo "$obstacle, then run:"
        echo "  systemctl enable --now zabra"
        exit
    fi
    if deb-systemd-helper --quiet was-enabled zabra.service; then
        deb-systemd-helper enable zabra.service >/dev/null || true
    fi
    if [ -d /run/systemd/system ]; then
        systemctl --system daemon-reload
    fi
    if systemctl is-active --quiet zabra 2>/dev/null; then
        echo "The server keeps running the previous version. Restart the members of an ensemble one at a time:"
        echo "  systemctl restart zabra"
    elif [ -n "$2" ]; then
        echo "The server stays stopped. To start it: systemctl start zabra"
    else
        deb-systemd-invoke start zabra.service || true
    fi
fi
"#;

const PRERM: &str = r#"#!/bin/sh
set -e
if [ "$1" = remove ]; then
    deb-systemd-invoke stop zabra.service || true
fi
"#;

const POSTRM: &str = r#"#!/bin/sh
set -e
if [ "$1" = purge ]; then
    rm -f /etc/zabra/super-password /etc/zabra/member-login
    deb-systemd-helper purge zabra.service >/dev/null || true
    echo "The data in /var/lib/zabra stays. Delete it yourself if you no longer need it."
fi
"#;

/// Ubuntu's needrestart would restart the members of all machines that an upgrade reaches, at the same time.
const NEEDRESTART: &str = "$nrconf{override_rc}{qr(^zabra\\.service$)} = 0;\n";

/// The package's file name.
pub(super) fn file_name(platform: Platform) -> String {
    format!("zabra_{VERSION}_{}.deb", platform.name())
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
        "Package: zabra\nVersion: {VERSION}\nArchitecture: {}\nSection: database\nPriority: optional\n\
         Maintainer: The Zabra project <packages@{DOMAIN}>\nDepends: adduser\n\
         Description: server that is compatible with Apache ZooKeeper 3.9\n \
         Coordinates distributed applications: naming, configuration, election and locks.\n",
        platform.name()
    );
    let source = |name: &str| fs::read(project.root.join("deploy/systemd").join(name));
    let program = |name: &str| fs::read(platform.programs(project).join(name));
    for (path, mode, content) in [
        ("DEBIAN/control", 0o644, control.into_bytes()),
        (
            "DEBIAN/conffiles",
            0o644,
            b"/etc/zabra/zoo.cfg\n/etc/needrestart/conf.d/zabra.conf\n".to_vec(),
        ),
        ("DEBIAN/postinst", 0o755, POSTINST.into()),
        ("DEBIAN/prerm", 0o755, PRERM.into()),
        ("DEBIAN/postrm", 0o755, POSTRM.into()),
        ("usr/bin/zabra", 0o755, program("zabra")?),
        ("usr/bin/kubectl-zk", 0o755, program(PLUGIN.program)?),
        ("usr/share/doc/zabra/copyright", 0o644, licenses),
        ("etc/zabra/zoo.cfg", 0o644, source("zoo.cfg")?),
        ("etc/needrestart/conf.d/zabra.conf", 0o644, NEEDRESTART.into()),
        ("lib/systemd/system/zabra.service", 0o644, source("zabra.service")?),
        ("lib/systemd/system/zabra-drill.service", 0o644, source("zabra-drill.service")?),
        ("lib/systemd/system/zabra-drill.timer", 0o644, source("zabra-drill.timer")?),
    ] {
        let path = root.join(path);
        fs::create_dir_all(path.parent().context("a file has a directory")?)?;
        fs::write(&path, content)?;
        fs::set_permissions(&path, PermissionsExt::from_mode(mode))?;
    }
    fs::os::unix::fs::symlink(PLUGIN.program, root.join("usr/bin/kubectl_complete-zk"))?;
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
    let server = programs.join("zabra");
    for (shell, dir, file) in [
        ("bash", "bash-completion/completions", "zabra"),
        ("zsh", "zsh/vendor-completions", "_zabra"),
        ("fish", "fish/vendor_completions.d", "zabra.fish"),
    ] {
        let script = command::output(Command::new(&server).args(["completions", shell]))?;
        fs::create_dir_all(share.join(dir))?;
        fs::write(share.join(dir).join(file), script)?;
    }
    let pages = share.join("man/man1");
    for name in ["zabra", PLUGIN.program] {
        command::run(Command::new(programs.join(name)).arg("man").arg(&pages))?;
    }
    let options = ["--best", "--no-name", "--recursive"];
    command::run(Command::new("gzip").args(options).arg(&pages))
}
