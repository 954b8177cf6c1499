//! The image of the sandbox container that containerd starts in every pod.

use std::path::Path;

use anyhow::Result;
use fs_err as fs;
use serde_json::json;
use tar::{Builder, Header};

use crate::sha256;

/// The image's name.
pub(crate) const NAME: &str = "localhost/pause:1";

/// The first process of pods and machines. It is statically linked.
pub(crate) const PROGRAM: &str = "/usr/bin/catatonit";
/// With this argument, the program only reaps orphans until it receives SIGINT or SIGTERM.
pub(crate) const ARGUMENT: &str = "-P";

/// Writes a docker-archive of an image that contains only the program.
pub(crate) fn write(archive: &Path) -> Result<()> {
    let layer = tar(&[("pause", &fs::read(PROGRAM)?)])?;
    let config = json!({
        "architecture": if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" },
        "os": "linux",
        "config": {"Entrypoint": ["/pause", ARGUMENT]},
        "rootfs": {"type": "layers", "diff_ids": [format!("sha256:{}", sha256::hex(&layer))]},
    });
    let manifest = json!([{"Config": "config.json", "RepoTags": [NAME], "Layers": ["layer.tar"]}]);
    let image = tar(&[
        ("config.json", config.to_string().as_bytes()),
        ("layer.tar", &layer),
        ("manifest.json", manifest.to_string().as_bytes()),
    ])?;
    Ok(fs::write(archive, image)?)
}

fn tar(files: &[(&str, &[u8])]) -> Result<Vec<u8>> {
    let mut tar = Builder::new(Vec::new());
    for (name, content) in files {
        let mut header = Header::new_gnu();
        header.set_mode(0o755);
        header.set_size(content.len() as u64);
        tar.append_data(&mut header, name, *content)?;
    }
    Ok(tar.into_inner()?)
}
