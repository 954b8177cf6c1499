//! `cargo xtask release`: builds everything that users install, and writes it to two directories: the files that
//! users download, and the images.
//!
//! The build needs no credential. `xtask/publish.sh` pushes and signs its result, here or on another machine.

pub(crate) mod archives;
pub(crate) mod check;
mod debian_package;
pub(crate) mod manifest;
mod notes;
mod version;

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};
use clap::Args;
use fs_err as fs;
use local_cluster::prerequisites::{Prerequisite, debian, ensure_installed};
use local_cluster::progress::Progress;
use local_cluster::project::{Project, create_empty_dir};
use local_cluster::tools::Tools;
use local_cluster::{command, sha256};

use crate::image::{self, Archive, Platform, layout, sbom, shell};
use crate::names::{CHART, VERSION, operator_image, server_image};
use crate::programs::COSIGN;
use archives::{DOWNLOADS, SERVER};
use notes::Signer;

/// The programs that push images and build Debian packages.
pub(crate) const PREREQUISITES: [Prerequisite; 2] =
    [debian("skopeo", "skopeo"), debian("dpkg-deb", "dpkg")];

/// The options of `release`.
#[derive(Debug, Clone, Args)]
pub(crate) struct ReleaseOptions {
    /// The registry for the images and the chart, such as registry.example.com/databases
    #[arg(long)]
    registry: String,
    /// Connect to the registry without TLS
    #[arg(long)]
    plain_http: bool,
    /// The processors for which the images and packages are built
    #[arg(long, value_enum, value_delimiter = ',', default_values = ["amd64", "arm64"])]
    platforms: Vec<Platform>,
    /// The directory that gets the files, in a subdirectory for the version [default: target/release-files]
    #[arg(long)]
    output: Option<PathBuf>,
    /// The release's git tag; fail unless it is `v` and the version, and CHANGELOG.md has a section for the version
    #[arg(long)]
    tag: Option<String>,
    /// Only build; xtask/publish.sh can push and sign the result later
    #[arg(long)]
    no_push: bool,
    /// Sign the images, the chart and the checksums with this private key of cosign
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// The URL of the GitHub workflow that will sign without a key, for the release notes
    #[arg(long, value_name = "URL", requires = "no_push", conflicts_with = "key")]
    signing_workflow: Option<String>,
    /// The directory with the archives that `cargo xtask archives` has built on macOS
    #[arg(long, value_name = "DIR")]
    macos_archives: Option<PathBuf>,
    /// The URL of the directory from which users will download the files; writes the plugin's manifest for krew
    #[arg(long)]
    download_url: Option<String>,
    /// The URL of this version's source, for the links of the release notes
    #[arg(long)]
    source_url: Option<String>,
}

/// An image of the release.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ReleasedImage {
    /// The name and the tag.
    reference: String,
    digest: String,
    /// The maximum size of a node's download.
    download_bytes_max: usize,
}

/// Builds and publishes a release. Replaces an earlier one of the same version.
pub(crate) fn release(
    project: &Project,
    progress: &Progress,
    options: &ReleaseOptions,
) -> Result<()> {
    if let Some(tag) = &options.tag {
        ensure!(
            *tag == format!("v{VERSION}"),
            "the tag is {tag}, but the version in Cargo.toml needs the tag v{VERSION}"
        );
    }
    version::update_copies(&project.root, true)?;
    let changes = crate::upgrades::changelog::of_this_version(&project.root)?;
    let changes = notes::resolve_links(changes.trim(), options.source_url.as_deref());
    let evidence = crate::evidence::summary(&project.root)?;

    ensure_installed(project, progress, &PREREQUISITES)?;
    let helm = Tools::install(project, progress)?.path("helm");
    let registry = options.registry.trim_end_matches('/');
    let output = options.output.clone();
    let dir = output.unwrap_or_else(|| project.target.join("release-files")).join(VERSION);
    create_empty_dir(&dir)?;
    if let Some(from) = &options.macos_archives {
        archives::copy_macos_archives(from, &dir, &options.platforms)?;
    }
    let chart = chart_for(project, registry)?;
    for (name, text) in manifest::render(&helm, &chart)? {
        fs::write(dir.join(name), text)?;
    }
    let compose = read_and_replace(
        &project.root.join("deploy/compose/compose.yaml"),
        &format!("{}:{VERSION}", server_image()),
        &format!("{registry}/zabra:{VERSION}"),
    )?;
    fs::write(dir.join("compose.yaml"), compose)?;

    if options.platforms.first() != Some(&Platform::Amd64) {
        // Its programs generate the man pages of all packages.
        image::build_pair(project, progress, Platform::Amd64)?;
    }
    let (mut servers, mut shells, mut operators) = (Vec::new(), Vec::new(), Vec::new());
    for platform in &options.platforms {
        let pair = image::build_pair(project, progress, *platform)?;
        shells.push(pair.with_shell(project, progress)?);
        servers.push(pair.server);
        operators.push(pair.operator);
        for download in DOWNLOADS {
            let archive = dir.join(download.file_name(archives::LINUX, *platform));
            let licenses = download.licenses(project, platform.target())?;
            download.write_archive(&platform.programs(project), &licenses, &archive)?;
        }
        // The server contains all crates of the plugin.
        let licenses = SERVER.licenses(project, platform.target())?;
        let package = debian_package::build(project, *platform, licenses, &dir)?;
        progress.note(&package.display().to_string());
        let metadata = sbom::metadata(project, platform.target())?;
        for program in ["zabra", "zabra-operator"] {
            let file = format!("{program}_{VERSION}_{}.cdx.json", platform.name());
            fs::write(dir.join(file), sbom::sbom(&metadata, program)?)?;
        }
    }
    if let Some(url) = &options.download_url {
        archives::write_manifest(&dir, url)?;
    }

    let layouts = dir.with_file_name(format!("{VERSION}-images"));
    create_empty_dir(&layouts)?;
    let shell_tag = format!("{VERSION}{}", shell::TAG_SUFFIX);
    let images = [
        write_image(&layouts, registry, "zabra", VERSION, &servers)?,
        write_image(&layouts, registry, "zabra", &shell_tag, &shells)?,
        write_image(&layouts, registry, "zabra-operator", VERSION, &operators)?,
    ];
    command::run(Command::new(&helm).arg("package").arg(&chart).arg("--destination").arg(&dir))?;

    let signer = match (&options.key, &options.signing_workflow) {
        (Some(_), _) => Signer::Key,
        (None, Some(url)) => Signer::Workflow(url),
        (None, None) => Signer::Nobody,
    };
    let notes = notes::notes(registry, options.plain_http, signer, &images, &evidence, &changes);
    fs::write(dir.join("RELEASE.md"), notes)?;
    fs::write(dir.join("SHA256SUMS"), checksums(&dir)?)?;

    if !options.no_push {
        publish(project, progress, options, &helm, &dir)?;
    }
    println!("{}", dir.display());
    Ok(())
}

