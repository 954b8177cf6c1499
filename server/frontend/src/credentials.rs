//! The superuser's digest, the users' passwords and the keytab. Their files may change at any time.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use tracing::{info, warn};
use zk_admin_api::kerberos::{KerberosReport, KeyReport};
use zk_admin_api::member::LoginOutcome;
use zk_auth::users::file_version;
use zk_auth::{Users, serial};
use zk_config::AuthConfig;
use zk_kerberos::Keytab;
use zk_protocol::client::Id;
use zk_protocol::tenant::Tenant;

/// As for any file that the configuration names.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The content of a file, or why it is unreadable. `None` if no file is configured.
type Content = Option<Result<Vec<u8>, String>>;

/// One reading of the superuser's file, `sasl.usersFile` and the keytab.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct CredentialFiles {
    superuser: Content,
    users: Content,
    keytab: Content,
}

impl CredentialFiles {
    pub(crate) fn read(config: &AuthConfig) -> Self {
        let read =
            |path: &Path| read_file(path).map_err(|error| format!("{}: {error}", path.display()));
        CredentialFiles {
            superuser: config.superuser_file().map(read),
            users: config.sasl_users_file.as_deref().map(read),
            keytab: config.kerberos.as_ref().map(|kerberos| read(&kerberos.keytab)),
        }
    }
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    Ok(bytes)
}

/// The file's bytes. `None` if no file is configured, or if it is unreadable, which is logged.
fn readable(content: &Content) -> Option<&[u8]> {
    let report = |error| warn!(%error, "can't read a file with passwords: the previous passwords stay valid");
    content.as_ref()?.as_deref().map_err(report).ok()
}

/// What logins are checked against.
pub struct Credentials {
    /// The version in the first line of `sasl.usersFile`.
    pub users_version: Option<u64>,
    /// Grows with each change of the files.
    pub(crate) generation: u32,
    /// The superuser's `name:hash`.
    pub super_digest: Option<String>,
    /// `None`: SASL is off.
    pub(crate) users: Option<Users>,
    pub(crate) keytab: Keytab,
    keytab_error: Option<String>,
    pub(crate) files: CredentialFiles,
    /// See [`Credentials::password_logins`].
    logins: Mutex<BTreeMap<String, LoginOutcome>>,
}

impl Credentials {
    /// The credentials at the start: those in the configuration, and those in the files that it
    /// names.
    pub(crate) fn load(config: &AuthConfig) -> Self {
        let without_users = config.sasl_users_file.as_ref().map(|_| Users::default());
        let super_digest =
            if config.super_digest_file.is_none() { config.super_digest.clone() } else { None };
        let configured = Credentials {
            users_version: None,
            generation: 0,
            super_digest,
            users: config.sasl_users.clone().or(without_users),
            keytab: Keytab::default(),
            keytab_error: None,
            files: CredentialFiles::default(),
            logins: Mutex::default(),
        };
        configured.with_files(config, CredentialFiles::read(config))
    }

    /// The next generation of the credentials, from a new reading of the files. For an unreadable
    /// file the previous credentials stay, because clients do not repeat a refused login.
    pub(crate) fn with_files(&self, config: &AuthConfig, files: CredentialFiles) -> Self {
        let superuser = readable(&files.superuser).map(zk_protocol::text::value);
        let super_digest = match superuser.as_deref() {
            Some("") => None,
            Some(digest) if config.super_digest_file.is_some() => Some(digest.to_owned()),
            Some(password) => Some(config.digest_algorithm.id_of(&format!("super:{password}"))),
            None => self.super_digest.clone(),
        };
        let (users, users_version) = match readable(&files.users) {
            Some(bytes) => {
                let mut users = config.sasl_users.clone().unwrap_or_default();
                users.extend(Users::parse(bytes));
                (Some(users), file_version(bytes))
            }
            None => (self.users.clone(), self.users_version),
        };
        let (keytab, keytab_error) = match self.parse_changed_keytab(config, &files) {
            None => (self.keytab.clone(), self.keytab_error.clone()),
            Some(Ok(keytab)) => {
                info!(keys = keytab.entries.len(), "loaded the keytab");
                (keytab, None)
            }
            Some(Err(error)) => {
                warn!(%error, "can't use the keytab: any previous keys stay valid");
                (self.keytab.clone(), Some(error))
            }
        };
        let generation = self.generation + 1;
        Credentials {
            users_version,
            generation,
            super_digest,
            users,
            keytab,
            keytab_error,
            files,
            logins: Mutex::default(),
        }
    }

