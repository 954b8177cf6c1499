//! Applies Kubernetes' API conventions to a derived schema.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    JSON, JSONSchemaProps, JSONSchemaPropsOrArray, JSONSchemaPropsOrBool,
};
use serde_json::{Value, json};

/// Source: the grammar in Kubernetes' `quantity.go`. No field can be negative.
const QUANTITY_PATTERN: &str =
    r"^[+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$";

/// The default that the API server writes into the field at `path`, if the field has one. Few do:
/// no later release can change such a value, an adoption cannot replace it by the source's value,
/// and the resource's author needs the rights for the field.
fn default_of(path: &str) -> Option<Value> {
    Some(match path {
        ".spec.adopt.goal" => json!("Hold"),
        ".spec.backup.restorePolicy" => json!("Never"),
        ".spec.backup.retention" => json!({}),
        ".spec.backup.retention.count" => json!(3),
        ".spec.backup.retention.days" => json!(7),
        ".spec.backup.schedule" => json!("0 3 * * *"),
        ".spec.dryRunPolicy" => json!("Always"),
        ".spec.firstServerId" => json!(1),
        ".spec.restoreFrom.versions" => json!("Raise"),
        ".spec.updatePolicy" => json!("Automatic"),
        // Helm and Flux consider a resource without a status ready (fluxcd/flux2#4346).
        ".status" => json!({"observedGeneration": -1}),
        _ => return None,
    })
}

/// Adds defaults, patterns, formats, nullability and list types to the schema of the field at
/// `path`, such as `.spec.pod`, and to all fields below it.
pub(crate) fn apply(path: &str, field: &mut JSONSchemaProps) {
    if let Some(default) = default_of(path) {
        field.default = Some(JSON(default));
    }
    if field.description.as_ref().is_some_and(|text| text.starts_with("Quantity is a fixed-point"))
    {
        field.description = Some("A quantity, such as 500m or 2Gi.".to_owned());
        field.pattern = Some(QUANTITY_PATTERN.to_owned());
    }
    if path.ends_with(".loadBalancerSourceRanges[]") || path.ends_with(".ipBlock.cidr") {
        field.format = Some("cidr".to_owned());
    }

    for (name, inner) in field.properties.iter_mut().flatten() {
        apply(&format!("{path}.{name}"), inner);
        let is_optional = field.required.iter().flatten().all(|required| required != name);
        set_nullable(inner, path.starts_with(".spec") && is_optional && inner.default.is_none());
    }
    if let Some(JSONSchemaPropsOrBool::Schema(values)) = &mut field.additional_properties {
        apply(&format!("{path}.*"), values);
    }
    if let Some(JSONSchemaPropsOrArray::Schema(items)) = &mut field.items {
        field.x_kubernetes_list_type.get_or_insert_with(|| "atomic".to_owned());
        apply(&format!("{path}[]"), items);
    }
}

/// In a spec, null means unset. Templates print empty keys, and a server-side apply turns an object into null
/// when it removes its last field. The API server replaces null by a default only if null is not allowed.
fn set_nullable(field: &mut JSONSchemaProps, is_nullable: bool) {
    // The API server accepts null in no enum, even if the enum lists it.
    field.nullable = (is_nullable && field.enum_.is_none()).then_some(true);
    if let Some(values) = &mut field.enum_ {
        values.retain(|value| !value.0.is_null());
    }
}