/// Runs `xtask/publish.sh` for the files in `dir`.
fn publish(
    project: &Project,
    progress: &Progress,
    options: &ReleaseOptions,
    helm: &Path,
    dir: &Path,
) -> Result<()> {
    let mut script = Command::new(project.root.join("xtask/publish.sh"));
    let mut tools = vec![helm.to_owned()];
    if options.plain_http {
        script.arg("--plain-http");
    }
    if let Some(key) = &options.key {
        script.arg("--key").arg(key);
        tools.push(COSIGN.install(project, progress)?);
    }
    script.arg(&options.registry).arg(dir).env("PATH", path_with(&tools)?);
    progress.step(&format!("Push to {}", options.registry), |_| command::run(&mut script))
}

/// The variable `PATH`, with the directories of these programs first.
fn path_with(programs: &[PathBuf]) -> Result<OsString> {
    let inherited = env::var_os("PATH").unwrap_or_default();
    let own = programs.iter().map(|program| program.with_file_name(""));
    Ok(env::join_paths(own.chain(env::split_paths(&inherited)))?)
}

/// Reads a file and replaces `from`, which it must contain, by `to`.
fn read_and_replace(file: &Path, from: &str, to: &str) -> Result<String> {
    let text = fs::read_to_string(file)?;
    ensure!(text.contains(from), "{} does not contain {from}", file.display());
    Ok(text.replace(from, to))
}

/// Writes an image to the directory in which `xtask/publish.sh` expects it.
fn write_image(
    layouts: &Path,
    registry: &str,
    name: &str,
    tag: &str,
    variants: &[Archive],
) -> Result<ReleasedImage> {
    let written = layout::write(&layouts.join(format!("{name}-{tag}")), VERSION, variants)?;
    Ok(ReleasedImage {
        reference: format!("{registry}/{name}:{tag}"),
        digest: written.digest,
        download_bytes_max: written.download_bytes_max,
    })
}

/// Creates a copy of the chart that uses the images in the registry.
fn chart_for(project: &Project, registry: &str) -> Result<PathBuf> {
    let copy = project.target.join("release-chart");
    create_empty_dir(&copy)?;
    command::run(Command::new("cp").arg("--recursive").args([&project.root.join(CHART), &copy]))?;
    let chart = copy.join("zabra-operator");
    let values = chart.join("values.yaml");
    let text = read_and_replace(
        &values,
        &format!("repository: {}\n", operator_image()),
        &format!("repository: {registry}/zabra-operator\n"),
    )?;
    fs::write(&values, text)?;
    Ok(chart)
}

/// The checksums of all files in a directory, in the format of `sha256sum`.
fn checksums(dir: &Path) -> Result<String> {
    let mut lines = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let content = fs::read(&path)?;
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        lines.push((name.into_owned(), sha256::hex(&content)));
    }
    lines.sort();
    let lines = lines.iter().map(|(name, hash)| format!("{hash}  {name}\n"));
    Ok(lines.collect())
}
