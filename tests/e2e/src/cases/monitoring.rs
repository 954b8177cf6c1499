//! A real Prometheus scrapes the operator and an ensemble under load, and answers the chart's queries.
//!
//! The Prometheus Operator does not run here. This case turns the chart's monitors into scrape jobs in its place.

use crate::ensemble::NAME;
use crate::kube::{Background, Kube, OPERATOR_NAMESPACE};
use crate::network::get;
use crate::operator;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use serde_json::{Value, json};
use std::fs;
use std::time::Duration;

/// In the cluster's own network namespace.
const PROMETHEUS: &str = "127.0.0.1:9090";

pub(super) fn run(suite: &mut Suite) -> Outcome {
    let ensemble = suite.ensemble()?;
    // The status counts the writer as a client without TLS.
    suite.end_idle_period();
    let chart = render_chart(suite)?;
    let _writer = suite.start_writer(&ensemble, "monitoring", 100)?;
    let prometheus = start_prometheus(suite, &chart)?;
    let mut queries = dashboard_queries(&chart["ConfigMap"], &suite.kube.namespace)?;
    queries.extend(metrics_of_alerts(&chart["PrometheusRule"]));
    queries.push("sum(up) == 4".to_owned());
    note!("  {} queries", queries.len());
    wait_until("every query has data", Duration::from_secs(120), || {
        queries.retain(|query| !has_data(suite, query));
        let log = prometheus.output()?;
        ensure(queries.is_empty(), || format!("{log}\n{queries:#?}"))
    })
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn fields(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn text(string: &Value) -> &str {
    string.as_str().unwrap_or_default()
}

/// The chart's objects for monitoring, by kind.
fn render_chart(suite: &Suite) -> Outcome<Value> {
    let chart = suite.environment.project.join("charts/zabra-operator");
    let parts = ["serviceMonitor", "podMonitor", "prometheusRule", "dashboard"];
    let values = parts.map(|part| format!("monitoring.{part}.enabled=true"));
    let rendered = suite.kube.helm(&[
        "template",
        operator::RELEASE,
        &chart.to_string_lossy(),
        "--show-only=templates/monitoring.yaml",
        "--set",
        &values.join(","),
    ])?;
    let parse = |document| {
        let object: Value = serde_norway::from_str(document).map_err(|error| error.to_string())?;
        Ok((text(&object["kind"]).to_owned(), object))
    };
    rendered.split("\n---\n").map(parse).collect()
}

fn start_prometheus(suite: &Suite, chart: &Value) -> Outcome<Background> {
    let monitor = &chart["PodMonitor"]["spec"];
    let endpoint = &monitor["podMetricsEndpoints"][0];
    let label = text(&monitor["selector"]["matchExpressions"][0]["key"]);
    // Other cases may have left more ensembles in this namespace.
    let members = scrape_job(&suite.kube, &format!("{label}={NAME}"), &endpoint["port"], endpoint)?;

    let (monitor, service) = (&chart["ServiceMonitor"]["spec"], &chart["Service"]);
    let (endpoint, port) = (&monitor["endpoints"][0], &service["spec"]["ports"][0]);
    let is_selected = fields(&monitor["selector"]["matchLabels"])
        .all(|(key, value)| service["metadata"]["labels"][key] == *value);
    ensure(is_selected && port["name"] == endpoint["port"], || {
        format!("{monitor} does not select {service}")
    })?;
    let selector: Vec<_> = fields(&service["spec"]["selector"])
        .map(|(key, value)| format!("{key}={}", text(value)))
        .collect();
    let kube = Kube::new(&suite.environment, OPERATOR_NAMESPACE);
    let operator = scrape_job(&kube, &selector.join(","), &port["targetPort"], endpoint)?;

    let config =
        json!({"global": {"scrape_interval": "3s"}, "scrape_configs": [members, operator]});
    fs::write(suite.directory().join("prometheus.json"), config.to_string())
        .map_err(|error| error.to_string())?;
    let mut command = suite.environment.command("prometheus");
    command.args(["--config.file=prometheus.json", "--storage.tsdb.path=prometheus"]).args([
        "--log.level=warn",
        "--web.listen-address",
        PROMETHEUS,
    ]);
    Background::start(command.current_dir(suite.directory()))
}

/// The job for a monitor's endpoint, which scrapes a named port of the selected pods.
fn scrape_job(kube: &Kube, selector: &str, port: &Value, endpoint: &Value) -> Outcome<Value> {
    let mut targets = Vec::new();
    for pod in kube.list(&["pods", "--selector", selector])? {
        let mut labels = json!({"namespace": kube.namespace, "pod": pod["metadata"]["name"]});
        for (key, value) in fields(&pod["metadata"]["labels"]) {
            let key = key.replace(['.', '/', '-'], "_");
            labels[format!("__meta_kubernetes_pod_label_{key}")] = value.clone();
        }
        let addresses: Vec<_> = items(&pod["spec"]["containers"][0]["ports"])
            .filter(|found| found["name"] == *port)
            .map(|found| format!("{}:{}", text(&pod["status"]["podIP"]), found["containerPort"]))
            .collect();
        targets.push(json!({"targets": addresses, "labels": labels}));
    }
    let in_snake_case = |rule| -> Value {
        fields(rule).map(|(key, value)| (key.replace("Label", "_label"), value.clone())).collect()
    };
    Ok(json!({
        "job_name": kube.namespace,
        "metrics_path": endpoint["path"],
        "honor_labels": endpoint["honorLabels"] == true,
        "relabel_configs": items(&endpoint["relabelings"]).map(in_snake_case).collect::<Value>(),
        "static_configs": targets,
    }))
}

/// The queries of all panels and variables, as Grafana would fill them in.
fn dashboard_queries(config_map: &Value, namespace: &str) -> Outcome<Vec<String>> {
    let mut queries = Vec::new();
    for file in ["zabra-ensemble.json", "zabra-fleet.json"] {
        let source = text(&config_map["data"][file])
            .replace("$namespace", namespace)
            .replace("$name", NAME)
            .replace("$__rate_interval", "1m");
        let dashboard: Value =
            serde_json::from_str(&source).map_err(|error| format!("{file}: {error}"))?;
        let targets = items(&dashboard["panels"]).flat_map(|panel| items(&panel["targets"]));
        queries.extend(targets.map(|target| text(&target["expr"]).to_owned()));
        queries.extend(items(&dashboard["templating"]["list"]).filter_map(|variable| {
            let arguments = text(&variable["query"]).strip_prefix("label_values(")?;
            Some(arguments.rsplit_once(',')?.0.to_owned())
        }));
    }
    Ok(queries)
}

/// The metrics that alerts depend on. Their own tests use invented series, so they would miss a wrong name.
fn metrics_of_alerts(rules: &Value) -> impl Iterator<Item = String> {
    items(&rules["spec"]["groups"][0]["rules"])
        .flat_map(|rule| text(&rule["expr"]).split_inclusive([' ', '\n', '(', ')', '{', '[']))
        .filter(|word| word.contains('_') && !word.ends_with('('))
        .map(|word| word.trim_end_matches([' ', '\n', ')', '{', '[']).to_owned())
        // It exists only beside a second operator.
        .filter(|name| name != "zookeeper_operator_cluster_left_alone")
        // These exist only with an archive, a memory limit or a filling disk. `tests/documents.rs` checks their names.
        .filter(|name| !name.starts_with("archive_") && name != "disk_full_in_seconds")
        .filter(|name| !name.starts_with("memory_"))
}

/// Whether the result has a finite number.
fn has_data(suite: &Suite, query: &str) -> bool {
    let encoded: String = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
    let page = get(&suite.environment, PROMETHEUS, &format!("/api/v1/query?query={encoded}"));
    let page: Value = serde_json::from_str(&page.unwrap_or_default()).unwrap_or_default();
    items(&page["data"]["result"])
        .any(|series| text(&series["value"][1]).parse().is_ok_and(f64::is_finite))
}
