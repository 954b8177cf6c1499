//! What a member reports about its keytab. The report has no key material.

use serde::{Deserialize, Serialize};

/// The keytab that a member uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KerberosReport {
    /// The keys of the principals that the member accepts tickets for.
    pub keys: Vec<KeyReport>,
    /// Why the file could not be read again. The member keeps its previous keys.
    pub error: Option<String>,
    /// Whether clients can log in without TLS, so that others can record their logins.
    #[serde(default)]
    pub accepts_plaintext: bool,
}

/// One entry of a keytab.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KeyReport {
    /// Such as `zookeeper/zk1.example.com@EXAMPLE.COM`.
    pub principal: String,
    /// The key version number (kvno).
    pub version: u32,
    /// The encryption type, as `klist -e` names it.
    pub cipher: String,
    /// Whether the server implements that type.
    pub supported: bool,
}
