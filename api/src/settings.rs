//! The keys of zoo.cfg that `spec.config` may have.

use crate::protections::disabled_protection;
use crate::rules::{
    CONFIG_VALUE_LENGTH_MAX, NUMBER_RANGES, RESERVED_KEYS, RESERVED_PREFIXES, SECRET_PREFIXES,
    TLS_KEYS, TLS_PREFIXES,
};
use serde_json::Value;

/// Values of keys that the spec does not set.
pub const DEFAULT_CONFIG: [(&str, &str); 6] = [
    ("audit.enable", "true"),
    ("autopurge.purgeInterval", "24"),
    ("autopurge.snapRetainCount", "3"),
    ("initLimit", "10"),
    ("syncLimit", "5"),
    ("tickTime", "2000"),
];

/// Checks one entry of `spec.config`, and returns its value as zoo.cfg has it.
///
/// # Errors
/// A sentence that tells the resource's author what to change.
pub fn check_setting(key: &str, value: &Value) -> Result<String, String> {
    let lower = key.to_ascii_lowercase();
    if key.is_empty() || !key.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c)) {
        return Err(format!(
            "config has the invalid key '{}': use letters, digits, '.', '_' and '-' only",
            key.escape_default()
        ));
    }
    if RESERVED_KEYS.iter().any(|reserved| reserved.eq_ignore_ascii_case(key))
        || RESERVED_PREFIXES.iter().any(|prefix| lower.starts_with(prefix))
    {
        return Err(format!("remove {key} from config: the operator sets it"));
    }
    if TLS_KEYS.iter().any(|tls| tls.eq_ignore_ascii_case(key))
        || TLS_PREFIXES.iter().any(|prefix| lower.starts_with(prefix))
    {
        return Err(format!(
            "remove {key} from config: the operator sets up TLS; spec.tls has its options"
        ));
    }
    if SECRET_PREFIXES.iter().any(|prefix| lower.starts_with(&prefix.to_ascii_lowercase())) {
        return Err(format!(
            "remove {key} from config, where everyone can read it: name a Secret in auth.users"
        ));
    }
    if lower.starts_with("zookeeper.") {
        return Err(format!("write {key} in config without its prefix 'zookeeper.'"));
    }
    if let Some((exact, _)) =
        DEFAULT_CONFIG.iter().find(|(known, _)| known.eq_ignore_ascii_case(key))
        && *exact != key
    {
        return Err(format!("write {exact} instead of {key} in config: keys are case-sensitive"));
    }
    let value = match value {
        Value::String(text) => text.trim().to_owned(),
        Value::Number(_) | Value::Bool(_) => value.to_string(),
        _ => return Err(format!("set config.{key} to a text, a number or a boolean")),
    };
    if value.len() > CONFIG_VALUE_LENGTH_MAX as usize || value.contains(['\n', '\r', '\\']) {
        return Err(format!(
            "config.{key} must be one line of at most {CONFIG_VALUE_LENGTH_MAX} bytes without a backslash"
        ));
    }
    if let Some(sentence) = disabled_protection(key, &value) {
        return Err(sentence);
    }
    if let Some(range) = NUMBER_RANGES.iter().find(|range| range.key == key)
        && !value.parse().is_ok_and(|number| (range.min..=range.max).contains(&number))
    {
        return Err(range.message());
    }
    Ok(value)
}
