//! The files with the superuser's digest and with the users, which may change while a server runs.

use crate::auth::AuthConfig;
use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use tracing::warn;
use zk_auth::Users;
use zk_protocol::client::Id;

/// The longest superDigestFile that is read.
const DIGEST_BYTES_MAX: u64 = 1024;
/// The longest sasl.usersFile that is read, as for any file that the configuration names.
const USERS_BYTES_MAX: u64 = 1 << 20;

impl AuthConfig {
    /// The superuser's current digest. The file is read at every use: that is rare, and a mounted
    /// secret is one short line in memory.
    #[must_use]
    pub fn current_super_digest(&self) -> Option<Cow<'_, str>> {
        let Some(path) = &self.super_digest_file else {
            return self.super_digest.as_deref().map(Cow::Borrowed);
        };
        let mut text = String::new();
        let file = File::open(path).ok()?;
        file.take(DIGEST_BYTES_MAX).read_to_string(&mut text).ok()?;
        Some(Cow::Owned(text.trim().to_owned()))
    }

    /// The current SASL users, `None` if there can be none. The file is read at every use, as for
    /// the superuser's digest; a missing file adds no users.
    #[must_use]
    pub fn current_sasl_users(&self) -> Option<Cow<'_, Users>> {
        let Some(path) = &self.sasl_users_file else {
            return self.sasl_users.as_ref().map(Cow::Borrowed);
        };
        let mut users = self.sasl_users.clone().unwrap_or_default();
        match read_users(path) {
            Ok(bytes) => users.extend(Users::parse(&bytes)),
            Err(error) => {
                warn!(path = %path.display(), %error, "can't read sasl.usersFile: its users can't log in")
            }
        }
        Some(Cow::Owned(users))
    }

    /// Whether a client's certificate with this subject is an identity.
    #[must_use]
    pub fn accepts_subject(&self, subject: &str) -> bool {
        let is_user = |name| {
            let users = self.current_sasl_users();
            users.is_some_and(|users| users.password(name).is_some())
        };
        !self.requires_user(subject) || subject.strip_prefix("CN=").is_some_and(is_user)
    }

    fn requires_user(&self, subject: &str) -> bool {
        self.x509_users_only && self.x509_super_user.as_deref() != Some(subject)
    }

    /// The SASL user who must exist for a connection to keep this identity.
    #[must_use]
    pub fn user_of<'a>(&self, id: &'a Id) -> Option<&'a str> {
        match id.scheme.as_str() {
            "sasl" => Some(&id.id),
            "x509" if self.requires_user(&id.id) => id.id.strip_prefix("CN="),
            _ => None,
        }
    }
}

/// Reads `sasl.usersFile`.
///
/// # Errors
/// The system's error, or [`io::ErrorKind::FileTooLarge`].
pub fn read_users(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(USERS_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > USERS_BYTES_MAX {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_superuser_digest_file_is_read_at_every_use_and_a_missing_one_admits_nobody() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("superDigest");
        let settings =
            AuthConfig { super_digest_file: Some(file.clone()), ..AuthConfig::default() };
        assert_eq!(settings.current_super_digest(), None);
        for digest in ["super:a", "super:b"] {
            std::fs::write(&file, format!("{digest}\n")).unwrap();
            assert_eq!(settings.current_super_digest().as_deref(), Some(digest));
        }
    }

    #[test]
    fn a_certificate_is_useless_once_its_user_is_removed() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("users");
        std::fs::write(&file, "alice=one\n").unwrap();
        let mut settings =
            AuthConfig { sasl_users_file: Some(file.clone()), ..AuthConfig::default() };
        assert!(settings.accepts_subject("CN=bob"));
        let alice = Id::new("x509", "CN=alice");
        assert_eq!(settings.user_of(&alice), None);
        settings.x509_users_only = true;
        assert_eq!(settings.user_of(&alice), Some("alice"));
        assert!(settings.accepts_subject("CN=alice"));
        for other in ["CN=bob", "alice", "CN=alice,O=Example"] {
            assert!(!settings.accepts_subject(other), "{other}");
        }
        std::fs::write(&file, "carol=one\n").unwrap();
        assert!(!settings.accepts_subject("CN=alice"));
    }

    #[test]
    fn the_users_file_is_read_at_every_use_and_a_missing_or_too_long_one_adds_nobody() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("users");
        let mut carol = Users::default();
        carol.insert("carol", "c");
        let settings = AuthConfig {
            sasl_users: Some(carol),
            sasl_users_file: Some(file.clone()),
            ..AuthConfig::default()
        };
        let count = || settings.current_sasl_users().unwrap().len();
        assert_eq!(count(), 1);
        std::fs::write(&file, "alice=one\nbob=two\ncarol=three\n").unwrap();
        let users = settings.current_sasl_users().unwrap();
        assert_eq!(users.len(), 3);
        assert_eq!(users.password("carol"), Some("three"));
        std::fs::write(&file, vec![b'\n'; (USERS_BYTES_MAX + 1) as usize]).unwrap();
        assert_eq!(count(), 1);
        assert!(AuthConfig::default().current_sasl_users().is_none());
    }
}
