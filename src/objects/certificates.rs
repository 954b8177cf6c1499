//! The Secrets with the certificates and with their authorities.

use super::{DesiredObject, Kind, metadata, to_json};
use crate::certificates::CertificateFiles;
use crate::spec::ValidCluster;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use std::collections::BTreeMap;

/// The Secrets for these files, in the order of writing: members must never have a certificate whose
/// authority is lost.
pub(crate) fn certificate_secrets(
    cluster: &ValidCluster,
    files: CertificateFiles,
) -> [DesiredObject; 2] {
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
