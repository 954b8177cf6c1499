//! Validation of `spec.config` by the API server, as a ValidatingAdmissionPolicy.
//!
//! The values are strings, numbers or booleans. A CRD's schema has no type for that, and its rules
//! cannot read a field without a type.

use super::names::GROUP;
use super::protections::PROTECTIONS;
use super::rules::{
    CONFIG_VALUE_LENGTH_MAX, KNOWN_KEYS, NUMBER_RANGES, RESERVED_KEYS, RESERVED_PREFIXES,
    SECRET_PREFIXES, TLS_KEYS, TLS_PREFIXES,
};
use serde_json::{Value, json};

const CONFIG: &str = "object.spec.config";

/// A policy with the fields of `spec`, for each creation and update of a resource.
pub(super) fn policy(name: &str, group: &str, resource: &str, mut spec: Value) -> Value {
    // With its defaults: the field is atomic, so a second server-side apply would conflict.
    spec["matchConstraints"] = json!({
        "matchPolicy": "Equivalent", "namespaceSelector": {}, "objectSelector": {},
        "resourceRules": [{
            "apiGroups": [group], "apiVersions": ["*"], "resources": [resource],
            "operations": ["CREATE", "UPDATE"], "scope": "*",
        }],
    });
    object("ValidatingAdmissionPolicy", name, &spec)
}

/// Enforces the policy of this name in all namespaces.
pub(super) fn binding(name: &str) -> Value {
    let spec = json!({"policyName": name, "validationActions": ["Deny"]});
    object("ValidatingAdmissionPolicyBinding", name, &spec)
}

fn object(kind: &str, name: &str, spec: &Value) -> Value {
    json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": kind,
        "metadata": {"name": name}, "spec": spec,
    })
}

/// The policy for `spec.config`, and its binding.
pub(super) fn config_policy() -> [Value; 2] {
    let name = format!("config.{GROUP}");
    let validations = validations().into_iter();
    let validations: Vec<Value> = validations
        .map(|(expression, message)| json!({"expression": expression, "message": message}))
        .collect();
    let spec = json!({
        // A resource that is older than a rule can still be changed elsewhere, and deleted.
        "matchConditions": [{
            "name": "config-changed",
            "expression": format!(
                "has({CONFIG}) && (oldObject == null || !has(oldObject.spec.config) || \
                 oldObject.spec.config != {CONFIG})"
            ),
        }],
        "validations": validations,
    });
    [policy(&name, GROUP, "zookeeperclusters", spec), binding(&name)]
}

fn list(words: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let words: Vec<String> = words.into_iter().map(|word| format!("'{}'", word.as_ref())).collect();
    format!("[{}]", words.join(", "))
}

fn lower_case(words: &[&str]) -> String {
    list(words.iter().map(|word| word.to_ascii_lowercase()))
}

fn none_of(keys: &[&str]) -> String {
    format!("{CONFIG}.all(key, !(key.lowerAscii() in {}))", lower_case(keys))
}

fn none_begins_with(prefixes: &[&str]) -> String {
    let prefixes = lower_case(prefixes);
    format!("{CONFIG}.all(key, !{prefixes}.exists(prefix, key.lowerAscii().startsWith(prefix)))")
}

/// Each expression with the message of its failure.
fn validations() -> Vec<(String, String)> {
    let value = format!("{CONFIG}[key]");
    let fixed = [
        (
            format!(
                "{CONFIG}.all(key, type({value}) != list && type({value}) != map && \
                 size(string({value})) <= {CONFIG_VALUE_LENGTH_MAX} && \
                 !string({value}).matches(r'[\\n\\r\\\\]'))"
            ),
            "a zoo.cfg value is one line without a backslash, of at most 1024 characters",
        ),
        (
            none_of(&RESERVED_KEYS),
            "remove this key from config: the operator sets directories, ports, \
             quorumListenOnAllIPs, standaloneEnabled, reconfigEnabled, dynamicConfigFile, \
             db.autocreate, the AdminServer and the metrics provider. The superuser, users, Kerberos and \
             required logins are set in auth, the archive in backup, the log level in logLevel",
        ),
        (
            format!("{} && {}", none_of(&TLS_KEYS), none_begins_with(&TLS_PREFIXES)),
            "remove this TLS key from config: the operator sets up TLS; spec.tls has its options",
        ),
        (
            none_begins_with(&SECRET_PREFIXES),
            "remove the password from config, where everyone can read it: put it into a Secret, \
             and name that Secret in auth.users",
        ),
        (
            none_begins_with(&["zookeeper."]),
            "write the key without 'zookeeper.': zoo.cfg has snapCount, not zookeeper.snapCount. \
             Two spellings of one key could contradict each other",
        ),
        (
            none_begins_with(&RESERVED_PREFIXES),
            "remove server.N, group.N and weight.N from config: the operator sets the members, \
             from replicas",
        ),
        (
            format!(
                "{CONFIG}.all(key, key in {} || !(key.lowerAscii() in {}))",
                list(KNOWN_KEYS),
                lower_case(&KNOWN_KEYS)
            ),
            "zoo.cfg keys are case-sensitive: write tickTime, not ticktime. Two spellings of one \
             key could contradict each other",
        ),
    ];
    let protections = PROTECTIONS.iter().map(|protection| {
        let expression = format!(
            "{CONFIG}.all(key, key.lowerAscii() != '{}' || string({value}).lowerAscii() in {})",
            protection.key.to_ascii_lowercase(),
            list(protection.safe_values)
        );
        (expression, protection.message())
    });
    let ranges = NUMBER_RANGES.iter().map(|range| {
        let (key, min, max) = (range.key, range.min, range.max);
        let value = format!("{CONFIG}['{key}']");
        let expression = format!(
            "!('{key}' in {CONFIG}) || (string({value}).matches('^[0-9]{{1,9}}$') && \
             int({value}) >= {min} && int({value}) <= {max})"
        );
        (expression, range.message())
    });
    let fixed = fixed.into_iter().map(|(expression, message)| (expression, message.to_owned()));
    fixed.chain(protections).chain(ranges).collect()
}
