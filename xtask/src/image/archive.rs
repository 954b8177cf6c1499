//! Reproducible images with one layer, in the format of `docker save`.

use std::path::PathBuf;

use anyhow::{Context, Result};
use local_cluster::sha256;
use serde_json::json;
use tar::{Builder, EntryType, Header};

use crate::names::VERSION;

/// The id of the image's user and group.
const USER: u64 = 10_001;

/// One file or directory of the layer.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    path: String,
    mode: u32,
    kind: Kind,
}

#[derive(Debug, Clone)]
enum Kind {
    /// A file that belongs to root, so that the program can't change itself.
    File(Vec<u8>),
    /// A directory that belongs to the image's user and to group 0, in which OpenShift runs programs as any user.
    Directory,
    /// A directory that belongs to root.
    SystemDirectory,
    /// A symbolic link to this path.
    Link(PathBuf),
}

impl Entry {
    /// An executable file.
    pub(crate) fn program(path: &str, content: Vec<u8>) -> Entry {
        Entry { path: path.to_owned(), mode: 0o755, kind: Kind::File(content) }
    }

    /// A file that is not executable.
    pub(crate) fn document(path: &str, content: Vec<u8>) -> Entry {
        Entry { mode: 0o644, ..Entry::program(path, content) }
    }

    /// A directory to which the image's user and group 0 can write.
    pub(crate) fn directory(path: &str) -> Entry {
        Entry { path: path.to_owned(), mode: 0o770, kind: Kind::Directory }
    }

    /// A directory that belongs to root.
    pub(crate) fn system_directory(path: &str, mode: u32) -> Entry {
        Entry { path: path.to_owned(), mode, kind: Kind::SystemDirectory }
    }

    /// A symbolic link.
    pub(crate) fn link(path: &str, target: PathBuf) -> Entry {
        Entry { path: path.to_owned(), mode: 0o777, kind: Kind::Link(target) }
    }
}

/// The configuration of an image.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ImageConfig<'a> {
    /// The program.
    pub entrypoint: &'a str,
    /// The default arguments.
    pub command: &'a [&'a str],
    /// Environment variables, as `NAME=VALUE`.
    pub variables: &'a [&'a str],
    /// Whether the program starts as root instead of the image's user.
    pub starts_as_root: bool,
    /// The directories for which a container engine creates a volume.
    pub volumes: &'static [&'static str],
    /// The ports on which the program listens.
    pub ports: &'a [u16],
    /// The values of the labels `org.opencontainers.image.title` and `…description`.
    pub about: (&'a str, &'a str),
}

/// An image: a layer and a configuration.
#[derive(Debug)]
pub(crate) struct Archive {
    /// Docker's name of the processor: `amd64` or `arm64`.
    pub(super) architecture: &'static str,
    pub(super) layer: Vec<u8>,
    pub(super) config: Vec<u8>,
}

impl Archive {
    /// Creates an image that contains the entries.
    pub(crate) fn new(
        entries: &[Entry],
        settings: &ImageConfig,
        architecture: &'static str,
    ) -> Result<Archive> {
        let layer = layer(entries)?;
        let volumes: serde_json::Map<String, serde_json::Value> =
            settings.volumes.iter().map(|path| ((*path).to_owned(), json!({}))).collect();
        let ports: serde_json::Map<String, serde_json::Value> =
            (settings.ports.iter()).map(|port| (format!("{port}/tcp"), json!({}))).collect();
        let (title, description) = settings.about;
        let mut container = json!({
            "Entrypoint": [settings.entrypoint],
            "WorkingDir": "/",
            "Labels": {
                "org.opencontainers.image.title": title,
                "org.opencontainers.image.description": description,
                "org.opencontainers.image.version": VERSION,
                "org.opencontainers.image.licenses": "Apache-2.0",
            },
        });
        if !settings.starts_as_root {
            container["User"] = format!("{USER}:{USER}").into();
        }
        if !settings.command.is_empty() {
            container["Cmd"] = settings.command.into();
        }
        if !settings.variables.is_empty() {
            container["Env"] = settings.variables.into();
        }
        if !volumes.is_empty() {
            container["Volumes"] = volumes.into();
        }
        if !ports.is_empty() {
            container["ExposedPorts"] = ports.into();
        }
        let config = json!({
            "architecture": architecture,
            "os": "linux",
            // The image's id must depend only on its content.
            "created": "1970-01-01T00:00:00Z",
            "config": container,
            "rootfs": {"type": "layers", "diff_ids": [format!("sha256:{}", sha256::hex(&layer))]},
        });
        Ok(Archive { architecture, config: config.to_string().into_bytes(), layer })
    }

    /// The image's id: the hash of its configuration, which contains the hash of the layer.
    pub(crate) fn id(&self) -> String {
        sha256::hex(&self.config)
    }

    /// The image's entry in the manifest of a docker-archive, and its files there.
    fn files(&self, references: &[String]) -> (serde_json::Value, [(String, &[u8]); 2]) {
        let config = format!("{}.json", self.id());
        let layer = format!("{}.tar", sha256::hex(&self.layer));
        let entry = json!({"Config": config, "RepoTags": references, "Layers": [layer]});
        (entry, [(config, &self.config), (layer, &self.layer)])
    }
}

