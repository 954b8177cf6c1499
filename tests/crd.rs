//! The CRD: its committed copies, its validation rules and its documentation.

use serde_json::{Value, json};
use std::path::Path;
use zabra_operator::crd;

/// The schema of the resource.
fn schema() -> Value {
    let crd = serde_json::to_value(crd::definition::<crd::ZooKeeperCluster>()).expect("JSON");
    crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"].clone()
}

#[test]
fn the_committed_copies_of_the_crds_are_up_to_date() {
    for (name, printed) in crd::definitions_yaml().expect("the CRDs are YAML") {
        for directory in ["crds", "charts/zabra-operator/files"] {
            let path = format!("{directory}/{name}.yaml");
            let committed = Path::new(&path);
            assert!(
                std::fs::read_to_string(committed).ok() == Some(printed.clone()),
                "{path} is stale: run `cargo xtask crds`"
            );
        }
    }
}

#[test]
fn every_validation_rule_has_a_message_and_every_field_follows_the_conventions() {
    let schema = schema();
    let mut rules = 0;
    let mut unvisited = vec![&schema];
    while let Some(value) = unvisited.pop() {
        assert!(value["type"] != "array" || value["x-kubernetes-list-type"].is_string(), "{value}");
        if let Some(default) = value.get("default").filter(|default| !default.is_object()) {
            let description = value["description"]
                .as_str()
                .unwrap_or_default()
                .replace('\n', " ")
                .replace('`', "");
            let documented = format!("Defaults to {}", default.to_string().trim_matches('"'));
            assert!(description.contains(&documented), "{value}");
        }
        let validations = value.get("x-kubernetes-validations");
        for rule in validations.and_then(Value::as_array).into_iter().flatten() {
            rules += 1;
            let message = rule["message"].as_str().unwrap_or_default();
            assert!(
                message.len() > 30,
                "the message of the rule {} does not say what to change",
                rule["rule"]
            );
        }
        unvisited.extend(value.as_object().into_iter().flat_map(|object| object.values()));
        unvisited.extend(value.as_array().into_iter().flatten());
    }
    assert!(rules >= 15, "only {rules} rules");
}

#[test]
fn a_new_resource_of_any_kind_has_a_status_that_tools_do_not_take_for_ready() {
    for definition in [
        crd::definition::<crd::ZooKeeperCluster>(),
        crd::definition::<crd::ZooKeeperUser>(),
        crd::definition::<crd::ZooKeeperBackup>(),
    ] {
        let schema = &json!(definition)["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        let status = &schema["properties"]["status"];
        assert_eq!(status["default"], json!({"observedGeneration": -1}));
        assert_eq!(
            status["properties"]["conditions"]["x-kubernetes-list-map-keys"],
            json!(["type"])
        );
    }
}

#[test]
fn replicas_is_the_only_required_field() {
    let spec = &schema()["properties"]["spec"];
    assert_eq!(spec["required"], json!(["replicas"]));
    for part in ["storage", "pod", "services", "auth", "networkPolicy"] {
        let required = &spec["properties"][part]["required"];
        assert!(required.is_null(), "{part} requires {required}");
    }
}

#[test]
fn every_field_has_a_description_and_every_enum_explains_its_values_and_its_default() {
    let schema = &schema()["properties"];
    let mut unvisited =
        vec![("spec".to_owned(), &schema["spec"]), ("status".to_owned(), &schema["status"])];
    let mut enums = 0;
    while let Some((path, field)) = unvisited.pop() {
        let description = field["description"].as_str().unwrap_or_default().replace('\n', " ");
        assert!(description.len() > 10, "{path} has no description: {description:?}");
        if let Some(values) = field["enum"].as_array() {
            enums += 1;
            for value in values.iter().filter_map(Value::as_str) {
                assert!(
                    description.contains(value),
                    "{path} does not explain {value}: {description}"
                );
            }
            assert!(
                description.contains("Defaults to ") || path.starts_with("status."),
                "{path} does not say what unset means: {description}"
            );
        }
        let fields = field["properties"].as_object().into_iter().flatten();
        let items = field["items"]["properties"].as_object().into_iter().flatten();
        // Some fields of Kubernetes' own types have no description.
        let items = items.filter(|(_, inner)| inner["description"].is_string());
        unvisited
            .extend(fields.chain(items).map(|(name, inner)| (format!("{path}.{name}"), inner)));
    }
    assert!(enums >= 4, "only {enums} enums");
}

#[test]
fn the_reference_page_is_up_to_date() {
    let path = Path::new("docs/reference/zookeepercluster.md");
    let page = std::fs::read_to_string(path).unwrap();
    assert!(
        page == crd::reference(),
        "run: cargo run -p zabra-operator -- reference > docs/reference/zookeepercluster.md"
    );
}

#[test]
fn the_programs_define_the_domain_of_the_api_group_once() {
    let domain = zk_admin_api::api_group::DOMAIN;
    let root = Path::new(".");
    let mut unread = Vec::from(["api", "src", "server", "xtask/src"].map(|dir| root.join(dir)));
    let mut definitions = Vec::new();
    while let Some(path) = unread.pop() {
        if path.is_dir() && !path.ends_with("tests") && !path.ends_with("fuzz") {
            unread.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let source = std::fs::read_to_string(&path).unwrap();
            let lines = source.lines().map(str::trim).take_while(|line| *line != "mod tests {");
            let uses = lines.filter(|line| !line.starts_with("//") && line.contains(domain));
            definitions.extend(uses.map(|_| path.clone()));
        }
    }
    assert_eq!(definitions, [root.join("server/admin-api/src/api_group.rs")]);
}

#[test]
fn deleting_the_operators_manifest_deletes_no_definition() {
    let defines = |manifest: &str| manifest.matches("\nkind: CustomResourceDefinition\n").count();
    assert_eq!(defines(include_str!("../deploy/operator.yaml")), 0);
    assert_eq!(defines(include_str!("../deploy/crds.yaml")), 3);
}
