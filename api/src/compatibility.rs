//! `spec.compatibility`. The doc comments are what `kubectl explain` prints.

// The derive macros generate private copies of these public types.
#![allow(unreachable_pub)]

use crate::adoption::AccessLists;
use crate::common::SecretKeyRef;
use crate::rules;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What the volumes and the clients of an adopted ensemble rely on.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Compatibility {
    /// Where the files are on the volumes, and who owns them. Immutable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volumes: Option<VolumeLayout>,
    /// Labels by which other objects select the pods. Unlike `pod.labels`, they replace the operator's
    /// labels of app.kubernetes.io.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod_labels: Option<BTreeMap<String, String>>,
    /// Port of the members' metrics, at which existing monitors scrape them. Defaults to 7000.
    #[schemars(range(min = 1024, max = 65535))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metrics_port: Option<i32>,
    /// Whether the members check access lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access_lists: Option<AccessLists>,
    /// The port and the certificates that existing clients expect for TLS.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_tls: Option<InheritedClientTls>,
}

/// The port and the certificates that existing clients expect for TLS.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct InheritedClientTls {
    /// Port for clients with TLS, in the pods and in all Services. Defaults to 2281.
    #[schemars(range(min = 1024, max = 65535))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<i32>,
    /// The members' key and certificate for that port. The operator does not renew them.
    /// `tls.clients.issuerRef` and `tls.clients.secretRef` take precedence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_store: Option<Store>,
    /// More CAs, besides the operator's. A client with a certificate of one of them is logged in under
    /// the certificate's subject. Then a change of a user's password no longer revokes its certificate,
    /// and no certificate satisfies `auth.requireAuthentication`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trust_store: Option<Store>,
    /// Whether members ask clients for a certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_certificates: Option<ClientCertificates>,
}

/// Whether members ask clients for a certificate. Ignored: they do not. Optional: clients may present
/// one. Required: clients on the port for TLS must present one. Defaults to Optional.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum ClientCertificates {
    /// `ssl.clientAuth=none`.
    Ignored,
    /// `ssl.clientAuth=want`.
    #[default]
    Optional,
    /// `ssl.clientAuth=need`.
    Required,
}

/// A key store or a trust store in a Secret.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Store {
    /// Entry of a Secret with the store, in the format JKS, PKCS#12 or PEM. Without a key, the Secret
    /// has the entries of the type `kubernetes.io/tls`: `tls.key` and `tls.crt` are the key store, and
    /// the first certificate in `ca.crt` is the trust store.
    pub secret_ref: SecretKeyRef,
    /// Entry of a Secret (by default `password`) with the store's password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password_secret_ref: Option<SecretKeyRef>,
    /// The store's password, if it is no secret. `passwordSecretRef` takes precedence.
    #[schemars(length(max = 1024))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
}

impl Store {
    /// The Secrets with the store and with its password.
    pub fn secret_names(&self) -> impl Iterator<Item = &str> {
        let entries = [&self.secret_ref].into_iter().chain(&self.password_secret_ref);
        entries.map(|entry| entry.name.as_str())
    }
}

/// Where the files are on the volumes, and who owns them.
#[derive(Clone, Debug, Default, Deserialize, KubeSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct VolumeLayout {
    /// Path of the data on the data volume. Defaults to the volume's top.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::path_stays_on_the_volume())]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_sub_path: Option<String>,
    /// How the names of the voters' claims for `storage.log` begin: `data-log` or `datalog`. Defaults to
    /// `data-log`.
    #[schemars(length(max = 8), pattern("^data-?log$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_claim_prefix: Option<String>,
    /// Ids with which the server runs, unless Kubernetes assigns them. Defaults to 10001 for each.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<FileOwner>,
}

/// Ids in a pod's security context.
#[derive(Clone, Copy, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FileOwner {
    /// The pods' `runAsUser`.
    #[schemars(range(min = 1))]
    pub user: i64,
    /// The pods' `runAsGroup`.
    #[schemars(range(min = 0))]
    pub group: i64,
    /// The pods' `fsGroup`.
    #[schemars(range(min = 0))]
    pub fs_group: i64,
}
