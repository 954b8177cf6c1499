//! The archives with one program each, the server or the kubectl plugin, and the manifest with which krew installs
//! the plugin.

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

/// A program that users download by itself.
#[derive(Clone, Copy)]
pub(super) struct Download {
    /// The name of the program, with which its archives' names begin.
    pub program: &'static str,
    /// The package that has the program.
    package: &'static str,
}

pub(super) const SERVER: Download = Download { program: "zabra", package: "zabra" };
/// kubectl runs the program of this name for `kubectl zk`.
pub(super) const PLUGIN: Download = Download { program: "kubectl-zk", package: "zk-tools" };
pub(super) const DOWNLOADS: [Download; 2] = [SERVER, PLUGIN];

/// Krew requires the plugin's name as the name of the manifest.
pub(super) const MANIFEST: &str = "zk.yaml";
/// The operating systems, by their names in krew.
pub(super) const LINUX: &str = "linux";
const MACOS: &str = "darwin";

const PLATFORMS: [Platform; 2] = [Platform::Amd64, Platform::Arm64];

impl Download {
    /// The file name of an archive.
    pub(super) fn file_name(self, os: &str, platform: Platform) -> String {
        format!("{}_{VERSION}_{os}_{}.tar.gz", self.program, platform.name())
    }

    /// The licences of the program's crates.
    pub(super) fn licenses(self, project: &Project, target: &str) -> Result<Vec<u8>> {
        sbom::licenses(&project.root, &sbom::metadata(project, target)?, self.package)
    }

    /// Packs the program from the directory `programs`. Equal content gives equal bytes.
    pub(super) fn write_archive(self, programs: &Path, licenses: &[u8], to: &Path) -> Result<()> {
        let program = fs::read(programs.join(self.program))?;
        let mut tar = Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
        for (name, mode, content) in
            [(self.program, 0o755, &*program), ("LICENSES", 0o644, licenses)]
        {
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
}

/// `cargo xtask archives`: builds the archives for this machine.
pub(crate) fn build(project: &Project, progress: &Progress) -> Result<()> {
    let os = if OS == "macos" { MACOS } else { OS };
    let mut build = cargo::command(project, &["build", "--release", "--locked"]);
    build.args(DOWNLOADS.map(|download| format!("--package={}", download.package)));
    let log = project.logs().join("archives.log");
    progress
        .step("Build the server and the plugin", |step| cargo::build(&mut build, &log, step))?;

    let dir = project.target.join("archives");
    fs::create_dir_all(&dir)?;
    for download in DOWNLOADS {
        let archive = dir.join(download.file_name(os, Platform::host()?));
        let licenses = download.licenses(project, sbom::HOST)?;
        download.write_archive(&project.target.join("release"), &licenses, &archive)?;
        println!("{}", archive.display());
    }
    Ok(())
}

/// Copies the archives for macOS. Fails if one is missing.
pub(super) fn copy_macos_archives(from: &Path, to: &Path, platforms: &[Platform]) -> Result<()> {
    for platform in platforms {
        for name in DOWNLOADS.map(|download| download.file_name(MACOS, *platform)) {
            fs::copy(from.join(&name), to.join(&name)).with_context(|| {
                format!("take {name}, which `cargo xtask archives` builds on a Mac")
            })?;
        }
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
            let (name, arch) = (PLUGIN.file_name(os, platform), platform.name());
            if !dir.join(&name).exists() {
                continue;
            }
            let checksum = sha256::hex(&fs::read(dir.join(&name))?);
            text += &format!(
                "    - selector:
        matchLabels: {{os: {os}, arch: {arch}}}
      uri: {download_url}/{name}
      sha256: {checksum}
      bin: {}
",
                PLUGIN.program
            );
        }
    }
    Ok(fs::write(dir.join(MANIFEST), text)?)
}
