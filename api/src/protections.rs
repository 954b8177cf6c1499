//! zoo.cfg keys that can disable a protection, and the values that keep it on.

use serde_json::Value;

/// A protection that a zoo.cfg key can disable.
#[derive(Debug)]
pub struct Protection {
    /// The key.
    pub key: &'static str,
    /// The values that keep the protection on, in lower case.
    pub(crate) safe_values: &'static [&'static str],
    /// What happens without the protection.
    consequence: &'static str,
}

/// `spec.config` may set these keys, but not disable the protections.
pub const PROTECTIONS: [Protection; 4] = [
    Protection {
        key: "skipACL",
        safe_values: &["no", "false"],
        consequence: "this value lets every client read, change and delete every node, whatever its ACL says",
    },
    Protection {
        key: "forceSync",
        safe_values: &["yes", "true"],
        consequence: "with this value the server acknowledges writes before they are on disk, and a power \
                    failure loses them",
    },
    Protection {
        key: "allowSaslFailedClients",
        safe_values: &["false"],
        consequence: "this value gives access to clients with a wrong password",
    },
    Protection {
        key: "DigestAuthenticationProvider.enabled",
        safe_values: &["true"],
        consequence: "with this value the operator cannot log in as the superuser to change the membership",
    },
];

impl Protection {
    pub(crate) fn message(&self) -> String {
        format!("remove {} from config: {}", self.key, self.consequence)
    }
}

/// Returns why this setting is rejected, or None if it disables no protection. Upper and lower case
/// do not matter, nor does the prefix of Java's system properties.
pub fn disabled_protection(key: &str, value: &str) -> Option<String> {
    const PREFIX: &str = "zookeeper.";
    let lower = key.to_ascii_lowercase();
    let plain = lower.strip_prefix(PREFIX).unwrap_or(&lower);
    let protection =
        PROTECTIONS.iter().find(|protection| protection.key.eq_ignore_ascii_case(plain))?;
    let value = value.to_ascii_lowercase();
    (!protection.safe_values.contains(&value.as_str())).then(|| protection.message())
}

/// Checks the system properties (`-D KEY=VALUE`) that `spec.pod.overrides` sets for the container
/// named `container`. Returns why the first one that disables a protection is rejected, or None.
pub fn disabled_protection_in_overrides(overrides: &Value, container: &str) -> Option<String> {
    let containers = overrides["spec"]["containers"].as_array()?;
    let words = containers
        .iter()
        .filter(|given| given["name"] == container)
        .flat_map(|given| [&given["command"], &given["args"]])
        .filter_map(Value::as_array)
        .flatten()
        .filter_map(Value::as_str)
        .flat_map(str::split_whitespace);
    words
        .filter_map(|word| {
            let property = word.strip_prefix("-D").unwrap_or(word);
            property.trim_start_matches('=').split_once('=')
        })
        .find_map(|(key, value)| disabled_protection(key, value))
}
