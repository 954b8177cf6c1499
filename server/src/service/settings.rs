//! Options and limits for clients, from zoo.cfg.

use crate::auth::Users;
use crate::config::{AuthConfig, ClientConfig};
use crate::ids::ServerId;
use crate::proto::Id;
use crate::tree::Watches;
use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use tracing::warn;

/// The longest superDigestFile that is read.
const DIGEST_BYTES_MAX: u64 = 1024;
/// The longest sasl.usersFile that is read, as for any file that the configuration names.
const USERS_BYTES_MAX: u64 = 1 << 20;

/// The sections of zoo.cfg that concern clients, and limits that have no key.
#[derive(Clone, Debug)]
pub struct Settings {
    /// This member's id, the top byte of the session ids that it creates.
    pub server_id: ServerId,
    /// tickTime, in milliseconds.
    pub tick_time_ms: i32,
    /// Connections, sessions and requests.
    pub client: ClientConfig,
    /// Authentication and authorisation.
    pub auth: AuthConfig,
    /// A connection with this many outstanding requests is not read from. Java has no such limit;
    /// its clients stay far below this one.
    pub connection_outstanding_limit: usize,
    /// The same in bytes; one request is always allowed. Java has no such limit.
    pub connection_outstanding_bytes: usize,
    /// A client is disconnected if more bytes of replies and events wait for it.
    pub output_bytes_max: usize,
    /// How long a client may take to open its session, in milliseconds.
    pub handshake_timeout_ms: u64,
    /// What `conf` prints, line by line: Java's key and the value.
    pub configuration: Vec<(String, String)>,
    /// zoo.cfg as it was at the start, without secrets.
    pub initial_configuration: String,
    /// The keys of zoo.cfg and of the command line with their values, without secrets.
    pub properties: Vec<(String, String)>,
    /// `metricsProvider.showNamespaces`.
    pub show_namespaces: Option<bool>,
}

impl Settings {
    /// The settings of a member. `conf` and the initial configuration are empty.
    #[must_use]
    pub fn new(
        server_id: ServerId,
        tick_time_ms: i32,
        client: ClientConfig,
        auth: AuthConfig,
    ) -> Self {
        Settings {
            server_id,
            tick_time_ms,
            connection_outstanding_limit: 4096,
            // This many bytes of small operations keep the leader's engine busy for 25 ms.
            connection_outstanding_bytes: (client.connection_bytes_max / 4).min(512 << 10),
            output_bytes_max: client.connection_bytes_max / 4,
            handshake_timeout_ms: 10_000,
            configuration: Vec::new(),
            initial_configuration: String::new(),
            properties: Vec::new(),
            show_namespaces: None,
            client,
            auth,
        }
    }

    pub(super) fn empty_watches(&self) -> Watches {
        let mut watches = Watches::with_limits(self.client.watches());
        let limits = self.client.limits.iter();
        for limit in limits.filter(|limit| limit.watches_per_session.is_some()) {
            watches.count_subtree(&limit.path);
        }
        watches
    }
}

impl Default for Settings {
    fn default() -> Self {
        const TICK_TIME_MS: i32 = 3000;
        let client = ClientConfig::default().with_tick(TICK_TIME_MS);
        Self::new(ServerId(0), TICK_TIME_MS, client, AuthConfig::default())
    }
}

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
    pub(super) fn user_of<'a>(&self, id: &'a Id) -> Option<&'a str> {
        match id.scheme.as_str() {
            "sasl" => Some(&id.id),
            "x509" if self.requires_user(&id.id) => id.id.strip_prefix("CN="),
            _ => None,
        }
    }
}

pub(super) fn read_users(path: &Path) -> io::Result<Vec<u8>> {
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
