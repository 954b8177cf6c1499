//! The JAAS file, which has the SASL users of both clients and members.

use crate::error::ConfigError;
use crate::settings::{RawSettings, read_file};
use std::path::Path;
use zk_auth::jaas::{self, Section};

/// The sections of the JAAS file.
pub(crate) fn read_jaas_file(path: Option<&str>) -> Result<Vec<Section>, ConfigError> {
    let Some(path) = path else {
        return Ok(Vec::new());
    };
    let path = path.strip_prefix("file:").unwrap_or(path);
    let text = read_file(Path::new(path))?;
    jaas::parse(&String::from_utf8_lossy(&text)).map_err(|error| ConfigError::Whole {
        place: format!("{path}:{}", error.line),
        problem: error.problem,
    })
}

/// Finds a section for logins between members by its name. Fails if the section uses Kerberos.
pub(crate) fn find_section<'a>(
    settings: &RawSettings,
    jaas: &'a [Section],
    name: &str,
) -> Result<Option<&'a Section>, ConfigError> {
    let section = jaas.iter().find(|section| section.name == name);
    if section.is_some_and(Section::uses_kerberos) {
        return Err(settings.wrong(
            "java.security.auth.login.config",
            format!("section {name} uses Kerberos, which Zabra does not support between members; use sslQuorum or DigestLoginModule"),
        ));
    }
    Ok(section)
}
