//! Parses what the operator has stored in its objects. A value that exists and cannot be read is an error.

use super::{ObserveError, read_error};
use crate::certificates::{CertificateFacts, certificates_in};
use crate::objects::{LoginVersions, USERS_FILE, VERSIONS_FILE};
use k8s_openapi::api::core::v1::Secret;
use std::collections::BTreeMap;
use std::fmt::Display;

/// The part of an object that cannot be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unreadable {
    #[error(transparent)]
    Object(#[from] serde_json::Error),
    #[error("{key}: {problem}")]
    Value { key: String, problem: String },
}

impl Unreadable {
    fn value(key: &str, problem: impl Display) -> Self {
        Self::Value { key: key.to_owned(), problem: problem.to_string() }
    }

    /// The error of a pass. `what` names the object.
    pub(super) fn in_object(self, what: String) -> ObserveError {
        match self {
            Self::Object(error) => read_error(what)(kube::Error::SerdeError(error)),
            Self::Value { key, problem } => ObserveError::Unreadable { what, key, problem },
        }
    }
}

/// Parses an entry of a ConfigMap, or an annotation. None if there is none.
pub(super) fn parse<T, E: Display>(
    entries: Option<&BTreeMap<String, String>>,
    key: &str,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<Option<T>, Unreadable> {
    let text = entries.and_then(|entries| entries.get(key));
    text.map(|text| parse(text).map_err(|problem| Unreadable::value(key, problem))).transpose()
}

/// Parses an entry of a Secret. None if there is none. Errors reach the status, so `parse` must quote no secret.
pub(super) fn parse_secret<T, E: Display>(
    secret: &Secret,
    key: &str,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<Option<T>, Unreadable> {
    let Some(bytes) = secret.data.as_ref().and_then(|data| data.get(key)) else {
        return Ok(None);
    };
    let text = str::from_utf8(&bytes.0).map_err(|_| Unreadable::value(key, "it is not UTF-8"))?;
    parse(text).map(Some).map_err(|problem| Unreadable::value(key, problem))
}

/// The CAs' keys and certificates, by file name.
pub(super) fn authorities(secret: &Secret) -> Result<BTreeMap<String, String>, Unreadable> {
    pem_files(secret, |_, text| CertificateFacts::of(text).is_some())
}

/// The files that the members mount, by name. The trusted certificates may be the only copy of an older CA's.
/// A member's own certificate is issued again if it is damaged.
pub(super) fn certificates(secret: &Secret) -> Result<BTreeMap<String, String>, Unreadable> {
    pem_files(secret, |name, text| {
        !name.ends_with("-ca.pem") || text.is_empty() || !certificates_in(text).is_empty()
    })
}

fn pem_files(
    secret: &Secret,
    is_valid: fn(&str, &str) -> bool,
) -> Result<BTreeMap<String, String>, Unreadable> {
    let mut files = BTreeMap::new();
    for name in secret.data.iter().flat_map(BTreeMap::keys).filter(|name| name.ends_with(".pem")) {
        let text = parse_secret(secret, name, |text| {
            is_valid(name, text).then(|| text.to_owned()).ok_or("it has no valid certificate")
        })?;
        files.extend(text.map(|text| (name.clone(), text)));
    }
    Ok(files)
}

/// Checks the Secret with the members' logins, which has the only copy of some passwords.
pub(super) fn auth_secret(secret: Secret) -> Result<Secret, Unreadable> {
    parse_secret(&secret, USERS_FILE, |text| {
        let is_valid = |line: &str| line.is_empty() || line.starts_with('#') || line.contains('=');
        text.lines().all(is_valid).then_some(()).ok_or("a line is not NAME=PASSWORD")
    })?;
    parse_secret(&secret, VERSIONS_FILE, |text| serde_json::from_str::<LoginVersions>(text))?;
    Ok(secret)
}
