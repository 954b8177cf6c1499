//! The directories of the project: repository, build directory, cache and state.

use std::env;
use std::path::{Path, PathBuf, absolute};

use anyhow::{Result, bail};
use fs_err::{self as fs, File};

use crate::sha256;

/// The file that marks a directory of the cache as complete.
const COMPLETE: &str = "complete";

/// The directories that tasks read and write.
#[derive(Debug, Clone)]
pub struct Project {
    /// The root of the repository.
    pub root: PathBuf,
    /// Cargo's build directory.
    pub target: PathBuf,
    /// Files that are expensive to create and safe to delete, such as built tools.
    pub cache: PathBuf,
    /// One directory for each local cluster.
    pub state: PathBuf,
}

impl Project {
    /// Finds the other directories from environment variables such as `CARGO_TARGET_DIR`.
    pub fn new(root: PathBuf) -> Result<Project> {
        Ok(Project {
            target: match env::var_os("CARGO_TARGET_DIR") {
                Some(dir) => absolute(dir)?,
                None => root.join("target"),
            },
            cache: base_dir("XDG_CACHE_HOME", ".cache")?,
            // `zabra dev` and the shell keep their files in the parent.
            state: base_dir("XDG_STATE_HOME", ".local/state")?.join("clusters"),
            root,
        })
    }

    /// The directory of log files.
    pub fn logs(&self) -> PathBuf {
        self.target.join("xtask-logs")
    }

    /// The cache directory for files that are created from `inputs`.
    fn cache_for(&self, kind: &str, inputs: &[u8]) -> PathBuf {
        self.cache.join(kind).join(&sha256::hex(inputs)[..16])
    }

    /// The directory that [`Project::cached`] has filled for these inputs, if any.
    pub fn find_cached(&self, kind: &str, inputs: &[u8]) -> Option<PathBuf> {
        Some(self.cache_for(kind, inputs)).filter(|dir| dir.join(COMPLETE).exists())
    }

    /// The cache directory for `inputs`. Calls `create` with the empty directory, unless an earlier call succeeded.
    pub fn cached(
        &self,
        kind: &str,
        inputs: &[u8],
        create: impl FnOnce(&Path) -> Result<()>,
    ) -> Result<PathBuf> {
        let dir = self.cache_for(kind, inputs);
        let _lock = self.lock(&format!("{kind}.{}", &sha256::hex(inputs)[..16]))?;
        if !dir.join(COMPLETE).exists() {
            create_empty_dir(&dir)?;
            create(&dir)?;
            fs::write(dir.join(COMPLETE), "")?;
        }
        Ok(dir)
    }

    /// The content of files of the repository, one after the other, as inputs of [`Project::cached`].
    pub fn read_all(&self, dir: &str, files: &[&str]) -> Result<Vec<u8>> {
        let read = |file| fs::read(self.root.join(dir).join(file));
        Ok(files.iter().map(read).collect::<Result<Vec<_>, _>>()?.concat())
    }

    /// Waits for an exclusive lock, which is held until the returned file is dropped.
    pub fn lock(&self, name: &str) -> Result<File> {
        // The lock file is never deleted: otherwise two processes could lock two different files.
        let dir = self.cache.join("locks");
        fs::create_dir_all(&dir)?;
        let file = File::create(dir.join(name))?;
        file.lock()?;
        Ok(file)
    }
}

/// `$variable/zabra`, or `$HOME/<fallback>/zabra`.
fn base_dir(variable: &str, fallback: &str) -> Result<PathBuf> {
    // The XDG specification says that relative paths are to be ignored.
    let base = env::var_os(variable).map(PathBuf::from).filter(|path| path.is_absolute());
    let base = match (base, env::var_os("HOME")) {
        (Some(base), _) => base,
        (None, Some(home)) => PathBuf::from(home).join(fallback),
        (None, None) => bail!("neither {variable} nor HOME is set: set one of them"),
    };
    Ok(base.join("zabra"))
}

/// Creates the directory, or deletes everything in it.
pub fn create_empty_dir(dir: &Path) -> Result<()> {
    if dir.exists() {
        fs::remove_dir_all(dir)?;
    }
    Ok(fs::create_dir_all(dir)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `down` deletes the directory of its cluster.
    #[test]
    fn a_cluster_called_dev_does_not_use_the_directory_of_zabra_dev() {
        let project = Project::new(PathBuf::from("/clone")).unwrap();
        assert!(!project.state.join("dev").ends_with("zabra/dev"));
    }
}
