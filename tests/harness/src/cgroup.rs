//! Limits a running member as Kubernetes does. Source: cgroups(7).

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

/// A resource, and the files of its limit.
#[derive(Clone, Copy, Debug)]
pub struct Controller {
    name: &'static str,
    v1_file: &'static str,
    v2_file: &'static str,
}

/// Its limit is in microseconds of each 100 ms.
pub const CPU: Controller =
    Controller { name: "cpu", v1_file: "cpu.cfs_quota_us", v2_file: "cpu.max" };
/// Its limit is in bytes.
pub const MEMORY: Controller =
    Controller { name: "memory", v1_file: "memory.limit_in_bytes", v2_file: "memory.max" };

/// Drop it after its process has ended: only an empty cgroup can be removed.
#[derive(Debug)]
pub struct Cgroup {
    dir: PathBuf,
    limit_file: &'static str,
}

#[allow(clippy::missing_errors_doc)]
impl Cgroup {
    /// Moves a process into a new cgroup.
    pub fn enter(controller: Controller, pid: u32) -> io::Result<Self> {
        let root = Path::new("/sys/fs/cgroup");
        let (parent, limit_file) = match root.join("cgroup.controllers").exists() {
            true => (root.to_owned(), controller.v2_file),
            false => (root.join(controller.name), controller.v1_file),
        };
        let cgroup = Cgroup { dir: parent.join(format!("zabra-test-{pid}")), limit_file };
        fs::create_dir(&cgroup.dir)?;
        fs::write(cgroup.dir.join("cgroup.procs"), pid.to_string())?;
        Ok(cgroup)
    }

    /// The command that runs a program in this cgroup, as `kubectl exec` does.
    #[must_use]
    pub fn command(&self, program: &Path) -> Command {
        let mut shell = Command::new("sh");
        shell.args(["-c", r#"echo $$ > "$0" && exec "$@""#]);
        shell.arg(self.dir.join("cgroup.procs")).arg(program);
        shell
    }

    /// Sets the limit, in the unit of the controller.
    pub fn set_limit(&self, limit: i64) -> io::Result<()> {
        fs::write(self.dir.join(self.limit_file), limit.to_string())
    }

    /// A value of a file such as `cpu.stat`.
    #[must_use]
    pub fn statistic(&self, file: &str, key: &str) -> Option<u64> {
        let stat = fs::read_to_string(self.dir.join(file)).ok()?;
        stat.lines().find_map(|line| line.strip_prefix(key)?.trim().parse().ok())
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _never_created = fs::remove_dir(&self.dir);
    }
}