/// Creates a docker-archive of several images, each with its names and tags.
pub(crate) fn to_tar(images: &[(&Archive, Vec<String>)]) -> Result<Vec<u8>> {
    let mut tar = Builder::new(Vec::new());
    let mut manifest = Vec::new();
    for (image, references) in images {
        let (entry, files) = image.files(references);
        manifest.push(entry);
        for (name, content) in files {
            append(&mut tar, &name, EntryType::Regular, 0o644, 0, content)?;
        }
    }
    let manifest = serde_json::Value::from(manifest).to_string();
    let (kind, content) = (EntryType::Regular, manifest.as_bytes());
    append(&mut tar, "manifest.json", kind, 0o644, 0, content)?;
    tar.into_inner().context("finish an image archive")
}

fn layer(entries: &[Entry]) -> Result<Vec<u8>> {
    let mut tar = Builder::new(Vec::new());
    for entry in entries {
        match &entry.kind {
            Kind::File(content) => {
                append(&mut tar, &entry.path, EntryType::Regular, entry.mode, 0, content)?;
            }
            Kind::Directory => {
                let name = format!("{}/", entry.path);
                append(&mut tar, &name, EntryType::Directory, entry.mode, USER, &[])?;
            }
            Kind::SystemDirectory => {
                let name = format!("{}/", entry.path);
                append(&mut tar, &name, EntryType::Directory, entry.mode, 0, &[])?;
            }
            Kind::Link(target) => {
                let mut header = header(EntryType::Symlink, entry.mode, 0, 0);
                tar.append_link(&mut header, &entry.path, target)
                    .context("add a link to an image")?;
            }
        }
    }
    tar.into_inner().context("finish an image layer")
}

fn append(
    tar: &mut Builder<Vec<u8>>,
    name: &str,
    kind: EntryType,
    mode: u32,
    owner: u64,
    content: &[u8],
) -> Result<()> {
    let mut header = header(kind, mode, owner, content.len());
    tar.append_data(&mut header, name, content).with_context(|| format!("add {name} to an image"))
}

fn header(kind: EntryType, mode: u32, owner: u64, bytes: usize) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_uid(owner);
    header.set_gid(0);
    header.set_mtime(0);
    header.set_size(bytes as u64);
    header
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::io::Read;

    use super::*;

    const SETTINGS: ImageConfig = ImageConfig {
        entrypoint: "/zabra",
        command: &["container"],
        variables: &[],
        starts_as_root: false,
        volumes: &["/data"],
        ports: &[2181],
        about: ("a title", "a description"),
    };

    fn image() -> Archive {
        let entries = [Entry::program("zabra", b"elf".to_vec()), Entry::directory("data")];
        Archive::new(&entries, &SETTINGS, "arm64").expect("an archive in memory")
    }

    fn tar_of(references: &[&str]) -> Vec<u8> {
        let references = references.iter().map(ToString::to_string).collect();
        to_tar(&[(&image(), references)]).expect("a tar")
    }

    fn files(tar: &[u8]) -> BTreeMap<String, Vec<u8>> {
        let mut archive = tar::Archive::new(tar);
        let mut files = BTreeMap::new();
        for entry in archive.entries().expect("a tar") {
            let mut entry = entry.expect("an entry");
            let name = entry.path().expect("a path").to_string_lossy().into_owned();
            let mut content = Vec::new();
            entry.read_to_end(&mut content).expect("content");
            files.insert(name, content);
        }
        files
    }

    #[test]
    fn the_same_content_gives_the_same_bytes() {
        assert_eq!(tar_of(&["a/b:1"]), tar_of(&["a/b:1"]));
        let entries = [Entry::program("zabra", b"new".to_vec())];
        let other = Archive::new(&entries, &SETTINGS, "arm64").expect("made");
        assert_ne!(image().id(), other.id());
    }

    #[test]
    fn the_manifest_names_the_configuration_the_layer_and_every_reference() {
        let tar = tar_of(&["a/b:1", "a/b:1-x"]);
        let files = files(&tar);
        let manifest: serde_json::Value =
            serde_json::from_slice(&files["manifest.json"]).expect("JSON");
        assert_eq!(manifest[0]["RepoTags"], json!(["a/b:1", "a/b:1-x"]));
        let config = &files[manifest[0]["Config"].as_str().expect("a name")];
        let layer = &files[manifest[0]["Layers"][0].as_str().expect("a name")];
        let config: serde_json::Value = serde_json::from_slice(config).expect("JSON");
        assert_eq!(config["rootfs"]["diff_ids"][0], format!("sha256:{}", sha256::hex(layer)));
    }

    #[test]
    fn the_program_runs_as_a_user_that_owns_only_the_volumes() {
        let tar = tar_of(&["a/b:1"]);
        let files = files(&tar);
        let manifest: serde_json::Value =
            serde_json::from_slice(&files["manifest.json"]).expect("JSON");
        let config: serde_json::Value =
            serde_json::from_slice(&files[manifest[0]["Config"].as_str().expect("a name")])
                .expect("JSON");
        assert_eq!(config["architecture"], "arm64");
        assert_eq!(config["config"]["Cmd"], json!(["container"]));
        assert_eq!(config["config"]["User"], "10001:10001");
        assert_eq!(config["config"]["Volumes"], json!({"/data": {}}));
        let layer = &files[manifest[0]["Layers"][0].as_str().expect("a name")];
        let mut owners = BTreeMap::new();
        for entry in tar::Archive::new(layer.as_slice()).entries().expect("a tar") {
            let entry = entry.expect("an entry");
            let header = entry.header();
            assert_eq!(header.mtime().expect("a time"), 0);
            owners.insert(
                entry.path().expect("a path").to_string_lossy().into_owned(),
                (header.uid().expect("a uid"), header.mode().expect("a mode")),
            );
        }
        assert_eq!(owners["zabra"], (0, 0o755));
        assert_eq!(owners["data/"], (10_001, 0o770));
    }
}