    /// How the logins with these passwords have ended. The operator stops an adoption by it.
    pub fn password_logins(&self) -> BTreeMap<String, LoginOutcome> {
        self.logins.lock().clone()
    }

    /// Records the login of an existing user. Only the operator's file has a version; elsewhere the
    /// record would only tell strangers which users exist.
    pub(crate) fn record_login(&self, user: &str, outcome: LoginOutcome) {
        if self.users_version.is_some() && Tenant::of_user(user).is_none() {
            let mut logins = self.logins.lock();
            let best = logins.entry(user.to_owned()).or_insert(outcome);
            *best = outcome.max(*best);
        }
    }

    /// Parses the keytab in `files`. `None` if Kerberos is off, or the file has not changed.
    fn parse_changed_keytab(
        &self,
        config: &AuthConfig,
        files: &CredentialFiles,
    ) -> Option<Result<Keytab, String>> {
        let kerberos = config.kerberos.as_ref()?;
        if files.keytab == self.files.keytab {
            return None;
        }

        let contents = files.keytab.clone()?;
        Some(contents.and_then(|bytes| {
            Keytab::parse(&bytes, &kerberos.principal)
                .map_err(|error| format!("{} {error}", kerberos.keytab.display()))
        }))
    }

    /// Describes the keys in use, and why the keytab is unusable if it is. `None` if Kerberos is
    /// off.
    #[must_use]
    pub fn kerberos_report(&self, config: &AuthConfig) -> Option<KerberosReport> {
        Some(KerberosReport {
            accepts_plaintext: config.kerberos.as_ref()?.accepts_plaintext,
            keys: key_reports(&self.keytab).collect(),
            error: self.keytab_error.clone(),
        })
    }

    /// The password or digest that an identity depends on. One from Kerberos has none, until a new
    /// user gets its name.
    pub(crate) fn secret_of(&self, config: &AuthConfig, id: &Id) -> Option<&str> {
        let user = match id.scheme.as_str() {
            "digest" => return self.super_digest.as_deref().filter(|digest| *digest == id.id),
            "sasl" => id.id.as_str(),
            "x509" if requires_user(config, &id.id) => id.id.strip_prefix("CN=")?,
            _ => return None,
        };
        self.password(user)
    }

    pub(crate) fn password(&self, user: &str) -> Option<&str> {
        self.users.as_ref()?.password(user)
    }

    /// Checks a certificate of a trusted authority. The error completes a sentence about it.
    pub(crate) fn check_certificate(
        &self,
        config: &AuthConfig,
        id: &Id,
        serial: &[u8],
    ) -> Result<(), &'static str> {
        match self.secret_of(config, id) {
            None if requires_user(config, &id.id) => Err("names no user"),
            Some(password) if serial::matches(serial, password) == Some(false) => Err(
                "was issued for another password of this user: the certificate is revoked, or this member does not have the new password yet",
            ),
            _ => Ok(()),
        }
    }
}

fn key_reports(keytab: &Keytab) -> impl Iterator<Item = KeyReport> {
    keytab.entries.iter().map(|entry| KeyReport {
        principal: entry.principal.to_string(),
        version: entry.version,
        cipher: entry.cipher.to_string(),
        supported: entry.cipher.is_supported(),
    })
}

/// Whether a certificate with this subject is accepted only if it names an existing user.
fn requires_user(config: &AuthConfig, subject: &str) -> bool {
    config.x509_users_only && config.x509_super_user.as_deref() != Some(subject)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_missing_or_too_long_file_changes_no_password() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("users");
        let config = AuthConfig { sasl_users_file: Some(file.clone()), ..AuthConfig::default() };
        let mut credentials = Credentials::load(&config);
        assert_eq!(credentials.users, Some(Users::default()));
        let mut expect_alice = || {
            credentials = credentials.with_files(&config, CredentialFiles::read(&config));
            assert_eq!(credentials.users, Some(Users::parse(b"alice=one")));
            assert_eq!(credentials.users_version, Some(7));
        };
        fs::write(&file, "# version 7\nalice=one\n").unwrap();
        expect_alice();
        fs::write(&file, vec![b'\n'; FILE_BYTES_MAX as usize + 1]).unwrap();
        expect_alice();
        fs::remove_file(&file).unwrap();
        expect_alice();
    }
}
