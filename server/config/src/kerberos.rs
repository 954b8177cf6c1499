//! Logins of clients by Kerberos: the JAAS module, krb5.conf, and the keys about names.

use crate::error::ConfigError;
use crate::key::{flag, path, section, text};
use crate::settings::{RawSettings, read_file};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use zk_auth::jaas::Section;
use zk_kerberos::{Keytab, Naming};

const SYSTEM_FILE: &str = "/etc/krb5.conf";
const DEFAULT_SKEW_S: u32 = 300;
const INCLUDE_DEPTH_MAX: usize = 3;

section! {
    /// Kerberos.
    pub(crate) struct KerberosKeys {
        /// Rules that turn a Kerberos principal into an identity.
        rules: String = text("security.auth_to_local", "DEFAULT");
        /// Leaves `/HOST` out of the identity of a principal to which a rule applies.
        removes_host: bool = flag("kerberos.removeHostFromPrincipal", false);
        /// The same for `@REALM`.
        removes_realm: bool = flag("kerberos.removeRealmFromPrincipal", false);
        /// Realm of the rule `DEFAULT`. Without it, `default_realm` of krb5.conf counts, and then the
        /// realm of the server's keys, if they have only one.
        realm: Option<String> = text("java.security.krb5.realm", "").optional();
        /// File from which the server takes `default_realm` and `clockskew`.
        file: Option<PathBuf> = path("java.security.krb5.conf").optional().default_text(SYSTEM_FILE);
    }
}

/// Logins of clients by Kerberos.
#[derive(Clone, Debug, PartialEq)]
pub struct KerberosConfig {
    /// The file with the server's keys.
    pub keytab: PathBuf,
    /// The server's principal. `*`: any principal of the keytab.
    pub principal: String,
    /// How the principals of clients become identities.
    pub naming: Naming,
    /// By how many seconds clocks may differ.
    pub skew_s: u32,
}

impl KerberosConfig {
    /// For the start of a server. Other commands need no keys, and may not be allowed to read them.
    ///
    /// # Errors
    /// If the keytab has no usable key for a named principal. With `*`, the keys may come later.
    pub fn check_keytab(&self) -> Result<(), ConfigError> {
        if self.principal == "*" {
            return Ok(());
        }
        let keytab = Keytab::parse(&read_file(&self.keytab)?, &self.principal);
        keytab.map(drop).map_err(|error| ConfigError::Whole {
            place: self.keytab.display().to_string(),
            problem: error.to_string(),
        })
    }
}

/// `None` unless the clients' section of the JAAS file uses Kerberos.
pub(crate) fn read(
    settings: &mut RawSettings,
    section: Option<&Section>,
) -> Result<Option<KerberosConfig>, ConfigError> {
    let keys = KerberosKeys::read(settings)?;
    let Some(section) = section.filter(|section| section.uses_kerberos()) else {
        return Ok(None);
    };
    let wrong = |problem: &str| {
        let problem = format!("section {}: {problem}", section.name);
        settings.wrong("java.security.auth.login.config", problem)
    };
    let (keytab, principal) = section.keytab_and_principal().map_err(wrong)?;
    let keytab = ["FILE:", "file:"].iter().find_map(|it| keytab.strip_prefix(it)).unwrap_or(keytab);
    let mut defaults = BTreeMap::new();
    let file = keys.file.as_deref().unwrap_or(Path::new(SYSTEM_FILE));
    if keys.file.is_some() || file.exists() {
        read_libdefaults(file, 0, &mut defaults)?;
    }
    let skew_s = defaults.get("clockskew").map_or(Some(DEFAULT_SKEW_S), |text| seconds(text));
    let skew_s = skew_s.ok_or_else(|| ConfigError::Whole {
        place: file.display().to_string(),
        problem: "clockskew must be a number of seconds".to_owned(),
    })?;
    let naming = Naming {
        rules: keys.rules.parse().map_err(|it| settings.wrong("security.auth_to_local", it))?,
        default_realm: keys.realm.filter(|it| !it.is_empty()).or(defaults.remove("default_realm")),
        removes_host: keys.removes_host
            && is_lower_case(settings, "kerberos.removeHostFromPrincipal"),
        removes_realm: keys.removes_realm
            && is_lower_case(settings, "kerberos.removeRealmFromPrincipal"),
    };
    Ok(Some(KerberosConfig { keytab: keytab.into(), principal: principal.into(), naming, skew_s }))
}

/// Apache's server reads `True` as false here, and existing access lists depend on that.
fn is_lower_case(settings: &mut RawSettings, key: &str) -> bool {
    let is_lower_case = settings.value(key) == Some("true");
    if !is_lower_case {
        settings.warn(key, "has no effect, as on Apache's server: it needs `true` in lower case");
    }
    is_lower_case
}

fn seconds(text: &str) -> Option<u32> {
    let mut units = [("", 1), ("s", 1), ("m", 60), ("h", 3600)].into_iter();
    units.find_map(|(unit, factor)| {
        text.strip_suffix(unit)?.parse::<u32>().ok()?.checked_mul(factor)
    })
}

/// Collects the section `[libdefaults]`. The first value of a key counts. Source: krb5.conf(5).
fn read_libdefaults(
    file: &Path,
    depth: usize,
    values: &mut BTreeMap<String, String>,
) -> Result<(), ConfigError> {
    let (mut is_inside, mut braces) = (false, 0);
    for line in String::from_utf8_lossy(&read_file(file)?).lines().map(str::trim) {
        match line.split_once('=').map(|(key, value)| (key.trim(), value.trim())) {
            _ if line.starts_with(['#', ';']) => {}
            _ if line.starts_with('[') => {
                (is_inside, braces) = (line.starts_with("[libdefaults]"), 0)
            }
            _ if line.ends_with('{') => braces += 1,
            _ if line.starts_with('}') => braces -= 1,
            Some((key, value)) if is_inside && braces == 0 => {
                values.entry(key.to_owned()).or_insert_with(|| value.trim_matches('"').to_owned());
            }
            None if depth < INCLUDE_DEPTH_MAX => {
                for file in included_files(line) {
                    read_libdefaults(&file, depth + 1, values)?;
                }
            }
            _ => {}
        }
    }
    Ok(())
}

fn included_files(line: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    match line.split_once(char::is_whitespace) {
        Some(("include", file)) => files.push(PathBuf::from(file.trim())),
        Some(("includedir", dir)) => {
            for entry in std::fs::read_dir(dir.trim()).into_iter().flatten().flatten() {
                let name = entry.file_name().to_string_lossy().into_owned();
                let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
                if is_plain || (name.ends_with(".conf") && !name.starts_with('.')) {
                    files.push(entry.path());
                }
            }
        }
        _ => {}
    }
    files.retain(|file| file.is_file());
    files.sort();
    files
}
