//! The fields of the resource as a Markdown page.

use crate::{ZooKeeperCluster, definition, migration};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    JSONSchemaProps, JSONSchemaPropsOrArray,
};

/// Fields whose content is documented elsewhere, most of them in Kubernetes' API reference.
const KUBERNETES_TYPES: [(&str, &str); 9] = [
    ("spec.imagePullSecrets", "LocalObjectReference"),
    ("spec.networkPolicy.clients", "NetworkPolicyPeer"),
    ("spec.networkPolicy.metrics", "NetworkPolicyPeer"),
    ("spec.observers.pod", "as `spec.pod`"),
    ("spec.pod.affinity", "Affinity"),
    ("spec.pod.resources", "ResourceRequirements"),
    ("spec.pod.tolerations", "Toleration"),
    ("spec.pod.topologySpreadConstraints", "TopologySpreadConstraint"),
    ("status.conditions", "Condition"),
];

/// All fields of `spec` and `status`, with their types and meaning.
#[must_use]
pub fn reference() -> String {
    let mut page = String::from(
        "# Fields of ZooKeeperCluster\n\n\
         Printed by `zabra-operator reference` from the resource's types. `kubectl explain zk.spec` \
         shows the same texts.\n",
    );
    let definition = definition::<ZooKeeperCluster>();
    let schemas = definition.spec.versions.iter().filter_map(|version| {
        let schema = version.schema.as_ref()?.open_api_v3_schema.as_ref()?;
        schema.properties.as_ref()
    });
    for properties in schemas {
        for part in ["spec", "status"] {
            let Some(schema) = properties.get(part) else {
                continue;
            };
            page += &format!("\n## {part}\n\n| field | type | meaning |\n| --- | --- | --- |\n");
            add_fields(&mut page, part, schema);
        }
    }
    page
}

/// Appends a table row for each field below `path`, except for the content of [`KUBERNETES_TYPES`].
fn add_fields(page: &mut String, path: &str, schema: &JSONSchemaProps) {
    for (name, field) in schema.properties.iter().flatten() {
        let path = format!("{path}.{name}");
        if migration::is_former_field(&path) {
            continue;
        }
        let foreign =
            KUBERNETES_TYPES.iter().find(|(field, _)| **field == path).map(|(_, name)| *name);
        let items = match &field.items {
            Some(JSONSchemaPropsOrArray::Schema(items)) => Some(items),
            _ => None,
        };
        let meaning = field.description.as_deref().unwrap_or_default();
        let meaning = meaning.replace('\n', " ").replace('|', "\\|");
        page.push_str(&format!(
            "| `{path}` | {} | {meaning} |\n",
            type_name(field, items.map(|items| &**items), foreign)
        ));
        if foreign.is_none() {
            add_fields(page, &path, field);
            if let Some(items) = items {
                add_fields(page, &format!("{path}[]"), items);
            }
        }
    }
}

/// The text of the column "type". `items` is the schema of a list's elements, and `foreign` is the
/// field's entry in [`KUBERNETES_TYPES`].
fn type_name(
    field: &JSONSchemaProps,
    items: Option<&JSONSchemaProps>,
    foreign: Option<&str>,
) -> String {
    if let Some(values) = &field.enum_ {
        let values = values.iter().filter_map(|value| value.0.as_str());
        return values.collect::<Vec<_>>().join(", ");
    }
    let element = items.and_then(|items| items.type_.as_deref());
    match (foreign, items.is_some()) {
        (Some(name), true) => format!("list of {name}"),
        (Some(name), false) => name.to_owned(),
        (None, true) => format!("list of {}s", element.unwrap_or("value")),
        (None, false) => field.type_.clone().unwrap_or_else(|| "quantity".to_owned()),
    }
}
