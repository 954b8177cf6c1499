//! Replaces `namespaces.rs` on other systems than Linux, so that xtask compiles there.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, bail};

use super::Process;

const NEEDS_LINUX: &str = "a local cluster needs Linux";

pub(super) fn spawn_holder(_: &Path, _: &[(PathBuf, PathBuf)]) -> Result<u32> {
    bail!(NEEDS_LINUX)
}

pub(super) fn spawn_on(_: &Process, _: Command) -> Result<u32> {
    bail!(NEEDS_LINUX)
}

pub(crate) fn run_in_netns(_: &Path, _: impl FnOnce() -> Result<()>) -> Result<()> {
    bail!(NEEDS_LINUX)
}
