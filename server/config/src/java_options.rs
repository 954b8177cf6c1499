//! Finds Java's system properties in the variables and scripts that start Apache's server.

use crate::error::ConfigError;
use crate::settings::without_prefix;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

/// Fails if a setting, such as a required login, would be lost: Apache's `zkEnv.sh` runs two scripts in
/// the directory of zoo.cfg, and Zabra does not. `define` has the properties that are set in another way.
///
/// # Errors
/// [`ConfigError`], which names the script and its properties.
pub fn check_scripts(dir: &Path, define: &[(String, String)]) -> Result<(), ConfigError> {
    for path in ["zookeeper-env.sh", "java.env"].map(|name| dir.join(name)) {
        let script = match fs::read(&path) {
            Ok(script) => script,
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            Err(source) => return Err(ConfigError::Unreadable { path, source }),
        };
        let mut keys = script_properties(&String::from_utf8_lossy(&script));
        keys.retain(|key| {
            !define.iter().any(|(set, _)| without_prefix(set) == without_prefix(key))
        });
        if !keys.is_empty() {
            let problem = format!(
                "sets {}, but Zabra runs no scripts; pass these options with -D, or in a container with JVMFLAGS",
                keys.join(", ")
            );
            return Err(ConfigError::Whole { place: path.display().to_string(), problem });
        }
    }
    Ok(())
}

/// The `-Dkey=value` options in `JVMFLAGS`, with which users of the official image set Java system
/// properties. Other JVM options are ignored.
pub(crate) fn system_properties(jvm_flags: &str) -> Vec<(String, String)> {
    jvm_flags
        .split_whitespace()
        .filter_map(|flag| flag.strip_prefix("-D"))
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

/// The names of the ZooKeeper and JAAS properties that a script sets, except those for Java's logging.
fn script_properties(script: &str) -> Vec<String> {
    const SERVER_PREFIXES: [&str; 7] = [
        "zookeeper.",
        "jute.",
        "readonlymode.",
        "znode.",
        "java.net.preferIPv6",
        "java.security.auth.",
        "java.security.krb5.",
    ];
    const LOGGING_PREFIXES: [&str; 2] = ["zookeeper.log.", "zookeeper.root.logger"];

    let has_prefix =
        |key: &str, prefixes: &[&str]| prefixes.iter().any(|prefix| key.starts_with(prefix));
    script
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'))
        .flat_map(|line| system_properties(&line.replace(['"', '\'', '='], " ")))
        .map(|(key, _)| key)
        .filter(|key| has_prefix(key, &SERVER_PREFIXES))
        .filter(|key| !has_prefix(key, &LOGGING_PREFIXES))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_properties_are_taken_from_the_jvms_options() {
        assert_eq!(
            system_properties("-Xmx1g -Dzookeeper.snapCount=7  -Dreadonlymode.enabled=true"),
            [
                ("zookeeper.snapCount".to_owned(), "7".to_owned()),
                ("readonlymode.enabled".to_owned(), "true".to_owned())
            ]
        );
    }
}
