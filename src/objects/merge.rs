//! Strategic merge, like that of `kubectl patch`, and three-way merge.

use serde_json::{Map, Value};
use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;

/// The key of the directives `$patch: delete` and `$patch: replace`.
const DIRECTIVE: &str = "$patch";

/// The field that identifies the elements of a list. None: the list is replaced as a whole.
/// Source: the `patchMergeKey` tags of Kubernetes' `core/v1/types.go`.
fn merge_key(list: &str) -> Option<&'static str> {
    Some(match list {
        "containers"
        | "initContainers"
        | "ephemeralContainers"
        | "volumes"
        | "env"
        | "imagePullSecrets"
        | "resourceClaims" => "name",
        "ports" => "containerPort",
        "volumeMounts" => "mountPath",
        "volumeDevices" => "devicePath",
        "hostAliases" => "ip",
        "topologySpreadConstraints" => "topologyKey",
        _ => return None,
    })
}

/// Applies `patch` to `base`. A null removes a field.
pub(super) fn strategic_merge(base: &mut Value, patch: &Value) {
    let (Value::Object(fields), Value::Object(changes)) = (&mut *base, patch) else {
        *base = patch.clone();
        return;
    };
    if changes.get(DIRECTIVE).is_some_and(|word| word == "replace") {
        fields.clear();
    }
    for (name, change) in changes {
        if name == DIRECTIVE {
            continue;
        }
        match (fields.get_mut(name), change) {
            (_, Value::Null) => drop(fields.remove(name)),
            (Some(Value::Array(elements)), Value::Array(changes)) => match merge_key(name) {
                Some(key) => merge_lists(elements, changes, key),
                None => changes.clone_into(elements),
            },
            (Some(old @ Value::Object(_)), Value::Object(_)) => strategic_merge(old, change),
            (_, change) => drop(fields.insert(name.clone(), without_directives(change))),
        }
    }
}

fn merge_lists(elements: &mut Vec<Value>, changes: &[Value], key: &str) {
    for change in changes {
        let found = elements
            .iter()
            .position(|element| !change[key].is_null() && element[key] == change[key]);
        match (found, change[DIRECTIVE].as_str()) {
            (Some(index), Some("delete")) => drop(elements.remove(index)),
            (Some(index), _) => strategic_merge(&mut elements[index], change),
            (None, Some("delete")) => {}
            (None, _) => elements.push(without_directives(change)),
        }
    }
}

/// A three-way merge: applies the change from `before` to `after` to `base`. If `base` differs from
/// both, `after` wins. `list` is the name of the field, which determines the merge key of a list.
pub(super) fn three_way_merge(list: &str, base: &Value, before: &Value, after: &Value) -> Value {
    if before == after {
        return base.clone();
    }
    if base == before {
        return after.clone();
    }
    match (base, before, after) {
        (Value::Object(base), Value::Object(before), Value::Object(after)) => {
            let field = |fields: &Map<String, Value>, name: &String| {
                fields.get(name).cloned().unwrap_or(Value::Null)
            };
            let names: BTreeSet<&String> = base.keys().chain(after.keys()).collect();
            let fields = names.into_iter().map(|name| {
                let [base, before, after] = [base, before, after].map(|fields| field(fields, name));
                (name.clone(), three_way_merge(name, &base, &before, &after))
            });
            Value::Object(fields.filter(|(_, value)| !value.is_null()).collect())
        }
        (Value::Array(base), Value::Array(before), Value::Array(after)) => match merge_key(list) {
            Some(key) => three_way_merge_elements(key, base, before, after),
            None if base.len() == before.len() && base.len() == after.len() => {
                let changes = before.iter().zip(after);
                let elements = base.iter().zip(changes);
                elements
                    .map(|(base, (before, after))| three_way_merge("", base, before, after))
                    .collect()
            }
            None => after.clone().into(),
        },
        _ => after.clone(),
    }
}

/// Groups the elements of `[base, before, after]` by key, in the order of `base` and then `after`.
/// Keys can repeat, as for a port with two protocols. Such elements are grouped in their order.
fn group_by_key<T: Copy, K: Copy + Eq + Hash>(
    mut lists: [impl Iterator<Item = T>; 3],
    key: impl Fn(T) -> K,
) -> Vec<[Option<T>; 3]> {
    let (mut groups, mut positions) = (Vec::new(), HashMap::new());
    for list in [0, 2, 1] {
        let mut counts = HashMap::new();
        for element in &mut lists[list] {
            let count: &mut usize = counts.entry(key(element)).or_default();
            *count += 1;
            let position = *positions.entry((key(element), *count)).or_insert_with(|| {
                groups.push([None; 3]);
                groups.len() - 1
            });
            groups[position][list] = Some(element);
        }
    }
    groups
}

