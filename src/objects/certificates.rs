//! The Secrets with the certificates and with their authorities.

use super::{DesiredObject, Kind, metadata, to_json};
use crate::certificates::CertificateFiles;
use crate::spec::ValidCluster;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use serde_json::Value;
use std::collections::BTreeMap;

/// Reads the files from the existing Secrets.
pub fn certificate_files(
    authorities: Option<&Value>,
    certificates: Option<&Value>,
) -> CertificateFiles {
    let files = |secret: Option<&Value>| {
        let data = secret.and_then(|secret| secret["data"].as_object());
        let decoded = data.into_iter().flatten().filter_map(|(file, text)| {
            let bytes = STANDARD.decode(text.as_str()?).ok()?;
            Some((file.clone(), String::from_utf8(bytes).ok()?))
        });
        decoded.collect()
    };
    CertificateFiles { authorities: files(authorities), members: files(certificates) }
}

/// The Secrets for these files, in the order of writing: members must never have a certificate whose
/// authority is lost.
pub fn certificate_secrets(cluster: &ValidCluster, files: CertificateFiles) -> [DesiredObject; 2] {
    let secret = |kind: Kind, files: BTreeMap<String, String>| {
        let data = files.into_iter().map(|(file, text)| (file, ByteString(text.into_bytes())));
        DesiredObject {
            kind,
            name: kind.name(&cluster.name),
            body: Some(to_json(&Secret {
                metadata: metadata(cluster, kind),
                type_: Some("Opaque".to_owned()),
                data: Some(data.collect()),
                ..Default::default()
            })),
            existing: None,
        }
    };
    let CertificateFiles { authorities, members } = files;
    [secret(Kind::AuthoritySecret, authorities), secret(Kind::CertificateSecret, members)]
}
