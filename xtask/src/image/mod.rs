//! `cargo xtask image`: the images of the server and the operator, built without a container engine.

pub(crate) mod apache;
mod archive;
pub(crate) mod debug;
pub(crate) mod layout;
mod platform;
pub(crate) mod sbom;
pub(crate) mod shell;

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use fs_err as fs;
use local_cluster::progress::Progress;
use local_cluster::project::Project;
use local_cluster::sha256;

pub(crate) use archive::Archive;
use archive::{Entry, ImageConfig};
pub(crate) use platform::Platform;

use crate::cargo;
use crate::names::{VERSION, operator_image, server_image};

/// The maximum size of the server's program, which also contains the tools, the console, Kerberos and the clients of object storage.
const SERVER_BYTES_MAX: u64 = 34_000_000;

/// The server starts as root, because Compose files for the official image mount directories that belong to root.
/// It changes their owner and continues as the image's user.
const SERVER: ImageConfig = ImageConfig {
    entrypoint: "/zabra",
    command: &["container"],
    variables: &[],
    starts_as_root: true,
    volumes: &["/data"],
    ports: &[2181, 2888, 3888, 8080],
    about: ("Zabra", "A server that is compatible with Apache ZooKeeper 3.9"),
};

const OPERATOR: ImageConfig = ImageConfig {
    entrypoint: "/zabra-operator",
    command: &["run"],
    variables: &[],
    starts_as_root: false,
    volumes: &[],
    ports: &[8080],
    about: ("Zabra operator", "Runs Zabra ensembles on Kubernetes and keeps their quorum"),
};

/// The images of the server and the operator in one file.
#[derive(Debug, Clone)]
pub(crate) struct Images {
    /// The docker-archive.
    pub tar: PathBuf,
    /// A tag that depends on the content of the images.
    pub unique_tag: String,
}

impl Images {
    /// The names of the server's and the operator's image, with the unique tag.
    pub(crate) fn references(&self) -> [String; 2] {
        [server_image(), operator_image()].map(|image| format!("{image}:{}", self.unique_tag))
    }
}

/// The two images for a processor.
#[derive(Debug)]
pub(crate) struct Pair {
    pub server: Archive,
    pub operator: Archive,
    server_files: Vec<Entry>,
    platform: Platform,
}

impl Pair {
    /// Creates both images. `files` returns the files of an image, by the name of its program.
    fn new(platform: Platform, files: impl Fn(&str) -> Result<Vec<Entry>>) -> Result<Pair> {
        let mut server = files("zabra")?;
        // Container engines give a new volume the owner of its mount point.
        server.extend([Entry::directory("data"), Entry::directory("superuser")]);
        Ok(Pair {
            server: Archive::new(&server, &SERVER, platform.name())?,
            operator: Archive::new(&files("zabra-operator")?, &OPERATOR, platform.name())?,
            server_files: server,
            platform,
        })
    }

    /// Creates the server's image with a shell.
    pub(crate) fn with_shell(&self, project: &Project, progress: &Progress) -> Result<Archive> {
        shell::build(project, progress, self.platform, &self.server_files)
    }
}

/// Builds the server, the operator and the plugin, and returns their directory.
pub(crate) fn build_programs(
    project: &Project,
    progress: &Progress,
    platform: Platform,
) -> Result<PathBuf> {
    platform.install_prerequisites(project, progress)?;
    let step = format!("Build the server and the operator for {}", platform.name());
    let log = project.logs().join("image.log");
    progress.step(&step, |step| cargo::build(&mut platform.cargo(project), &log, step))?;
    Ok(platform.programs(project))
}

/// Builds the server as the image contains it, and returns its path.
pub(crate) fn build_server(project: &Project, progress: &Progress) -> Result<PathBuf> {
    Ok(build_programs(project, progress, Platform::Amd64)?.join("zabra"))
}

/// Builds both programs and their images for a processor.
pub(crate) fn build_pair(
    project: &Project,
    progress: &Progress,
    platform: Platform,
) -> Result<Pair> {
    let release = build_programs(project, progress, platform)?;
    let metadata = sbom::metadata(project, platform.target())?;
    Pair::new(platform, |name| {
        let content = fs::read(release.join(name))?;
        let size = content.len() as u64;
        progress.note(&format!("{name}: {}", megabytes(size)));
        if name == "zabra" && size >= SERVER_BYTES_MAX {
            bail!(
                "{name} has {}, but must stay below {}",
                megabytes(size),
                megabytes(SERVER_BYTES_MAX)
            );
        }
        Ok(vec![
            Entry::program(name, content),
            Entry::document(&format!("{name}.cdx.json"), sbom::sbom(&metadata, name)?),
            Entry::document("LICENSES", sbom::licenses(&project.root, &metadata, name)?),
        ])
    })
}

/// Builds the optimised images for amd64.
pub(crate) fn build(project: &Project, progress: &Progress) -> Result<Images> {
    let pair = build_pair(project, progress, Platform::Amd64)?;
    write(project, progress, &pair, "zabra")
}

/// Builds the optimised image with a shell for amd64, and returns its docker-archive.
pub(crate) fn build_with_shell(project: &Project, progress: &Progress) -> Result<PathBuf> {
    write_with_shell(project, progress, &build_pair(project, progress, Platform::Amd64)?, "zabra")
}

/// Writes the image with a shell to a docker-archive whose name starts with `name`.
fn write_with_shell(
    project: &Project,
    progress: &Progress,
    pair: &Pair,
    name: &str,
) -> Result<PathBuf> {
    let tag = format!("{VERSION}{}", shell::TAG_SUFFIX);
    let reference = format!("{}:{tag}", server_image());
    let image = pair.with_shell(project, progress)?;
    let tar = project.target.join("image").join(format!("{name}-{tag}.tar"));
    let bytes = archive::to_tar(&[(&image, vec![reference.clone()])])?;
    write_if_changed(&tar, &bytes)?;
    progress.note(&format!("{}: {}, {reference}", tar.display(), megabytes(bytes.len() as u64)));
    Ok(tar)
}

/// Writes both images to a docker-archive whose name starts with `name`.
fn write(project: &Project, progress: &Progress, pair: &Pair, name: &str) -> Result<Images> {
    let Pair { server, operator, .. } = pair;
    let id = sha256::hex(format!("{}{}", server.id(), operator.id()).as_bytes());
    let unique_tag = format!("{VERSION}-{}", &id[..12]);
    let names = |image: String| [VERSION, &unique_tag].map(|tag| format!("{image}:{tag}")).into();
    let dir = project.target.join("image");
    fs::create_dir_all(&dir)?;
    let tar = dir.join(format!("{name}-{VERSION}.tar"));
    let bytes =
        archive::to_tar(&[(server, names(server_image())), (operator, names(operator_image()))])?;
    write_if_changed(&tar, &bytes)?;
    progress.note(&format!(
        "{}: {}, {}:{unique_tag}",
        tar.display(),
        megabytes(bytes.len() as u64),
        server_image()
    ));
    Ok(Images { tar, unique_tag })
}

fn megabytes(bytes: u64) -> String {
    format!("{:.1} MB", bytes as f64 / 1e6)
}

/// Replaces the file atomically. Keeps its modification time if the content is the same.
fn write_if_changed(path: &Path, bytes: &[u8]) -> Result<()> {
    if fs::read(path).is_ok_and(|old| old == bytes) {
        return Ok(());
    }
    let unfinished = path.with_extension("unfinished");
    fs::write(&unfinished, bytes)?;
    Ok(fs::rename(&unfinished, path)?)
}
