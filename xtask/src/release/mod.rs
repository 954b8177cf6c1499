//! `cargo xtask release`: builds everything that users install, pushes the images and the chart to a registry, and
//! writes the other files and the release notes to a directory.

pub(crate) mod check;
mod debian_package;
pub(crate) mod manifest;
mod notes;
pub(crate) mod plugin;
mod version;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use clap::Args;
use fs_err as fs;
use local_cluster::prerequisites::{Prerequisite, debian, ensure_installed};
use local_cluster::progress::Progress;
use local_cluster::project::{Project, create_empty_dir};
use local_cluster::tools::Tools;
use local_cluster::{command, sha256};

use crate::image::{self, Archive, Platform, layout, sbom, shell};
use crate::names::{CHART, VERSION, operator_image, server_image};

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
    /// The directory with the archives that `cargo xtask plugin` has built on macOS
    #[arg(long)]
    macos_plugins: Option<PathBuf>,
    /// The URL of the directory from which users will download the files; writes the plugin's manifest for krew
    #[arg(long)]
    download_url: Option<String>,
    /// The URL of this version's source, for the links of the release notes
    #[arg(long)]
    source_url: Option<String>,
}

/// A pushed image.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Pushed {
    /// The name and the tag.
    reference: String,
    digest: String,
    /// The maximum size of a node's download.
    download_bytes_max: usize,
}

/// Builds and pushes a release. Replaces an earlier one of the same version.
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
    let changelog = fs::read_to_string(project.root.join("CHANGELOG.md"))?;
    let unreleased = notes::changes(&changelog, "Unreleased").filter(|_| options.tag.is_none());
    let changes = notes::changes(&changelog, VERSION)
        .or(unreleased)
        .with_context(|| format!("CHANGELOG.md has no section for {VERSION}"))?;
    let changes = notes::resolve_links(changes, options.source_url.as_deref());

    ensure_installed(project, progress, &PREREQUISITES)?;
    let helm = Tools::install(project, progress)?.path("helm");
    let registry = options.registry.trim_end_matches('/');
    let output = options.output.clone();
    let dir = output.unwrap_or_else(|| project.target.join("release-files")).join(VERSION);
    create_empty_dir(&dir)?;
    if let Some(archives) = &options.macos_plugins {
        plugin::copy_macos_archives(archives, &dir, &options.platforms)?;
    }
    let chart = chart_for(project, registry)?;
    fs::write(dir.join("operator.yaml"), manifest::render(&helm, &chart)?)?;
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
        let metadata = sbom::metadata(project, platform.target())?;
        let licenses = sbom::licenses(&project.root, &metadata, plugin::PACKAGE)?;
        let archive = dir.join(plugin::file_name(plugin::LINUX, *platform));
        plugin::write_archive(&platform.programs(project), &licenses, &archive)?;
        // The server contains all crates of the plugin.
        let licenses = sbom::licenses(&project.root, &metadata, "zabra")?;
        let package = debian_package::build(project, *platform, licenses, &dir)?;
        progress.note(&package.display().to_string());
        for program in ["zabra", "zabra-operator"] {
            let file = format!("{program}_{VERSION}_{}.cdx.json", platform.name());
            fs::write(dir.join(file), sbom::sbom(&metadata, program)?)?;
        }
    }
    if let Some(url) = &options.download_url {
        plugin::write_manifest(&dir, url)?;
    }

    let push = |name: &str, suffix: &str, variants: &[Archive]| {
        let reference = format!("{registry}/{name}:{VERSION}{suffix}");
        progress.step(&format!("Push {reference}"), |_| {
            push(project, &reference, variants, options.plain_http)
        })
    };
    let server = push("zabra", "", &servers)?;
    let shell = push("zabra", shell::TAG_SUFFIX, &shells)?;
    let operator = push("zabra-operator", "", &operators)?;
    progress.step(&format!("Push the chart to {registry}/charts"), |_| {
        push_chart(&helm, &chart, &dir, registry, options.plain_http)
    })?;

    let notes = notes::notes(registry, options.plain_http, &[server, shell, operator], &changes);
    fs::write(dir.join("RELEASE.md"), notes)?;
    fs::write(dir.join("SHA256SUMS"), checksums(&dir)?)?;
    println!("{}", dir.display());
    Ok(())
}

/// Reads a file and replaces `from`, which it must contain, by `to`.
fn read_and_replace(file: &Path, from: &str, to: &str) -> Result<String> {
    let text = fs::read_to_string(file)?;
    ensure!(text.contains(from), "{} does not contain {from}", file.display());
    Ok(text.replace(from, to))
}

fn push(
    project: &Project,
    reference: &str,
    variants: &[Archive],
    plain_http: bool,
) -> Result<Pushed> {
    let name = reference.rsplit('/').next().unwrap_or(reference);
    let dir = project.target.join("image").join(name.replace(':', "-"));
    create_empty_dir(&dir)?;
    let written = layout::write(&dir, VERSION, variants)?;
    command::run(
        Command::new("skopeo")
            .args(["copy", "--all", "--insecure-policy"])
            .arg(format!("--dest-tls-verify={}", !plain_http))
            .arg(format!("oci:{}:{VERSION}", dir.display()))
            .arg(format!("docker://{reference}")),
    )?;
    Ok(Pushed {
        reference: reference.to_owned(),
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

fn push_chart(helm: &Path, chart: &Path, to: &Path, registry: &str, plain: bool) -> Result<()> {
    command::run(Command::new(helm).arg("package").arg(chart).arg("--destination").arg(to))?;
    let mut push = Command::new(helm);
    push.arg("push")
        .arg(to.join(format!("zabra-operator-{VERSION}.tgz")))
        .arg(format!("oci://{registry}/charts"));
    if plain {
        push.arg("--plain-http");
    }
    command::run(&mut push)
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