fn three_way_merge_elements(key: &str, base: &[Value], before: &[Value], after: &[Value]) -> Value {
    group_by_key([base, before, after].map(<[_]>::iter), |element| &element[key])
        .into_iter()
        .map(|group| group.map(|element| element.unwrap_or(&Value::Null)))
        .map(|[base, before, after]| three_way_merge("", base, before, after))
        .filter(|element| !element.is_null())
        .collect()
}

/// A three-way merge of lines of the form `key=value`.
pub(super) fn three_way_merge_lines(base: &str, before: &str, after: &str) -> String {
    if base == before {
        return after.to_owned();
    }
    fn key(line: &str) -> &str {
        line.split_once('=').map_or(line, |(key, _)| key)
    }
    group_by_key([base, before, after].map(str::lines), key)
        .into_iter()
        .filter_map(|[base, before, after]| if before == after { base } else { after })
        .flat_map(|line| [line, "\n"])
        .collect()
}

fn without_directives(value: &Value) -> Value {
    match value {
        Value::Object(fields) => Value::Object(
            fields
                .iter()
                .filter(|(name, value)| name.as_str() != DIRECTIVE && !value.is_null())
                .map(|(name, value)| (name.clone(), without_directives(value)))
                .collect::<Map<_, _>>(),
        ),
        Value::Array(elements) => elements.iter().map(without_directives).collect(),
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn merged(mut base: Value, patch: &Value) -> Value {
        strategic_merge(&mut base, patch);
        base
    }

    #[test]
    fn a_container_of_a_known_name_is_changed_and_one_of_a_new_name_is_added() {
        let base = json!({"containers": [{"name": "zookeeper", "image": "a", "env": [{"name": "A", "value": "1"}]}]});
        let patch = json!({"containers": [
            {"name": "zookeeper", "env": [{"name": "A", "value": "2"}, {"name": "B", "value": "3"}]},
            {"name": "sidecar", "image": "b"}
        ]});
        assert_eq!(
            merged(base, &patch),
            json!({"containers": [
                {"name": "zookeeper", "image": "a", "env": [{"name": "A", "value": "2"}, {"name": "B", "value": "3"}]},
                {"name": "sidecar", "image": "b"}
            ]})
        );
    }

    #[test]
    fn a_list_without_a_merge_key_is_replaced_and_a_null_removes_a_field() {
        let base = json!({"tolerations": [{"key": "a"}], "priorityClassName": "high", "dnsPolicy": "Default"});
        let patch = json!({"tolerations": [{"key": "b"}], "priorityClassName": null});
        assert_eq!(
            merged(base, &patch),
            json!({"tolerations": [{"key": "b"}], "dnsPolicy": "Default"})
        );
    }

    #[test]
    fn a_three_way_merge_changes_only_what_differs_between_before_and_after() {
        let server = |image: &str, command: &[&str]| json!({"name": "zookeeper", "image": image, "command": command});
        let sidecar = json!({"name": "sidecar", "image": "x"});
        let base = json!({"containers": [server("old", &["run"])], "priorityClassName": "low"});
        let before = json!({"containers": [server("new", &["run", "--more"])], "priorityClassName": "low", "dnsPolicy": "Default"});
        let after = json!({"containers": [server("new", &["run", "--more"]), sidecar], "dnsPolicy": "Default"});
        assert_eq!(
            three_way_merge("", &base, &before, &after),
            json!({"containers": [server("old", &["run"]), sidecar]})
        );
        assert_eq!(
            three_way_merge_lines("a=1\nold=1\nb=1\n", "a=1\nb=1\nnew=1\n", "a=2\nnew=1\nc=1\n"),
            "a=2\nold=1\nc=1\n"
        );
    }

    #[test]
    fn directives_delete_or_replace_and_are_not_part_of_the_result() {
        let base =
            json!({"volumes": [{"name": "a"}, {"name": "b"}], "securityContext": {"runAsUser": 1}});
        let patch = json!({
            "volumes": [{"name": "a", "$patch": "delete"}, {"name": "c", "emptyDir": {}}],
            "securityContext": {"$patch": "replace", "fsGroup": 2}
        });
        assert_eq!(
            merged(base, &patch),
            json!({"volumes": [{"name": "b"}, {"name": "c", "emptyDir": {}}], "securityContext": {"fsGroup": 2}})
        );
    }

    #[test]
    fn a_three_way_merge_keeps_elements_with_the_same_key_apart() {
        let port = |number, protocol| json!({"containerPort": number, "protocol": protocol});
        let (tcp, udp, old) = (port(53, "TCP"), port(53, "UDP"), port(1, "TCP"));
        let merge = |base, before, after| three_way_merge("ports", &base, &before, &after);
        assert_eq!(
            merge(json!([old, tcp]), json!([tcp]), json!([tcp, udp])),
            json!([old, tcp, udp])
        );
        assert_eq!(
            merge(json!([old, tcp, udp]), json!([tcp, udp]), json!([udp])),
            json!([old, udp])
        );
    }
}
