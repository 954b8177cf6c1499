//! Validation of `spec.config` and of other maps by the API server, as ValidatingAdmissionPolicies.
//!
//! The values of `config` are strings, numbers or booleans. A CRD's schema has no type for that, and its rules
//! cannot read a field without a type. Nor can a schema limit the length of keys, which their cost needs.

use crate::ZooKeeperCluster;
use crate::names::{GROUP, LABEL_NEEDED_BY};
use crate::protections::PROTECTIONS;
use crate::rules::{
    CONFIG_VALUE_LENGTH_MAX, KNOWN_KEYS, NUMBER_RANGES, NUMERIC_KEYS, RESERVED_KEYS,
    RESERVED_PREFIXES, SECRET_PREFIXES, TLS_KEYS, TLS_PREFIXES,
};
use kube::Resource;
use serde_json::{Value, json};

const CONFIG: &str = "object.spec.config";

/// A policy with the fields of `spec`, for each creation and update of a resource.
pub(crate) fn policy(name: &str, group: &str, resource: &str, mut spec: Value) -> Value {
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
pub(crate) fn binding(name: &str) -> Value {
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
pub(crate) fn config_policy() -> [Value; 2] {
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
                "object.spec.?config.orValue(null) != null && (oldObject == null || !has(oldObject.spec.config) || \
                 oldObject.spec.config != {CONFIG})"
            ),
        }],
        "validations": validations,
    });
    [policy(&name, GROUP, "zookeeperclusters", spec), binding(&name)]
}

/// The policy that keeps `helm uninstall` from deleting an adopted ensemble, and its binding.
///
/// Helm deletes by name. The operator and the garbage collector name the object's UID, too.
pub(crate) fn deletion_policy() -> [Value; 2] {
    let name = format!("deletions.{GROUP}");
    let is_allowed = [
        &format!("oldObject.metadata.labels['{LABEL_NEEDED_BY}'] != params.metadata.name"),
        "has(params.metadata.deletionTimestamp)",
        "has(namespaceObject.metadata.deletionTimestamp)",
        "has(request.options.preconditions)",
        "(request.kind.kind == 'StatefulSet' && has(request.options.propagationPolicy) && request.options.propagationPolicy == 'Orphan')",
    ];
    let spec = json!({
        "failurePolicy": "Ignore",
        "paramKind": {"apiVersion": ZooKeeperCluster::api_version(&()), "kind": ZooKeeperCluster::kind(&())},
        "matchConstraints": {
            "matchPolicy": "Equivalent", "namespaceSelector": {},
            "objectSelector": {"matchExpressions": [{"key": LABEL_NEEDED_BY, "operator": "Exists"}]},
            "resourceRules": [{
                "apiGroups": ["", "apps", "networking.k8s.io", "policy"], "apiVersions": ["v1"],
                "resources": [
                    "configmaps", "networkpolicies", "poddisruptionbudgets", "secrets", "serviceaccounts",
                    "services", "statefulsets",
                ],
                "operations": ["DELETE"], "scope": "Namespaced",
            }],
        },
        "validations": [{
            "expression": is_allowed.join(" || "),
            "reason": "Forbidden",
            "message": format!(
                "an adopted ZooKeeperCluster uses this object. To make Helm forget the release, delete its \
                 Secrets with the label owner=helm. To delete the object anyway, remove its label {LABEL_NEEDED_BY}"
            ),
        }],
    });
    let mut binding = binding(&name);
    binding["spec"]["paramRef"] = json!({"selector": {}, "parameterNotFoundAction": "Allow"});
    [object("ValidatingAdmissionPolicy", &name, &spec), binding]
}

/// The policy for the labels, annotations and resources of generated objects, and its binding.
pub(crate) fn objects_policy() -> [Value; 2] {
    const MAPS: [&str; 12] = [
        "compatibility.podLabels",
        "metadata.annotations",
        "metadata.labels",
        "observers.pod.annotations",
        "observers.pod.labels",
        "observers.pod.nodeSelector",
        "pod.annotations",
        "pod.labels",
        "pod.nodeSelector",
        "services.alias.annotations",
        "services.client.annotations",
        "services.members.annotations",
    ];
    let resources = ["pod", "observers.pod"].into_iter().flat_map(resource_validations);
    let validations = Vec::from_iter(MAPS.map(label_validation).into_iter().chain(resources));
    let name = format!("objects.{GROUP}");
    [policy(&name, GROUP, "zookeeperclusters", json!({"validations": validations})), binding(&name)]
}

