//! The values of metrics at one time, and their formats.

use crate::definition::{Definition, Kind, LABELS_MAX};
use crate::distribution::Distribution;
use parking_lot::Mutex;
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};
use std::time::{Duration, Instant};

#[derive(Clone, Debug)]
pub(crate) enum Value {
    /// JSON keeps integers and fractions apart, as `mntr` must.
    Number(Json),
    Distribution(Box<Distribution>),
}

/// A text format for scrapers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Prometheus' own format.
    Prometheus,
    /// OpenMetrics.
    OpenMetrics,
}

/// A metric whose value is passed to [`Report::set`] on demand.
pub struct Polled(pub(crate) &'static Definition);

impl Polled {
    pub(crate) const fn new(definition: &'static Definition) -> Self {
        Polled(definition)
    }

    /// Adds nothing, because [`Report::set`] provides the value. The table of metrics calls this
    /// method on every kind of metric.
    pub(crate) fn report(&self, _: &mut Report) {}
}

/// Values by the metric's name and the value of its label.
#[derive(Clone, Debug, Default)]
pub struct Report(BTreeMap<&'static str, (&'static Definition, BTreeMap<String, Value>)>);

impl Report {
    /// Sets the value of a metric without labels.
    pub fn set(&mut self, metric: &Polled, number: impl Into<Json>) {
        self.set_labelled(metric, "", number);
    }

    /// Sets the metric's value for one label.
    pub fn set_labelled(&mut self, metric: &Polled, label: &str, number: impl Into<Json>) {
        self.insert(metric.0, label, Value::Number(number.into()));
    }

    /// Stores the value of a metric for one label. Does nothing if the metric already has more than
    /// `LABELS_MAX` labels.
    pub(crate) fn insert(&mut self, definition: &'static Definition, label: &str, value: Value) {
        let entry = self.0.entry(definition.name);
        let (_, values) = entry.or_insert((definition, BTreeMap::new()));
        if values.len() <= LABELS_MAX {
            values.insert(label.to_owned(), value);
        }
    }

    /// Removes the metrics whose labels are names of nodes.
    pub fn remove_namespaces(&mut self) {
        self.0.retain(|name, _| !name.ends_with("_per_namespace"));
    }

    /// The keys and values of `mntr`. Source: `AvgMinMaxPercentileCounterSet.java`.
    pub fn flatten(&self) -> Vec<(String, Json)> {
        let mut flat = Vec::new();
        for (name, (definition, values)) in &self.0 {
            for (label, value) in values {
                let separator = if label.is_empty() { "" } else { "_" };
                let name = format!("{label}{separator}{name}");
                match value {
                    Value::Number(number) => flat.push((name, number.clone())),
                    Value::Distribution(values) => {
                        let parts = statistics(definition.kind, values).into_iter();
                        flat.extend(parts.map(|(part, number)| (format!("{part}_{name}"), number)));
                    }
                }
            }
        }
        flat
    }

    /// The page for Prometheus. Source: `PrometheusMetricsProvider.java`.
    pub fn render(&self, format: Format) -> String {
        let mut out = String::new();
        for (definition, values) in self.0.values() {
            let Definition { name, kind, label, help, .. } = **definition;
            let (name, number_suffix) = match (format, kind) {
                (Format::OpenMetrics, Kind::Counter) => (name.trim_end_matches("_total"), "_total"),
                _ => (name, ""),
            };
            let _ = writeln!(out, "# HELP {name} {help}\n# TYPE {name} {}", kind.as_str());
            for (key, value) in values {
                let mut line = |suffix: &str, more: &str, value: &dyn Display| {
                    let _ = match (label, more) {
                        ("", "") => writeln!(out, "{name}{suffix} {value}"),
                        ("", _) => writeln!(out, "{name}{suffix}{{{more}}} {value}"),
                        (_, "") => writeln!(out, "{name}{suffix}{{{label}=\"{key}\"}} {value}"),
                        _ => writeln!(out, "{name}{suffix}{{{label}=\"{key}\",{more}}} {value}"),
                    };
                };
                match value {
                    Value::Number(number) => line(number_suffix, "", number),
                    Value::Distribution(values) => render_distribution(kind, values, line),
                }
            }
        }
        if format == Format::OpenMetrics {
            out.push_str("# EOF\n");
        }
        out
    }
}

