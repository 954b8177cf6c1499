//! The permissions of the operator's ClusterRole, as the chart installs it.

use http::Method;
use serde_json::Value;
use std::sync::LazyLock;

static RULES: LazyLock<Vec<Value>> = LazyLock::new(|| {
    let manifest = include_str!("../../../deploy/operator.yaml");
    let mut objects = manifest
        .split("\n---\n")
        .map(|object| serde_norway::from_str::<Value>(object).expect("the manifest is valid"));
    let role = objects.find(|object| object["kind"] == "ClusterRole");
    let role = role.expect("the manifest has a ClusterRole");
    role["rules"].as_array().expect("it has rules").clone()
});

/// Panics if the ClusterRole does not allow the request. Some code tolerates a refusal, so an answer
/// would hide the mistake.
pub(super) fn assert_allows(method: &Method, path: &str) {
    let segments: Vec<&str> = path.trim_start_matches('/').split('/').collect();
    let (group, rest) = match segments.as_slice() {
        ["api", _, rest @ ..] => ("", rest),
        ["apis", group, _, rest @ ..] => (*group, rest),
        // Everybody may read which resources there are.
        _ => return,
    };
    let (resource, name) = match rest {
        ["namespaces", _, resource, rest @ ..] | [resource, rest @ ..] => (*resource, rest),
        [] => panic!("{path} names no resource"),
    };
    let resource = match name {
        [_, subresource] => format!("{resource}/{subresource}"),
        _ => resource.to_owned(),
    };
    let verb = match *method {
        Method::GET if name.is_empty() => "list",
        Method::GET => "get",
        Method::POST => "create",
        Method::PATCH => "patch",
        Method::DELETE => "delete",
        _ => panic!("{method} is not supported"),
    };
    let has = |list: &Value, wanted: &str| {
        list.as_array().is_some_and(|list| list.iter().any(|item| item == wanted))
    };
    let allows = |rule: &Value| {
        has(&rule["apiGroups"], group)
            && has(&rule["resources"], &resource)
            && has(&rule["verbs"], verb)
    };
    assert!(
        RULES.iter().any(allows),
        "the operator's ClusterRole does not allow it to {verb} {resource}: {path}"
    );
}