/// The check of this map of labels or annotations. Source: Kubernetes' `IsQualifiedName` and
/// `IsValidLabelValue`.
fn label_validation(field: &str) -> Value {
    const NAME: &str = "[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?";
    const LABEL: &str = "[a-z0-9]([-a-z0-9]*[a-z0-9])?";
    let map = |object| format!("{object}.spec.?{}.orValue(null)", field.replace('.', ".?"));
    let (new, old) = (map("object"), map("oldObject"));
    let key = format!("^({LABEL}([.]{LABEL})*/)?{NAME}$");
    let (parts, is_valid) = if field.ends_with("annotations") {
        ("keys", format!("key.lowerAscii().matches('{key}')"))
    } else {
        ("keys and values", format!("key.matches('{key}') && {new}[key].matches('^({NAME})?$')"))
    };

    json!({
        "expression": format!("{new} == null || (oldObject != null && {new} == {old}) || {new}.all(key, {is_valid})"),
        "message": format!(
            "write the {parts} of {field} with at most 63 letters, digits, '-', '_' and '.', which begin and \
             end with a letter or a digit. A key may have a lower-case prefix such as example.com/"
        ),
    })
}

/// The checks of the `resources` in this field of the spec.
fn resource_validations(pod: &str) -> [Value; 3] {
    let value = |path: &str| {
        format!(
            "object.spec.?{}.orValue(null)",
            format!("{pod}.resources.{path}").replace('.', ".?")
        )
    };
    let is_at_least = |high: &str, low: &str| {
        format!("{high} == null || !quantity(string({high})).isLessThan(quantity(string({low})))")
    };
    let covers_request = |resource| {
        let [limit, request] =
            ["limits", "requests"].map(|kind| value(&format!("{kind}.{resource}")));
        json!({
            "expression": format!("{request} == null || {}", is_at_least(&limit, &request)),
            "message": format!("set the request for {resource} in {pod}.resources to at most its limit"),
        })
    };
    let has_memory = json!({
        "expression": is_at_least(&value("limits.memory"), "'1Mi'"),
        "message": format!("write {pod}.resources.limits.memory with a unit such as Mi: 512m is half a byte"),
    });
    [has_memory, covers_request("memory"), covers_request("cpu")]
}

/// The words as a list in CEL, such as `['a', 'b']`.
fn cel_list(words: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let words: Vec<String> = words.into_iter().map(|word| format!("'{}'", word.as_ref())).collect();
    format!("[{}]", words.join(", "))
}

fn lower_case_cel_list(words: &[&str]) -> String {
    cel_list(words.iter().map(|word| word.to_ascii_lowercase()))
}

/// A CEL expression: `spec.config` has none of these keys, in upper or lower case.
fn none_of(keys: &[&str]) -> String {
    format!("{CONFIG}.all(key, !(key.lowerAscii() in {}))", lower_case_cel_list(keys))
}

/// A CEL expression: no key of `spec.config` has one of these prefixes, in upper or lower case.
fn none_begins_with(prefixes: &[&str]) -> String {
    let prefixes = lower_case_cel_list(prefixes);
    format!("{CONFIG}.all(key, !{prefixes}.exists(prefix, key.lowerAscii().startsWith(prefix)))")
}

/// The CEL expressions that `spec.config` must satisfy, each with the message of its failure.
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
            format!("{CONFIG}.all(key, key.matches('^[-._A-Za-z0-9]+$'))"),
            "write the keys of config with letters, digits, '.', '_' and '-'",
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
                cel_list(KNOWN_KEYS),
                lower_case_cel_list(&KNOWN_KEYS)
            ),
            "zoo.cfg keys are case-sensitive: write tickTime, not ticktime. Two spellings of one \
             key could contradict each other",
        ),
    ];
    let protections = PROTECTIONS.iter().map(|protection| {
        let expression = format!(
            "{CONFIG}.all(key, key.lowerAscii() != '{}' || string({value}).lowerAscii() in {})",
            protection.key.to_ascii_lowercase(),
            cel_list(protection.safe_values)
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
    let numbers = NUMERIC_KEYS.map(|key| {
        let number = "^ *[-+]?([0-9]+|(0[xX]|#)[0-9a-fA-F]+) *$";
        let expression =
            format!("!('{key}' in {CONFIG}) || string({CONFIG}['{key}']).matches('{number}')");
        (expression, format!("config.{key} must be a whole number, without a unit"))
    });
    fixed.chain(protections).chain(ranges).chain(numbers).collect()
}
