//! Images for several processors in the OCI image layout.

use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result};
use flate2::{Compression, GzBuilder};
use fs_err as fs;
use local_cluster::sha256;
use serde_json::{Value, json};

use super::Archive;

const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const INDEX: &str = "application/vnd.oci.image.index.v1+json";

/// The properties of an image in a layout.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Written {
    /// The image's digest, which begins with `sha256:`.
    pub digest: String,
    /// The size of the largest variant's compressed layer.
    pub download_bytes_max: usize,
}

/// Writes an image with a variant for each processor.
pub(crate) fn write(dir: &Path, tag: &str, variants: &[Archive]) -> Result<Written> {
    let blobs = dir.join("blobs/sha256");
    fs::create_dir_all(&blobs)?;
    let blob = |kind: &str, content: &[u8]| -> Result<Value> {
        let digest = sha256::hex(content);
        fs::write(blobs.join(&digest), content)?;
        Ok(json!({"mediaType": kind, "digest": format!("sha256:{digest}"), "size": content.len()}))
    };
    let mut manifests = Vec::new();
    let mut download_bytes_max = 0;
    for archive in variants {
        let layer = compress(&archive.layer)?;
        download_bytes_max = download_bytes_max.max(layer.len());
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": blob("application/vnd.oci.image.config.v1+json", &archive.config)?,
            "layers": [blob("application/vnd.oci.image.layer.v1.tar+gzip", &layer)?],
        });
        let mut entry = blob(MANIFEST, manifest.to_string().as_bytes())?;
        entry["platform"] = json!({"architecture": archive.architecture, "os": "linux"});
        manifests.push(entry);
    }
    let index = json!({"schemaVersion": 2, "mediaType": INDEX, "manifests": manifests});
    let mut entry = blob(INDEX, index.to_string().as_bytes())?;
    let digest = entry["digest"].as_str().unwrap_or_default().to_owned();
    entry["annotations"] = json!({"org.opencontainers.image.ref.name": tag});
    let top = json!({"schemaVersion": 2, "mediaType": INDEX, "manifests": [entry]});
    fs::write(dir.join("index.json"), top.to_string())?;
    fs::write(dir.join("oci-layout"), r#"{"imageLayoutVersion":"1.0.0"}"#)?;
    Ok(Written { digest, download_bytes_max })
}

/// Compresses a layer with gzip, without a time or a name, so that the result is reproducible.
fn compress(layer: &[u8]) -> Result<Vec<u8>> {
    let mut encoder = GzBuilder::new().write(Vec::new(), Compression::best());
    encoder.write_all(layer).context("compress a layer")?;
    encoder.finish().context("compress a layer")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::image::{Entry, ImageConfig};

    #[test]
    fn the_index_leads_to_the_image_of_each_processor() {
        let settings = ImageConfig {
            entrypoint: "/a",
            command: &[],
            variables: &[],
            starts_as_root: false,
            volumes: &[],
            ports: &[],
            about: ("a", "b"),
        };
        let variants = ["amd64", "arm64"].map(|architecture| {
            let program = Entry::program("a", architecture.as_bytes().to_vec());
            Archive::new(&[program], &settings, architecture).expect("an image")
        });
        let dir = tempfile::tempdir().expect("a directory");
        let written = write(dir.path(), "1.0", &variants).expect("a layout");
        assert_eq!(written, write(dir.path(), "1.0", &variants).expect("again"));

        let read = |digest: &Value| -> Value {
            let digest = digest.as_str().expect("a digest");
            let hex = digest.strip_prefix("sha256:").expect("SHA-256");
            let content = fs::read(dir.path().join("blobs/sha256").join(hex)).expect("a blob");
            assert_eq!(sha256::hex(&content), hex);
            serde_json::from_slice(&content).expect("JSON")
        };
        let top = fs::read(dir.path().join("index.json")).expect("index.json");
        let top: Value = serde_json::from_slice(&top).expect("JSON");
        let named = &top["manifests"][0];
        assert_eq!(named["annotations"]["org.opencontainers.image.ref.name"], "1.0");
        assert_eq!(named["digest"], written.digest);
        for (entry, variant) in
            read(&named["digest"])["manifests"].as_array().expect("a list").iter().zip(variants)
        {
            assert_eq!(entry["platform"]["architecture"], variant.architecture);
            let manifest = read(&entry["digest"]);
            assert_eq!(read(&manifest["config"]["digest"])["architecture"], variant.architecture);
        }
    }
}
