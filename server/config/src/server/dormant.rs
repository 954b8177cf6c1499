//! Settings that take effect in Zabra, but that Apache's server ignores in this place or form.
//! `apache_tests` compares this with its code.

use super::ServerConfig;
use crate::apache::{FILE_KEYS, is_among};
use crate::key::KeyInfo;
use crate::settings::{RawSettings, Setting};

/// System properties without the prefix, which zoo.cfg therefore can't set.
const BARE_PROPERTIES: &str = "java.net.* java.security.auth.login.config java.security.krb5.* \
    jute.maxbuffer readonlymode.enabled znode.container.*";

/// Source: `ZKDatabase.java` DEFAULT_COMMIT_LOG_COUNT.
const COMMIT_LOG_COUNT_MIN: usize = 500;

/// Warns about the settings that have an effect here, but none on Apache's server. A configuration
/// may have had them for years.
pub(super) fn warn_of_dormant_settings(
    settings: &mut RawSettings,
    config: &ServerConfig,
    keys: &[KeyInfo],
) {
    let is_ours = |key: &str| {
        is_among(key, "limit.* sasl.user.*")
            || keys.iter().any(|info| info.only_here && info.name == key)
    };
    let mut warnings = Vec::new();
    for (key, setting) in settings.known().filter(|(key, _)| !is_ours(key)) {
        if let Some(need) =
            missing_form(key, setting).or_else(|| unmet_condition(key, settings, config))
        {
            let problem = format!(
                "takes effect here, but Apache's server ignores it: that server needs {need}"
            );
            warnings.push(setting.wrong(problem).to_string());
        }
    }
    settings.warnings.append(&mut warnings);
}

/// How the key must be set for Apache's server to read it. `None` if the setting needs no warning.
fn missing_form(key: &str, setting: &Setting) -> Option<String> {
    let (is_bare, is_file_key) = (is_among(key, BARE_PROPERTIES), is_among(key, FILE_KEYS));
    let has_prefix = setting.key != key;
    let is_read = match (setting.is_in_file(), has_prefix) {
        (true, true) => false,
        (true, false) => !is_bare,
        (false, true) => !(is_bare || is_file_key) || key == "multiAddress.enabled",
        // The operator gives each group of members its directory like this.
        (false, false) if key == "dataLogDir" => return None,
        (false, false) => is_bare || key == "fsync.warningthresholdms",
    };
    (!is_read)
        .then(|| if is_bare { format!("the option -D{key}") } else { format!("{key} in zoo.cfg") })
}

/// What Apache's server needs to use the key's value, if the configuration lacks it.
fn unmet_condition(key: &str, settings: &RawSettings, config: &ServerConfig) -> Option<String> {
    let has_netty =
        || settings.value("serverCnxnFactory").is_some_and(|class| class.contains("Netty"));
    match key {
        // Source: `AdminServerFactory.java`.
        "admin.enableServer" if !config.admin.enabled && settings.value(key) != Some("false") => {
            Some("`false` in lower case".into())
        }
        "client.portUnification" if config.tls.client_port_unification && !has_netty() => {
            Some("Netty as its serverCnxnFactory".into())
        }
        "commitLogCount" if config.storage.commit_log_count < COMMIT_LOG_COUNT_MIN => {
            Some(format!("at least {COMMIT_LOG_COUNT_MIN}"))
        }
        _ => None,
    }
}
