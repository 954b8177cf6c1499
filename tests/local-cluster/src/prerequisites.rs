//! Programs that a task needs. On Debian, missing ones are installed.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Result, bail};
use fs_err as fs;

use crate::command;
use crate::progress::Progress;
use crate::project::Project;

/// A program or file that a task needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Prerequisite {
    /// A program in `PATH`, or the absolute path of a file.
    program: &'static str,
    /// The Debian package that contains it, if that is recent enough.
    package: Option<&'static str>,
    /// How to install it where Debian's package can't be installed.
    advice: &'static str,
}

/// The Go toolchain.
pub const GO: Prerequisite = Prerequisite {
    program: "go",
    package: None,
    advice: "install Go 1.27 or newer from https://go.dev/dl/",
};

/// A program in `PATH`, or the absolute path of a file, from a Debian package.
pub const fn debian(program: &'static str, package: &'static str) -> Prerequisite {
    Prerequisite {
        program,
        package: Some(package),
        advice: "install it with the system's package manager",
    }
}

impl Prerequisite {
    fn is_missing(&self) -> bool {
        match self.program.starts_with('/') {
            true => !Path::new(self.program).exists(),
            false => command::find(self.program).is_none(),
        }
    }

    fn missing_message(&self) -> String {
        let Prerequisite { program, advice, .. } = self;
        match self.package {
            Some(package) => format!("{program} is missing: {advice} (Debian: {package})"),
            None => format!("{program} is missing: {advice}"),
        }
    }
}

/// Installs missing programs on Debian as root. Elsewhere, fails with a line for each missing program.
pub fn ensure_installed(
    project: &Project,
    progress: &Progress,
    prerequisites: &[Prerequisite],
) -> Result<()> {
    let missing = || prerequisites.iter().filter(|prerequisite| prerequisite.is_missing());
    let mut packages: Vec<&str> =
        missing().filter_map(|prerequisite| prerequisite.package).collect();
    packages.sort_unstable();
    packages.dedup();
    if !packages.is_empty() && can_install_packages() {
        install_packages(project, progress, &packages)?;
    }
    let messages: Vec<String> = missing().map(Prerequisite::missing_message).collect();
    if !messages.is_empty() {
        bail!("{}", messages.join("\n"));
    }
    Ok(())
}

/// Returns whether this is Debian and the user is root.
pub fn can_install_packages() -> bool {
    nix::unistd::geteuid().is_root() && command::find("apt-get").is_some()
}

/// Installs Debian packages without starting their services.
pub fn install_packages(project: &Project, progress: &Progress, packages: &[&str]) -> Result<()> {
    progress.step(&format!("Install {}", packages.join(" ")), |_| {
        // apt-get fails when another one runs.
        let _lock = project.lock("packages.install")?;
        let log = project.logs().join("apt.log");
        // The local cluster starts its own etcd and containerd. The services of the packages are not needed.
        let policy = Path::new("/usr/sbin/policy-rc.d");
        let creates_policy = !policy.exists();
        if creates_policy {
            fs::write(policy, "#!/bin/sh\nexit 101\n")?;
            fs::set_permissions(policy, PermissionsExt::from_mode(0o755))?;
        }
        let install = ["install", "-y", "--no-install-recommends"];
        let installed = command::run_logged(apt_get().arg("update"), &log)
            .and_then(|()| command::run_logged(apt_get().args(install).args(packages), &log));
        if creates_policy {
            fs::remove_file(policy)?;
        }
        installed
    })
}

fn apt_get() -> Command {
    let mut apt_get = Command::new("apt-get");
    apt_get.arg("-qq").env("DEBIAN_FRONTEND", "noninteractive");
    apt_get
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_about_a_missing_program_names_its_package() {
        let missing = debian("no-such-program-anywhere", "its-package");
        assert!(missing.is_missing() && !debian("sh", "dash").is_missing());
        let message = missing.missing_message();
        assert!(
            message.contains("no-such-program-anywhere") && message.contains("its-package"),
            "{message}"
        );
        assert!(!message.contains('\n'));
    }
}
