//! Turns what the operator of format 1 has stored in Kubernetes into today's form. No other code knows
//! the old names. `tests/releases` has samples, and `docs/inside/stored-data.md` lists all that is stored.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    JSONSchemaProps, ValidationRule,
};
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value, json};

/// A field of a ZooKeeperCluster's spec that has another name today.
struct Renamed {
    /// The field of the spec that contains it.
    section: &'static str,
    former: &'static str,
    /// Today's path in the section.
    path: &'static [&'static str],
}

const NAMESPACE_BYTES: Renamed =
    Renamed { section: "auth", former: "maxNamespaceBytes", path: &["namespaceQuota", "bytes"] };
const MISMATCH_POLICY: Renamed =
    Renamed { section: "storage", former: "updatePolicy", path: &["mismatchPolicy"] };
const RENAMED: [Renamed; 2] = [NAMESPACE_BYTES, MISMATCH_POLICY];

impl Renamed {
    /// Reads the section. Today's field takes precedence over the former one.
    fn deserialize<'de, D, T>(&self, deserializer: D) -> Result<Option<T>, D::Error>
    where
        D: Deserializer<'de>,
        T: DeserializeOwned,
    {
        let Some(mut section) = Option::<Map<String, Value>>::deserialize(deserializer)? else {
            return Ok(None);
        };
        if let Some(value) = section.remove(self.former) {
            set_if_unset(&mut section, self.path, value);
        }
        serde_json::from_value(Value::Object(section)).map_err(D::Error::custom)
    }

    /// The former field's schema: today's, with a rule that refuses it unless the object has stored it.
    fn schema(&self, section: &JSONSchemaProps) -> Option<JSONSchemaProps> {
        let mut names = self.path.iter();
        let current =
            names.try_fold(section, |schema, name| schema.properties.as_ref()?.get(*name))?;
        let name = format!("{}.{}", self.section, self.path.join("."));

        let is_stored = ValidationRule {
            rule: "oldSelf.hasValue() && self == oldSelf.value()".to_owned(),
            optional_old_self: Some(true),
            message: Some(format!("rename {}.{} to {name}", self.section, self.former)),
            ..ValidationRule::default()
        };
        let meaning = current.description.as_deref().unwrap_or_default();
        Some(JSONSchemaProps {
            description: Some(format!(
                "Former name of `{name}`. It stays in effect in a stored object, and can't be set. {meaning}"
            )),
            x_kubernetes_validations: Some(vec![is_stored]),
            ..current.clone()
        })
    }
}

/// Does nothing where a field on the way is no object, because parsing then fails anyway.
fn set_if_unset(object: &mut Map<String, Value>, path: &[&str], value: Value) {
    let [name, rest @ ..] = path else {
        return;
    };
    let field = object.entry(*name).or_insert(Value::Null);
    if field.is_null() {
        *field = if rest.is_empty() { value.clone() } else { json!({}) };
    }
    if let Some(inner) = field.as_object_mut() {
        set_if_unset(inner, rest, value);
    }
}

/// Reads `spec.auth`.
pub(crate) fn auth<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    NAMESPACE_BYTES.deserialize(deserializer)
}

/// Reads `spec.storage`.
pub(crate) fn storage<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    MISMATCH_POLICY.deserialize(deserializer)
}

/// Adds the former fields to a resource's schema. The API server would prune them from stored objects
/// otherwise, before the operator could read them.
pub(crate) fn keep_former_fields(resource: &mut JSONSchemaProps) {
    for renamed in RENAMED {
        let spec = resource.properties.as_mut().and_then(|fields| fields.get_mut("spec"));
        let section = spec.and_then(|spec| spec.properties.as_mut()?.get_mut(renamed.section));
        if let Some(section) = section
            && let Some(schema) = renamed.schema(section)
        {
            section.properties.get_or_insert_default().insert(renamed.former.to_owned(), schema);
        }
    }
}

/// Whether `path`, such as `spec.storage.updatePolicy`, is a former field.
pub(crate) fn is_former_field(path: &str) -> bool {
    RENAMED.iter().any(|renamed| path == format!("spec.{}.{}", renamed.section, renamed.former))
}

/// Migrates `rendered.json` of a cluster's ConfigMap.
pub fn rendered_config(rendered: &mut Value) {
    // The list of servers had the port. Today's has none, and is written before the members are updated.
    if let Some(Value::String(zoo_cfg)) = rendered.get_mut("zooCfg")
        && !zoo_cfg.contains("\nclientPort=")
    {
        *zoo_cfg = format!("{zoo_cfg}clientPort={}\n", crate::names::PORT_CLIENT);
    }

    let Some(request) = rendered.get_mut("request").and_then(Value::as_object_mut) else {
        return;
    };
    set_if_unset(request, &["peerLogin"], json!("off"));
    if let Some(compatibility) = request.get_mut("inheritance").and_then(inheritance) {
        set_if_unset(request, &["spec", "compatibility"], compatibility);
    }
}

/// Migrates the record of an adoption.
pub(crate) fn adoption_record(record: &mut Value) {
    record.get_mut("inheritance").and_then(inheritance);
}

