//! Images of the programs in Cargo's `dev` profile, which builds quickly and which the tests use, too.
//!
//! These programs are linked dynamically, so the images also contain this machine's libraries.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use fs_err as fs;
use local_cluster::command;
use local_cluster::progress::Progress;
use local_cluster::project::Project;

use super::archive::Entry;
use super::{Images, Pair, Platform};
use crate::cargo;

/// glibc before 2.34 loads its resolver from these files, which are next to `libc.so.6`.
const RESOLVER: [&str; 3] = ["libnss_dns.so.2", "libnss_files.so.2", "libresolv.so.2"];

/// Builds the server, the operator and the plugin, and returns their directory.
pub(crate) fn build_programs(project: &Project, progress: &Progress) -> Result<PathBuf> {
    let mut build = cargo::command(project, &["build", "--locked"]);
    build.args(["-p", "zabra", "-p", "zabra-operator", "-p", "zk-tools"]);
    progress.step("Build the server and the operator", |step| {
        cargo::build(&mut build, &project.logs().join("image.log"), step)
    })?;
    Ok(project.target.join("debug"))
}

/// Writes the images of the programs in a directory.
pub(crate) fn build(project: &Project, progress: &Progress, programs: &Path) -> Result<Images> {
    progress.step("Write the images", |_| {
        let pair = Pair::new(Platform::host()?, |name| files(project, &programs.join(name), name))?;
        super::write(project, progress, &pair, "zabra-debug")
    })
}

/// Builds the image with a shell, and returns its docker-archive.
pub(crate) fn build_with_shell(
    project: &Project,
    progress: &Progress,
    programs: &Path,
) -> Result<PathBuf> {
    let pair = Pair::new(Platform::host()?, |name| files(project, &programs.join(name), name))?;
    super::write_with_shell(project, progress, &pair, "zabra-debug")
}

/// The program without its symbols, and all files that it needs to run.
fn files(project: &Project, program: &Path, name: &str) -> Result<Vec<Entry>> {
    let dir = project.target.join("image");
    fs::create_dir_all(&dir)?;
    let stripped = dir.join(name);
    command::run(Command::new("strip").arg("-o").args([&stripped, program]))?;
    let mut entries = library_entries(libraries(program)?)?;
    entries.push(Entry::program(name, fs::read(&stripped)?));
    Ok(entries)
}

/// The libraries that a program loads, also for resolving names.
pub(crate) fn libraries(program: &Path) -> Result<BTreeSet<PathBuf>> {
    let ldd = command::output(Command::new("ldd").arg(program))?;
    let paths = ldd.split_whitespace().filter(|word| word.starts_with('/'));
    let mut libraries: BTreeSet<_> = paths.map(PathBuf::from).collect();
    if let Some(libc) = libraries.iter().find(|path| path.ends_with("libc.so.6")) {
        let resolver = RESOLVER.map(|file| libc.with_file_name(file));
        libraries.extend(resolver.into_iter().filter(|path| path.exists()));
    }
    Ok(libraries)
}

/// The libraries at their paths on this machine, and the configuration of the loader and the resolver.
pub(super) fn library_entries(libraries: BTreeSet<PathBuf>) -> Result<Vec<Entry>> {
    let mut entries = vec![Entry::document("etc/nsswitch.conf", b"hosts: files dns\n".into())];
    // A compiler's own libgcc may be in a directory that only the cache names.
    let cache = Some(PathBuf::from("/etc/ld.so.cache")).filter(|cache| cache.exists());
    for library in libraries.into_iter().chain(cache) {
        let path = library.strip_prefix("/")?.to_string_lossy();
        entries.push(Entry::program(&path, fs::read(&library)?));
    }
    Ok(entries)
}
