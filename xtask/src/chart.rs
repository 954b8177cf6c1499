//! Tests the Helm chart without a cluster, as Argo CD renders it.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use fs_err as fs;
use local_cluster::command;
use serde_json::{Value, json};

use crate::names::{CHART, OPERATOR, VERSION};

/// Values with which the chart renders every kind of object, except the CRDs. Those take most of the time.
const ALL_PARTS: &[&str] = &[
    "crds.install=false",
    "replicas=2",
    "monitoring.serviceMonitor.enabled=true",
    "monitoring.podMonitor.enabled=true",
    "monitoring.prometheusRule.enabled=true",
    "monitoring.dashboard.enabled=true",
];

/// Lints the chart and renders it with different values.
pub(crate) fn check(helm: &Path, root: &Path, log: &Path) -> Result<()> {
    let chart = Chart { helm, path: &root.join(CHART), release: OPERATOR };
    command::run_logged(Command::new(helm).args(["lint", "--strict"]).arg(chart.path), log)?;
    let schema = fs::read_to_string(chart.path.join("values.schema.json"))?;
    let schema = serde_json::from_str(&schema)?;
    check_subchart(&chart)?;
    check_values(&chart, &chart.render(&[])?, &schema, "", &schema)?;
    check_refusals(&chart)?;
    check_images(&chart)?;
    check_permissions(&chart)?;
    check_crds_apart(&chart, &root.join("crds"))?;
    let rules = chart.render(&[r#"monitoring.prometheusRule.runbookUrl="https://docs/page""#])?;
    let rules = find(&rules, "PrometheusRule")?.to_string();
    let count = |text: &str| rules.matches(text).count();
    ensure!(
        count(r#""alert":"#) > 0 && count(r#""alert":"#) == count("https://docs/page#zookeeper"),
        "an alert has no runbook_url"
    );
    Ok(())
}

struct Chart<'a> {
    helm: &'a Path,
    path: &'a Path,
    release: &'a str,
}

impl Chart<'_> {
    /// The objects with `ALL_PARTS` and then these values, each as `key=JSON`.
    fn render(&self, values: &[&str]) -> Result<Vec<Value>> {
        self.render_only(&[ALL_PARTS, values].concat())
    }

    fn render_only(&self, values: &[impl AsRef<str>]) -> Result<Vec<Value>> {
        let mut command = Command::new(self.helm);
        command.args(["template", self.release, "--namespace=operators"]).arg(self.path);
        for value in values {
            command.args(["--set-json", value.as_ref()]);
        }
        parse(&command::output(&mut command)?)
    }

    /// Fails unless Helm refuses the value with a message that contains `expected`.
    fn ensure_refused(&self, value: &str, expected: &str) -> Result<()> {
        let Err(error) = self.render(&[value]) else { bail!("the chart accepts {value}") };
        // The text before Helm's message repeats the command, and so the value.
        let error = format!("{error:#}");
        let message = error.split_once("Error: ").unwrap_or_default().1;
        ensure!(message.contains(expected), "the error for {value} lacks `{expected}`: {error}");
        Ok(())
    }
}

/// Checks that each value below `path` changes the objects, and that unknown values are refused.
fn check_values(
    chart: &Chart,
    unchanged: &[Value],
    root: &Value,
    path: &str,
    schema: &Value,
) -> Result<()> {
    let reference = schema["$ref"].as_str().and_then(|to| root.pointer(to.strip_prefix('#')?));
    let schema = reference.unwrap_or(schema);
    if let Some(properties) = schema["properties"].as_object() {
        // Other charts have values in `global`, too.
        if path != "global." {
            chart.ensure_refused(&format!("{path}misspelt=1"), "misspelt")?;
        }
        return properties.iter().try_for_each(|(key, schema)| {
            check_values(chart, unchanged, root, &format!("{path}{key}."), schema)
        });
    }
    let path = path.trim_end_matches('.');
    let samples = schema["examples"].as_array().or(schema["enum"].as_array()).cloned();
    let samples = samples.unwrap_or_else(|| match schema["type"].as_str() {
        Some("boolean") => vec![json!(false), json!(true)],
        Some("integer") => vec![json!(3)],
        Some("object") => vec![json!({"changed": "changed"})],
        Some("array") => vec![json!(["changed"])],
        _ => vec![json!("changed")],
    });
    for sample in samples {
        let value = format!("{path}={sample}");
        match chart.render(&[&value]) {
            Ok(objects) if objects == unchanged => {}
            Ok(_) => return Ok(()),
            // Only a template's `fail` has the path with dots. The schema must accept the sample.
            Err(_) => return chart.ensure_refused(&value, &format!("): {path} ")),
        }
    }
    bail!("the chart accepts {path} and ignores it")
}

fn check_refusals(chart: &Chart) -> Result<()> {
    chart.ensure_refused(r#"watchNamespaces=["No Name"]"#, "watchNamespaces")?;
    chart.ensure_refused(r#"image.repository="mirror/zk""#, "set defaultServerImage")?;
    chart.ensure_refused(r#"podLabels={"app.kubernetes.io/name":"other"}"#, "remove that label")
}

/// Renders the chart with Flux's versions, as a subchart with and without an alias, in a release with a long name.
fn check_subchart(chart: &Chart) -> Result<()> {
    let parent = tempfile::tempdir()?;
    let version = format!("{VERSION}+4fda46fd8c4e");
    let mut package = Command::new(chart.helm);
    package.arg("package").arg(chart.path).args(["--version", &version, "--app-version", &version]);
    command::run(package.arg("--destination").arg(parent.path().join("charts")))?;
    let release = "platform.of-a-team-whose-release-has-a-very-long-name";
    let parent = Chart { helm: chart.helm, path: parent.path(), release };
    for alias in [None, Some("ZK_Operator")] {
        let name = alias.unwrap_or(OPERATOR);
        let condition = format!("{name}.enabled");
        let dependency =
            json!({"name": OPERATOR, "version": version, "alias": alias, "condition": condition});
        let file = json!({
            "apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [dependency],
        });
        fs::write(parent.path.join("Chart.yaml"), file.to_string())?;
        let own = [
            "enabled=true",
            "crds.install=true",
            r#"commonLabels.team="a""#,
            r#"commonAnnotations.team="a""#,
        ];
        let own = ALL_PARTS.iter().chain(&own).map(|value| format!("{name}.{value}"));
        let global = r#"global={"imageRegistry":"mirror.test","ofAnotherChart":1}"#.to_owned();
        let objects = parent.render_only(&own.chain([global]).collect::<Vec<_>>())?;
        check_metadata(&objects).with_context(|| format!("as the subchart {name}"))?;
        let tag = version.replace('+', "_");
        let expected = [OPERATOR, "zabra"].map(|image| format!("mirror.test/{image}:{tag}"));
        let images = images(&objects)?;
        ensure!(images == expected, "as the subchart {name}, the images are {images:?}");
        let disabled = parent.render_only(&[format!("{condition}=false")])?;
        ensure!(disabled.is_empty(), "the disabled subchart {name} has objects");
    }
    Ok(())
}

/// Checks names and labels by the API server's rules, that all objects have `team`, and that the selectors match.
fn check_metadata(objects: &[Value]) -> Result<()> {
    let is_valid = |text: &str, punctuation: &str| {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || punctuation.contains(c);
        let has_valid_ends = text.trim_matches(|c| punctuation.contains(c)) == text;
        text.chars().all(is_allowed) && has_valid_ends
    };
    let deployment = find(objects, "Deployment")?;
    let (pod, service) = (&deployment["spec"]["template"], find(objects, "Service")?);
    for object in objects {
        let name = text(&object["metadata"]["name"]);
        let (punctuation, length_max) = if object == service { ("-", 63) } else { ("-.", 253) };
        ensure!(
            is_valid(name, punctuation) && name == name.to_lowercase() && name.len() <= length_max,
            "the name {name} is invalid"
        );
    }
    for metadata in objects.iter().chain([pod]).map(|object| &object["metadata"]) {
        ensure!(
            metadata["labels"]["team"] == "a" && metadata["annotations"]["team"] == "a",
            "the common label or annotation is missing in {metadata}"
        );
        for (key, value) in metadata["labels"].as_object().into_iter().flatten() {
            let is_valid = |value: &str| is_valid(value, "-_.") && value.len() <= 63;
            ensure!(value.as_str().is_some_and(is_valid), "the label {key}={value} is invalid");
        }
    }
    for (selector, selected) in [
        (&deployment["spec"]["selector"]["matchLabels"], pod),
        (&pod["spec"]["topologySpreadConstraints"][0]["labelSelector"]["matchLabels"], pod),
        (&find(objects, "PodDisruptionBudget")?["spec"]["selector"]["matchLabels"], pod),
        (&service["spec"]["selector"], pod),
        (&find(objects, "ServiceMonitor")?["spec"]["selector"]["matchLabels"], service),
    ] {
        let labels = &selected["metadata"]["labels"];
        let matches = |(key, value): (&String, &Value)| labels[key] == *value;
        ensure!(
            selector.as_object().is_some_and(|selector| selector.iter().all(matches)),
            "{selector} does not select {labels}"
        );
    }
    Ok(())
}

fn check_images(chart: &Chart) -> Result<()> {
    let digest = format!("sha256:{}", "0".repeat(64));
    let pinned = format!("a.test/zk-operator:1@{digest}");
    let (in_tag, apart) =
        (format!(r#"image.tag="1@{digest}""#), format!("image.digest={digest:?}"));
    let mirror = r#"image.registry="b.test:5000/cache""#;
    for (values, expected) in [
        (&[in_tag.as_str()][..], [pinned.as_str(), "a.test/zk:1"]),
        (&[apart.as_str()], [pinned.as_str(), "a.test/zk:1"]),
        (
            &[mirror, r#"global.imageRegistry="c.test""#, r#"defaultServerImage="team/zk:2""#],
            ["b.test:5000/cache/zk-operator:1", "b.test:5000/cache/team/zk:2"],
        ),
    ] {
        let image = [r#"image.repository="a.test/zk-operator""#, r#"image.tag="1""#];
        let objects = chart.render(&[&image, values].concat())?;
        let images = images(&objects)?;
        ensure!(images == expected, "with {values:?}, the images are {images:?}");
    }
    Ok(())
}

/// Checks that the operator has permissions in exactly the namespaces that it watches.
fn check_permissions(chart: &Chart) -> Result<()> {
    let objects = chart.render(&[])?;
    find(&objects, "ClusterRoleBinding")?;
    ensure!(variable(&objects, "WATCH_NAMESPACE")?.is_empty(), "the default watches too little");

    let objects = chart.render(&[r#"watchNamespaces=["two","one"]"#, "rbac.aggregate=false"])?;
    for object in &objects {
        let metadata = &object["metadata"];
        ensure!(metadata["namespace"].is_string(), "{} is in no namespace", metadata["name"]);
    }
    for kind in ["Role", "RoleBinding"] {
        let found: BTreeSet<&str> = objects
            .iter()
            .filter(|object| object["kind"] == kind)
            .filter(|object| !text(&object["metadata"]["name"]).ends_with("-lease"))
            .map(|object| text(&object["metadata"]["namespace"]))
            .collect();
        ensure!(found == BTreeSet::from(["one", "two"]), "{kind}s are in {found:?}");
    }
    let watched = variable(&objects, "WATCH_NAMESPACE")?;
    ensure!(watched == "one,two", "the operator watches `{watched}`");
    let scraped = &find(&objects, "PodMonitor")?["spec"]["namespaceSelector"];
    ensure!(*scraped == json!({"matchNames": ["one", "two"]}), "the PodMonitor has {scraped}");

    let objects = chart.render(&[r#"watchNamespaces=["one"]"#, r#"userNamespaces=["a-team"]"#])?;
    let role = find(&objects, "Role")?;
    let mut rules = role["rules"].as_array().into_iter().flatten();
    let is_for_users = |resource: &Value| {
        resource == "secrets"
            || resource == "namespaces"
            || resource == "events"
            || text(resource).starts_with("zookeeperusers")
    };
    ensure!(rules.all(|rule| is_for_users(&rule["resources"][0])), "a team's namespace has {role}");
    ensure!(variable(&objects, "USER_NAMESPACE")? == "a-team", "a team's users are not watched");
    Ok(())
}

/// Checks that `crds.only` renders the objects in `directory` and no others, and that Helm keeps them.
fn check_crds_apart(chart: &Chart, directory: &Path) -> Result<()> {
    let identify = |object: &Value| format!("{} {}", object["kind"], object["metadata"]["name"]);
    let mut expected = BTreeSet::new();
    for file in fs::read_dir(directory)? {
        expected.extend(parse(&fs::read_to_string(file?.path())?)?.iter().map(identify));
    }
    let objects = chart.render(&["crds.install=true", "crds.only=true", "rbac.aggregate=false"])?;
    let found: BTreeSet<String> = objects.iter().map(identify).collect();
    ensure!(found == expected, "crds.only renders {found:?} instead of {expected:?}");
    for object in &objects {
        let policy = &object["metadata"]["annotations"]["helm.sh/resource-policy"];
        ensure!(policy == "keep", "`helm uninstall` deletes {}", identify(object));
    }
    Ok(())
}

fn parse(documents: &str) -> Result<Vec<Value>> {
    let objects = documents.split("\n---\n").map(serde_norway::from_str::<Value>);
    objects.filter(|object| !matches!(object, Ok(Value::Null))).map(|object| Ok(object?)).collect()
}

fn find<'a>(objects: &'a [Value], kind: &str) -> Result<&'a Value> {
    let found = objects.iter().find(|object| object["kind"] == kind);
    found.with_context(|| format!("the chart renders no {kind}"))
}

fn container(objects: &[Value]) -> Result<&Value> {
    Ok(&find(objects, "Deployment")?["spec"]["template"]["spec"]["containers"][0])
}

/// An environment variable of the operator. Empty if it is not set.
fn variable<'a>(objects: &'a [Value], name: &str) -> Result<&'a str> {
    let mut variables = container(objects)?["env"].as_array().into_iter().flatten();
    let found = variables.find(|variable| variable["name"] == name);
    Ok(found.map_or("", |variable| text(&variable["value"])))
}

/// The images of the operator and the server.
fn images(objects: &[Value]) -> Result<[&str; 2]> {
    Ok([text(&container(objects)?["image"]), variable(objects, "DEFAULT_SERVER_IMAGE")?])
}

fn text(string: &Value) -> &str {
    string.as_str().unwrap_or_default()
}
