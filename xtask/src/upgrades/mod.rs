//! Earlier releases: their builds from Git, and what `tests/releases` records of each.

pub(crate) mod changelog;
pub(crate) mod surface;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use fs_err as fs;
use local_cluster::command;
use local_cluster::progress::Progress;
use local_cluster::project::Project;

use crate::cargo;

/// Has a directory for each release, whose name is the number of its format.
const RELEASES: &str = "tests/releases";
/// The programs that users run.
const PROGRAMS: [&str; 3] = ["zabra", "zabra-operator", "kubectl-zk"];

/// A release that `tests/releases` lists.
#[derive(Debug)]
pub(crate) struct Release {
    /// The directory of its samples and its surface.
    pub dir: PathBuf,
    commit: String,
}

/// A release's files, from a build in Cargo's `dev` profile.
#[derive(Debug)]
pub(crate) struct Build {
    /// Its source, with its chart and its references.
    pub source: PathBuf,
    /// The directory of its programs.
    pub programs: PathBuf,
    /// Its images as a docker-archive.
    pub images: PathBuf,
}

impl Release {
    /// All releases, the oldest first.
    fn all(root: &Path) -> Result<Vec<Release>> {
        let dirs = (1..).map(|format| root.join(RELEASES).join(format!("format-{format}")));
        let read = |dir: PathBuf| {
            let commit = fs::read_to_string(dir.join("commit"))?.trim().to_owned();
            Ok(Release { dir, commit })
        };
        dirs.take_while(|dir| dir.exists()).map(read).collect()
    }

    /// The release from which an ensemble rolls to this build, and back.
    pub(crate) fn last(root: &Path) -> Result<Release> {
        Release::all(root)?.pop().with_context(|| format!("{RELEASES} lists no release"))
    }

    /// Builds the release with its own tasks, unless the cache has it.
    pub(crate) fn build(&self, project: &Project, progress: &Progress) -> Result<Build> {
        let dir = project.cached("releases", self.commit.as_bytes(), |dir| {
            let Build { source, programs, images } = Build::in_directory(dir);
            self.check_out(project, &source)?;

            let release = Project { root: source, target: dir.join("target"), ..project.clone() };
            let log = project.logs().join("last-release.log");
            let mut build = cargo::command(&release, &["build", "--locked"]);
            build.args(["-p", "zabra", "-p", "zabra-operator", "-p", "zk-tools", "-p", "xtask"]);
            progress.step("Build the last release", |step| cargo::build(&mut build, &log, step))?;

            let built = release.target.join("debug");
            let mut image = std::process::Command::new(built.join("xtask"));
            image.args(["image", "--programs"]).arg(&built);
            image.env("CARGO_MANIFEST_DIR", release.root.join("xtask"));
            // Its images find only the libraries that are beside libc.
            let libraries = crate::image::debug::libraries(&built.join("zabra"))?;
            let libc = libraries.iter().find(|path| path.ends_with("libc.so.6"));
            image.envs(libc.and_then(|libc| Some(("LD_LIBRARY_PATH", libc.parent()?))));
            command::run_logged(image.env("CARGO_TARGET_DIR", &release.target), &log)?;

            // The rest of the build directory takes gigabytes.
            fs::create_dir(&programs)?;
            for program in PROGRAMS {
                fs::rename(built.join(program), programs.join(program))?;
            }
            let archive = format!("image/zabra-debug-{}.tar", version_of(&release.root)?);
            fs::rename(release.target.join(archive), images)?;
            Ok(fs::remove_dir_all(&release.target)?)
        })?;
        Ok(Build::in_directory(&dir))
    }

    fn check_out(&self, project: &Project, to: &Path) -> Result<()> {
        let archive = to.with_extension("tar");
        let output = format!("--output={}", archive.display());
        command::git(&project.root, &["archive", &output, &self.commit])
            .context("read the last release from Git; a shallow clone does not have it")?;
        tar::Archive::new(fs::File::open(&archive)?).unpack(to)?;
        Ok(fs::remove_file(archive)?)
    }
}

impl Build {
    fn in_directory(dir: &Path) -> Build {
        Build {
            source: dir.join("source"),
            programs: dir.join("programs"),
            images: dir.join("images.tar"),
        }
    }

    /// The version that its programs, its images and its chart have.
    pub(crate) fn version(&self) -> Result<String> {
        version_of(&self.source)
    }
}

fn version_of(source: &Path) -> Result<String> {
    let chart = fs::read_to_string(source.join(crate::names::CHART).join("Chart.yaml"))?;
    let version = chart.lines().find_map(|line| line.strip_prefix("version: "));
    Ok(version.context("the chart has no version")?.to_owned())
}
