//! The archives of the kubectl plugin, and the manifest with which krew installs them.

use std::env::consts::OS;
use std::path::Path;

use anyhow::{Context, Result};
use flate2::Compression;
use flate2::write::GzEncoder;
use fs_err as fs;
use local_cluster::progress::Progress;
use local_cluster::project::Project;
use local_cluster::sha256;
use tar::{Builder, Header};

use crate::cargo;
use crate::image::{Platform, sbom};
use crate::names::{SOURCE_DATE_EPOCH, VERSION};

/// The package that has the program.
pub(super) const PACKAGE: &str = "zk-tools";
/// kubectl runs the program of this name for `kubectl zk`.
pub(super) const PROGRAM: &str = "kubectl-zk";
/// Krew requires the plugin's name as the name of the manifest.
pub(super) const MANIFEST: &str = "zk.yaml";
/// The operating systems, by their names in krew.
pub(super) const LINUX: &str = "linux";
const MACOS: &str = "darwin";

const PLATFORMS: [Platform; 2] = [Platform::Amd64, Platform::Arm64];

/// The file name of an archive.
pub(super) fn file_name(os: &str, platform: Platform) -> String {
    format!("{PROGRAM}_{VERSION}_{os}_{}.tar.gz", platform.name())
}

/// `cargo xtask plugin`: builds the archive for this machine.
pub(crate) fn build(project: &Project, progress: &Progress) -> Result<()> {
    let os = if OS == "macos" { MACOS } else { OS };
    let platform = Platform::host()?;
    let build = ["build", "--release", "--locked", "-p", PACKAGE];
    let log = project.logs().join("plugin.log");
    progress.step("Build the plugin", |step| {
        cargo::build(&mut cargo::command(project, &build), &log, step)
    })?;
    let metadata = sbom::metadata(project, sbom::HOST)?;
    let licenses = sbom::licenses(&project.root, &metadata, PACKAGE)?;
    let dir = project.target.join("plugin");
    fs::create_dir_all(&dir)?;
    let archive = dir.join(file_name(os, platform));
    write_archive(&project.target.join("release"), &licenses, &archive)?;
    println!("{}", archive.display());
    Ok(())
}

/// Packs the plugin from the directory `programs`. Equal content gives equal bytes.
pub(super) fn write_archive(programs: &Path, licenses: &[u8], to: &Path) -> Result<()> {
    let program = fs::read(programs.join(PROGRAM))?;
    let mut tar = Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for (name, mode, content) in [(PROGRAM, 0o755, &*program), ("LICENSES", 0o644, licenses)] {
        let mut header = Header::new_gnu();
        header.set_mode(mode);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(SOURCE_DATE_EPOCH.parse()?);
        header.set_size(content.len() as u64);
        tar.append_data(&mut header, name, content)?;
    }
    Ok(fs::write(to, tar.into_inner()?.finish()?)?)
}

/// Copies the archives for macOS. Fails if one is missing.
pub(super) fn copy_macos_archives(from: &Path, to: &Path, platforms: &[Platform]) -> Result<()> {
    for platform in platforms {
        let name = file_name(MACOS, *platform);
        fs::copy(from.join(&name), to.join(&name))
            .with_context(|| format!("take {name}, which `cargo xtask plugin` builds on a Mac"))?;
    }
    Ok(())
}

/// Writes the manifest for the archives in `dir`.
pub(super) fn write_manifest(dir: &Path, download_url: &str) -> Result<()> {
    let download_url = download_url.trim_end_matches('/');
    let mut text = format!(
        "apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: zk
spec:
  version: v{VERSION}
  shortDescription: Inspect and repair Zabra ensembles
  description: Reads and changes the nodes of a ZooKeeperCluster, shows its load, finds problems and undoes mistakes.
  platforms:
"
    );
    for os in [LINUX, MACOS] {
        for platform in PLATFORMS {
            let (name, arch) = (file_name(os, platform), platform.name());
            if !dir.join(&name).exists() {
                continue;
            }
            let checksum = sha256::hex(&fs::read(dir.join(&name))?);
            text += &format!(
                "    - selector:
        matchLabels: {{os: {os}, arch: {arch}}}
      uri: {download_url}/{name}
      sha256: {checksum}
      bin: {PROGRAM}
"
            );
        }
    }
    Ok(fs::write(dir.join(MANIFEST), text)?)
}
