//! Finds Java's system properties in the variables and scripts that start Apache's server.

use crate::error::ConfigError;
use crate::settings::without_prefix;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

/// The variables with options for the JVM. Later ones take precedence. Sources: the manual of `java`,
/// `zkServer.sh`, Debian's unit, and Kafka's `zookeeper-server-start.sh`.
const OPTION_VARIABLES: [&str; 8] = [
    "JAVA_TOOL_OPTIONS",
    "JDK_JAVA_OPTIONS",
    "JAVA_OPTS",
    "KAFKA_OPTS",
    "EXTRA_ARGS",
    "SERVER_JVMFLAGS",
    "JVMFLAGS",
    "_JAVA_OPTIONS",
];

/// The system properties in the variables of Apache's scripts and images, whose values `get` returns.
pub(crate) fn properties_in<T: AsRef<str>>(
    get: impl Fn(&str) -> Option<T>,
) -> Vec<(String, String)> {
    let values = OPTION_VARIABLES.into_iter().filter_map(get);
    values.flat_map(|value| system_properties(value.as_ref())).collect()
}

/// The settings that Apache's server would take from this process's variables. On a machine, these also
/// have other programs' properties.
#[must_use]
pub fn inherited_settings() -> Vec<(String, String)> {
    let get = |name: &str| Some(std::env::var_os(name)?.to_string_lossy().into_owned());
    properties_in(get).into_iter().filter(|(key, _)| is_setting(key)).collect()
}

/// Fails if a setting, such as a required login, would be lost: Apache's `zkEnv.sh` and Debian's unit
/// read scripts in the directory of zoo.cfg, and Zabra does not. `define` has the properties that are set in another way.
///
/// # Errors
/// [`ConfigError`], which names the script and its properties.
pub fn check_scripts(dir: &Path, define: &[(String, String)]) -> Result<(), ConfigError> {
    for path in ["zookeeper-env.sh", "java.env", "environment"].map(|name| dir.join(name)) {
        let script = match fs::read(&path) {
            Ok(script) => script,
            Err(error)
                if [ErrorKind::NotFound, ErrorKind::IsADirectory].contains(&error.kind()) =>
            {
                continue;
            }
            Err(source) => return Err(ConfigError::Unreadable { path, source }),
        };
        let mut keys = script_properties(&String::from_utf8_lossy(&script));
        keys.retain(|key| {
            !define.iter().any(|(set, _)| without_prefix(set) == without_prefix(key))
        });
        if !keys.is_empty() {
            let problem = format!(
                "sets {}, but Zabra runs no scripts; pass these options with -D, or in the variable JVMFLAGS",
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

/// Whether a system property is ZooKeeper's or JAAS's, and not for Java's logging.
fn is_setting(key: &str) -> bool {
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

    let has_prefix = |prefixes: &[&str]| prefixes.iter().any(|prefix| key.starts_with(prefix));
    has_prefix(&SERVER_PREFIXES) && !has_prefix(&LOGGING_PREFIXES)
}

/// The names of the settings in a script.
fn script_properties(script: &str) -> Vec<String> {
    script
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'))
        .flat_map(|line| system_properties(&line.replace(['"', '\'', '='], " ")))
        .map(|(key, _)| key)
        .filter(|key| is_setting(key))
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
