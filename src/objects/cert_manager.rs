//! The Certificate by which the operator requests a certificate from cert-manager.

use super::{DesiredObject, Kind, metadata, with_applied_hash};
use crate::spec::{ClientCertificateSource, ValidCluster};
use serde_json::json;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The Certificate for these hosts. Without a body if the spec names no issuer.
///
/// The key is cert-manager's default, an RSA key of 2048 bits: issuers such as Vault refuse others
/// unless they are configured for them. Vault's default role also requires a common name.
pub(crate) fn certificate(cluster: &ValidCluster, hosts: &BTreeSet<String>) -> DesiredObject {
    let kind = Kind::Certificate;
    let name = kind.name(&cluster.name);
    let body = match &cluster.client_certificate {
        ClientCertificateSource::Operator
        | ClientCertificateSource::Secret(_)
        | ClientCertificateSource::KeyStore(_) => None,
        ClientCertificateSource::Issuer { name: issuer, kind: issuer_kind, group } => {
            let (addresses, names): (Vec<&String>, Vec<&String>) =
                hosts.iter().partition(|host| host.parse::<IpAddr>().is_ok());
            Some(with_applied_hash(json!({
                "metadata": metadata(cluster, kind),
                "spec": {
                    "secretTemplate": cluster.metadata,
                    "secretName": name,
                    "issuerRef": {"name": issuer, "kind": issuer_kind, "group": group},
                    "commonName": Kind::ClientService.name(&cluster.name),
                    "dnsNames": names,
                    "ipAddresses": addresses,
                    "usages": ["digital signature", "server auth"],
                    "privateKey": {"rotationPolicy": "Always"},
                },
            })))
        }
    };
    DesiredObject { kind, name, body, existing: None }
}