/// The figures that `mntr` shows for a distribution, each with the prefix of its key, such as
/// `avg`.
fn statistics(kind: Kind, values: &Distribution) -> Vec<(&'static str, Json)> {
    let mean = values.sum / values.count.max(1) as f64;
    // Scripts parse Java's values as integers, except the mean with its four decimals.
    let (mean, number): (f64, fn(f64) -> Json) = match kind {
        Kind::Histogram(_) => (mean, Json::from),
        _ => ((mean * 1e4).round() / 1e4, |value| json!(value.round() as u64)),
    };
    let mut parts = vec![
        ("avg", json!(mean)),
        ("min", number(values.min)),
        ("max", number(values.max)),
        ("cnt", json!(values.count)),
        ("sum", number(values.sum)),
    ];
    if kind != Kind::Summary {
        for (part, fraction) in [("p50", 0.5), ("p95", 0.95), ("p99", 0.99), ("p999", 0.999)] {
            parts.push((part, number(values.quantile(fraction).unwrap_or(0.0))));
        }
    }
    parts
}

/// Produces Prometheus' lines for a histogram or summary. For each, calls `line` with the suffix of
/// the name, a further label and the value.
fn render_distribution(
    kind: Kind,
    values: &Distribution,
    mut line: impl FnMut(&str, &str, &dyn Display),
) {
    if let Kind::Histogram(bounds) = kind {
        let mut count = 0;
        for (index, bound) in bounds.iter().enumerate() {
            count += values.buckets.get(index).unwrap_or(&0);
            line("_bucket", &format!("le=\"{bound}\""), &count);
        }
        line("_bucket", "le=\"+Inf\"", &values.count);
    } else {
        let fractions: &[f64] = match kind {
            Kind::Quantiles => &[0.5, 0.9, 0.99],
            _ => &[0.5],
        };
        for fraction in fractions {
            let value = values.quantile(*fraction).unwrap_or(f64::NAN);
            line("", &format!("quantile=\"{fraction}\""), &value);
        }
    }
    line("_count", "", &values.count);
    line("_sum", "", &values.sum);
}

/// Keeps values that take long to read.
#[derive(Default)]
pub struct ReportCache {
    /// Locked while the values are read.
    read_at: Mutex<Option<Instant>>,
    report: Mutex<Report>,
}

impl ReportCache {
    /// Calls `read` at most once a second. While it runs, other callers return at once, so
    /// a stalled disk blocks only one thread.
    pub fn refresh(&self, read: impl FnOnce() -> Report) {
        if let Some(mut read_at) = self.read_at.try_lock()
            && read_at.is_none_or(|at| at.elapsed() >= Duration::from_secs(1))
        {
            let report = read();
            *self.report.lock() = report;
            *read_at = Some(Instant::now());
        }
    }

    /// The result of the last refresh.
    pub fn get(&self) -> Report {
        self.report.lock().clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::instruments::Series;
    use crate::{METRICS, namespace};

    /// A report of a private copy of the metric: other tests change the metric itself.
    fn report_of(metric: &Series, record: impl FnOnce(&Series)) -> Report {
        let (copy, mut report) = (Series::new(metric.0), Report::default());
        record(&copy);
        copy.report(&mut report);
        report
    }

    #[test]
    fn a_bucket_counts_all_values_up_to_its_bound() {
        let report = report_of(&METRICS.fsync_batch_transactions, |series| {
            [1.0, 2.0, 3.0, 1e6].into_iter().for_each(|value| series.add(value));
        });
        let page = report.render(Format::Prometheus);
        for (bound, count) in [("1", 1), ("2", 2), ("4", 3), ("4096", 3), ("+Inf", 4)] {
            let line = format!("\nfsync_batch_transactions_bucket{{le=\"{bound}\"}} {count}\n");
            assert!(page.contains(&line), "{page}");
        }
    }

    #[test]
    fn mntr_has_whole_milliseconds_and_prometheus_their_fractions() {
        let report = report_of(&METRICS.ack_latency, |series| series.add_labelled("2", 3, 0.75));
        let flat = BTreeMap::from_iter(report.flatten());
        assert_eq!(flat["sum_2_ack_latency"].to_string(), "2");
        assert_eq!(flat["avg_2_ack_latency"].to_string(), "0.75");
        let page = report.render(Format::Prometheus);
        assert!(page.ends_with("\nack_latency_sum{key=\"2\"} 2.25\n"), "{page}");
    }

    #[test]
    fn clients_can_neither_forge_lines_nor_add_labels_without_limit() {
        let report = report_of(&METRICS.quota_exceeded_error_per_namespace, |series| {
            let hostile = ["/a\"} 1".to_owned(), format!("/{}", "a".repeat(65))];
            for path in hostile.into_iter().chain((0..1_000).map(|index| format!("/n{index}/a"))) {
                series.add_labelled(namespace(&path).unwrap(), 1, 1.0);
            }
        });
        let flat = BTreeMap::from_iter(report.flatten());
        assert_eq!(flat.len(), LABELS_MAX);
        assert_eq!(flat["_other_quota_exceeded_error_per_namespace"], 903);
        assert!(flat.keys().all(|key| !key.starts_with('a')));
    }
}