/// Migrates what a cluster keeps of its source, and returns its `spec.compatibility`. None if it has
/// today's form.
fn inheritance(stored: &mut Value) -> Option<Value> {
    let fields = stored.as_object_mut()?;
    let owner = fields.remove("owner")?;
    let mut take = |name: &str| fields.remove(name).unwrap_or_default();
    let (data_directory, labels, mut way_back) =
        (take("dataDirectory"), take("labels"), take("hold"));
    let (has_official_log_volume, skips_acl) = (take("hasOfficialLogVolume"), take("skipsAcl"));

    // Nobody could remove a key of the source that `spec.config` may not have today.
    if let Some(Value::Object(config)) =
        fields.get_mut("defaults").and_then(|spec| spec.get_mut("config"))
    {
        config.retain(|key, value| crate::settings::check_setting(key, value).is_ok());
    }

    // The last `spec.adopt` of a finished adoption has the choice about access lists.
    let defaults = fields.get_mut("defaults").and_then(Value::as_object_mut);
    let adopt = defaults.and_then(|defaults| defaults.remove("adopt")).unwrap_or_default();
    let compatibility = json!({
        "volumes": {
            "dataSubPath": data_directory,
            "logClaimPrefix": (has_official_log_volume == true).then_some(crate::names::OFFICIAL_LOG_VOLUME),
            "owner": owner,
        },
        "podLabels": labels,
        "accessLists": (skips_acl == true).then_some(&adopt["accessLists"]),
    });
    set_if_unset(fields, &["defaults", "compatibility"], compatibility.clone());

    if let Some(way_back) = way_back.as_object_mut() {
        way_back.insert("skipsAcl".to_owned(), skips_acl);
    }
    fields.insert("wayBack".to_owned(), way_back);
    Some(compatibility)
}

#[cfg(test)]
mod tests {
    use crate::ZooKeeperClusterSpec;
    use crate::survey::Record;
    use serde_json::{Value, json};

    fn read_spec(mut spec: Value) -> Option<Value> {
        spec["replicas"] = json!(3);
        let mut read = json!(serde_json::from_value::<ZooKeeperClusterSpec>(spec).ok()?);
        read.as_object_mut()?.remove("replicas");
        Some(read)
    }

    #[test]
    fn a_former_field_counts_unless_todays_is_set() {
        let stored =
            json!({"auth": {"maxNamespaceBytes": "5Mi"}, "storage": {"updatePolicy": "Replace"}});
        let today = json!({"auth": {"namespaceQuota": {"bytes": "5Mi"}}, "storage": {"mismatchPolicy": "Replace"}});
        assert_eq!(read_spec(stored), Some(today));

        let both = json!({"storage": {"updatePolicy": "Replace", "mismatchPolicy": "Keep"}});
        assert_eq!(read_spec(both), Some(json!({"storage": {"mismatchPolicy": "Keep"}})));
        let beside =
            json!({"auth": {"maxNamespaceBytes": "5", "namespaceQuota": {"requestsPerSecond": 9}}});
        let merged = json!({"auth": {"namespaceQuota": {"bytes": "5", "requestsPerSecond": 9}}});
        assert_eq!(read_spec(beside), Some(merged));
    }

    #[test]
    fn a_section_may_be_null_but_no_other_value() {
        assert_eq!(read_spec(json!({"auth": null, "storage": null})), Some(json!({})));
        assert_eq!(read_spec(json!({"auth": 7})), None);
        assert_eq!(
            read_spec(json!({"auth": {"maxNamespaceBytes": "5", "namespaceQuota": 7}})),
            None
        );
    }

    #[test]
    fn a_key_of_the_source_that_is_refused_today_is_dropped() {
        let config = json!({"quorum.auth.learnerRequireSasl": "false", "tickTime": "3000"});
        let stored = json!({"inheritance": {
            "defaults": {"replicas": 3, "config": config}, "owner": {"user": 1, "group": 2, "fsGroup": 3}, "skipsAcl": false,
        }});
        let read = json!(Record::parse(&stored.to_string()).unwrap().inheritance);
        assert_eq!(read["defaults"]["config"], json!({"tickTime": "3000"}));
    }

    #[test]
    fn a_source_without_access_lists_keeps_that_while_it_is_held_and_its_choice_afterwards() {
        let read = |hold: Value, adopt: Value| {
            let stored = json!({"inheritance": {
                "defaults": {"replicas": 3, "adopt": adopt}, "dataDirectory": null, "hasOfficialLogVolume": true,
                "owner": {"user": 1, "group": 2, "fsGroup": 3}, "labels": {}, "skipsAcl": true, "hold": hold,
            }});
            json!(Record::parse(&stored.to_string()).unwrap().inheritance)
        };

        let held = read(json!({"planId": "p-1"}), Value::Null);
        assert_eq!(
            (&held["wayBack"]["planId"], &held["wayBack"]["skipsAcl"]),
            (&json!("p-1"), &json!(true))
        );
        let finished = read(Value::Null, json!({"goal": "Finish", "accessLists": "Ignore"}));
        let volumes =
            json!({"logClaimPrefix": "datalog", "owner": {"user": 1, "group": 2, "fsGroup": 3}});
        let kept = json!({"volumes": volumes, "podLabels": {}, "accessLists": "Ignore"});
        assert_eq!(finished["defaults"], json!({"replicas": 3, "compatibility": kept}));
        assert_eq!(finished["wayBack"], Value::Null);
    }
}
