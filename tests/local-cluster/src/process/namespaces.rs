//! Creates and enters Linux's namespaces.

use std::ffi::{CStr, CString};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;

use anyhow::{Context, Result, anyhow};
use fs_err::File;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use nix::unistd::setsid;

use super::Process;
use crate::{command, pause_image};

/// The arguments of mount(2).
#[derive(Debug)]
struct Mount {
    source: Option<CString>,
    target: CString,
    kind: Option<CString>,
    flags: MsFlags,
}

impl Mount {
    /// An empty `source` or `kind` stands for none.
    fn new(source: &str, target: &str, kind: &str, flags: MsFlags) -> Result<Mount> {
        let optional = |value: &str| match value {
            "" => Ok(None),
            value => CString::new(value).map(Some),
        };
        Ok(Mount {
            source: optional(source)?,
            target: CString::new(target)?,
            kind: optional(kind)?,
            flags,
        })
    }

    fn mount(&self) -> nix::Result<()> {
        mount(
            self.source.as_deref(),
            self.target.as_c_str(),
            self.kind.as_deref(),
            self.flags,
            None::<&CStr>,
        )
    }
}

pub(super) fn spawn_holder(netns: &Path, binds: &[(PathBuf, PathBuf)]) -> Result<u32> {
    let mut mounts = vec![
        // Private, so that the machine's mounts do not appear on the host.
        Mount::new("", "/", "", MsFlags::MS_REC | MsFlags::MS_PRIVATE)?,
        Mount::new("proc", "/proc", "proc", MsFlags::empty())?,
        Mount::new("tmpfs", "/run", "tmpfs", MsFlags::empty())?,
    ];
    for (source, target) in binds {
        mounts.push(Mount::new(
            &source.to_string_lossy(),
            &target.to_string_lossy(),
            "",
            MsFlags::MS_BIND,
        )?);
    }
    let net = File::open(netns)?;
    let mut command = Command::new(pause_image::PROGRAM);
    command
        .arg(pause_image::ARGUMENT)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .current_dir("/");
    // SAFETY: between fork and exec, the closure only makes system calls and does not allocate.
    unsafe {
        command.pre_exec(move || {
            setsid()?;
            setns(net.as_fd(), CloneFlags::CLONE_NEWNET)?;
            unshare(CloneFlags::CLONE_NEWNS)?;
            mounts.iter().try_for_each(Mount::mount).map_err(io::Error::from)
        });
    }
    spawn_in_thread(command, || unshare(CloneFlags::CLONE_NEWPID))
}

pub(super) fn spawn_on(holder: &Process, mut command: Command) -> Result<u32> {
    let namespace = |kind: &str| File::open(format!("/proc/{}/ns/{kind}", holder.pid()));
    let (net, mnt, pid) = (namespace("net")?, namespace("mnt")?, namespace("pid")?);
    command
        .current_dir("/")
        .env_clear()
        .env("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
    // SAFETY: between fork and exec, the closure only makes a system call.
    unsafe {
        command.pre_exec(move || {
            setsid()?;
            Ok(())
        });
    }
    spawn_in_thread(command, move || {
        // A thread can change its mount namespace only if it does not share its root and working directory.
        unshare(CloneFlags::CLONE_FS)?;
        setns(net.as_fd(), CloneFlags::CLONE_NEWNET)?;
        setns(pid.as_fd(), CloneFlags::CLONE_NEWPID)?;
        setns(mnt.as_fd(), CloneFlags::CLONE_NEWNS)
    })
}

/// Spawns the command from a new thread, because `enter` changes the namespaces of its thread.
fn spawn_in_thread(
    mut command: Command,
    enter: impl FnOnce() -> nix::Result<()> + Send,
) -> Result<u32> {
    run_in_thread(move || {
        enter().context("enter the machine's namespaces")?;
        let child =
            command.spawn().with_context(|| format!("start {}", command::display(&command)))?;
        Ok(child.id())
    })
}

/// Runs `work` in the network namespace at `netns`, for example to write to `/proc/sys/net`.
pub(crate) fn run_in_netns(netns: &Path, work: impl FnOnce() -> Result<()> + Send) -> Result<()> {
    let net = File::open(netns)?;
    run_in_thread(move || {
        setns(net.as_fd(), CloneFlags::CLONE_NEWNET).context("enter a network namespace")?;
        work()
    })
}

fn run_in_thread<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    thread::scope(|scope| scope.spawn(work).join())
        .map_err(|_| anyhow!("a thread in another namespace panicked"))?
}
