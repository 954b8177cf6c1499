//! What `top` shows, derived from each member's last two readings. Also its JSON output.

use super::Options;
use super::advice::Advice;
use crate::target::TargetError;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Instant;
use zk_admin_api::member::MemberReport;
use zk_admin_api::usage::{Client, Counts, Entry, Measure, UsageReport, Window};
use zk_protocol::ids::Epoch;
use zk_protocol::paths;

/// A member's values are hidden once a request has been pending for this many seconds.
const STALE_S: u64 = 3;

/// The pages `/member`, `monitor` and `usage` of one member.
pub(super) struct Reading {
    pub(super) status: MemberReport,
    pub(super) monitor: Value,
    pub(super) at: Instant,
    pub(super) window: Window,
    pub(super) usage: Result<UsageReport, TargetError>,
}

#[derive(Default)]
pub(super) struct MemberReadings {
    pub(super) previous: Option<Reading>,
    pub(super) latest: Option<Reading>,
    /// Why there is no latest reading.
    pub(super) error: Option<TargetError>,
    pub(super) pending_since: Option<Instant>,
}

/// The members of an ensemble, and the sources of its load.
#[derive(Serialize)]
#[allow(missing_docs)] // As in the JSON output.
pub struct View {
    pub ensemble: String,
    pub window: Window,
    pub members: Vec<MemberRow>,
    pub total: Rates,
    pub clients: Vec<LoadRow<Client>>,
    pub users: Vec<LoadRow<String>>,
    pub paths: Vec<LoadRow<String>>,
    pub operations: Vec<LoadRow<String>>,
    pub advice: Vec<Advice>,
    /// Why no member has listed the sources of its load.
    #[serde(skip)]
    pub load_error: Option<String>,
}

/// Rates and mean times are those between the two readings. `None`: not measured.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs)] // As in the JSON output.
pub struct MemberRow {
    pub name: String,
    pub role: String,
    pub lag_transactions: Option<u64>,
    pub requests_per_second: Option<f64>,
    pub read_ms: Option<f64>,
    pub write_ms: Option<f64>,
    pub fsync_ms: Option<f64>,
    pub connections: Option<usize>,
    pub disk_free_bytes: Option<u64>,
    pub memory_bytes: Option<u64>,
    pub epoch: Option<Epoch>,
    pub uptime_ms: Option<u64>,
    pub problem: Option<String>,
    /// Whether `problem` only says why the member has not listed its load.
    #[serde(skip)]
    pub lacks_only_load: bool,
}

/// The load of one client, user, path or operation.
#[derive(Serialize)]
#[allow(missing_docs)] // As in the JSON output.
pub struct LoadRow<K> {
    pub key: K,
    /// `namespace/name` of the pod with the address in the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod: Option<String>,
    #[serde(flatten)]
    pub rates: Rates,
}

/// By [`Measure`], per second, summed over the members. Time is in milliseconds.
#[derive(Default)]
pub struct Rates([f64; Measure::ALL.len()]);

impl Rates {
    /// The rate of one measure.
    pub fn get(&self, measure: Measure) -> f64 {
        self.0[measure as usize]
    }

    /// Adds the rates of `counts`, which were measured over `seconds`. Converts time from
    /// nanoseconds to milliseconds.
    fn add(&mut self, counts: Counts, seconds: u64) {
        for (rate, measure) in self.0.iter_mut().zip(Measure::ALL) {
            let unit = if measure == Measure::Time { 1e6 } else { 1.0 };
            *rate += counts.get(measure) as f64 / unit / seconds.max(1) as f64;
        }
    }
}

impl Serialize for Rates {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let names = ["requests", "bytes", "watches", "timeMs", "limited"];
        let names = names.iter().map(|name| format!("{name}PerSecond"));
        serializer.collect_map(names.zip(self.0))
    }
}

impl View {
    pub(super) fn new(
        ensemble: String,
        members: &[(&str, &MemberReadings)],
        options: Options,
        now: Instant,
    ) -> Self {
        let Options { window, sort, .. } = options;
        let current = || members.iter().filter_map(|(_, readings)| readings.current(now));
        let leader = current().find(|reading| reading.monitor["server_state"] == "leader");
        let reports = current().filter(|reading| reading.window == window);
        let reports: Vec<_> = reports.flat_map(|reading| &reading.usage).collect();
        let mut total = Rates::default();
        for report in &reports {
            total.add(report.total, report.seconds);
        }
        let errors = members.iter().filter_map(|(_, readings)| match readings.current(now) {
            Some(reading) => reading.usage.as_ref().err(),
            None => readings.error.as_ref(),
        });
        let load_error = errors.map(ToString::to_string).find(|_| reports.is_empty());
        View {
            ensemble,
            window,
            members: members
                .iter()
                .map(|(name, readings)| readings.row(name, leader, now))
                .collect(),
            total,
            clients: merge(&reports, sort, |report| &report.clients),
            users: merge(&reports, sort, |report| &report.users),
            paths: without_repeats(merge(&reports, sort, |report| &report.paths)),
            operations: merge(&reports, sort, |report| &report.operations),
            advice: Vec::new(),
            load_error,
        }
    }

    /// The address and the field `pod` of the first clients, and of the first users without a login.
    pub(super) fn pods(
        &mut self,
        rows: usize,
    ) -> impl Iterator<Item = (IpAddr, &mut Option<String>)> {
        let clients = self.clients.iter_mut().take(rows);
        let users = self.users.iter_mut().take(rows);
        let users = users
            .filter_map(|row| Some((row.key.strip_prefix("ip:")?.parse().ok()?, &mut row.pod)));
        clients.map(|row| (row.key.address.ip(), &mut row.pod)).chain(users)
    }
}

/// Sums one list of the members' reports by key. The row with the highest rate of `sort` comes
/// first.
fn merge<K: Ord + Clone>(
    reports: &[&UsageReport],
    sort: Measure,
    list: fn(&UsageReport) -> &[Entry<K>],
) -> Vec<LoadRow<K>> {
    let mut sums = BTreeMap::<K, Rates>::new();
    for report in reports {
        for Entry { key, counts } in list(report) {
            sums.entry(key.clone()).or_default().add(*counts, report.seconds);
        }
    }
    let mut rows: Vec<_> =
        sums.into_iter().map(|(key, rates)| LoadRow { key, pod: None, rates }).collect();
    rows.sort_by(|a, b| b.rates.get(sort).total_cmp(&a.rates.get(sort)));
    rows
}

/// Removes each subtree whose whole load is that of one child.
fn without_repeats(mut rows: Vec<LoadRow<String>>) -> Vec<LoadRow<String>> {
    let parent = |row: &LoadRow<String>| Some((paths::split(&row.key)?.0.to_owned(), row.rates.0));
    let repeats: Vec<_> = rows.iter().filter_map(parent).collect();
    rows.retain(|row| !repeats.contains(&(row.key.clone(), row.rates.0)));
    rows
}

impl MemberReadings {
    /// For how many seconds the request has been pending, once that is at least [`STALE_S`].
    fn stale_seconds(&self, now: Instant) -> Option<u64> {
        Some((now - self.pending_since?).as_secs()).filter(|seconds| *seconds >= STALE_S)
    }

    /// The latest reading, unless the member has stopped answering.
    fn current(&self, now: Instant) -> Option<&Reading> {
        if self.stale_seconds(now).is_some() {
            return None;
        }
        self.latest.as_ref()
    }

    /// The member's row in the table. Its lag comes from the metrics of `leader`.
    fn row(&self, name: &str, leader: Option<&Reading>, now: Instant) -> MemberRow {
        let name = name.to_owned();
        let Some(Reading { status, monitor, at, usage, .. }) = self.current(now) else {
            let stale = self
                .stale_seconds(now)
                .map(|seconds| format!("{name} has not answered for {seconds} s"));
            let problem = self.error.as_ref().map(ToString::to_string).or(stale);
            let role = if problem.is_some() { "unreachable" } else { "connecting" };
            return MemberRow { name, role: role.to_owned(), problem, ..MemberRow::default() };
        };
        let rate = |key: &str| {
            let previous = self.previous.as_ref()?;
            let increase = monitor[key].as_f64()? - previous.monitor[key].as_f64()?;
            // A restart or `srst` resets the counters.
            (increase >= 0.0).then(|| increase / (*at - previous.at).as_secs_f64())
        };
        let mean = |key: &str| {
            let count = rate(&format!("cnt_{key}")).filter(|count| *count > 0.0)?;
            Some(rate(&format!("sum_{key}"))? / count)
        };
        let role = monitor["server_state"].as_str();
        let lag_key = format!("{}_learner_lag_transactions", status.server_id);
        let free = ["data_disk_free_bytes", "log_disk_free_bytes"].map(|key| monitor[key].as_u64());
        let fault = status.fault.as_ref().map(|fault| format!("{name}: {fault}"));
        MemberRow {
            name,
            role: role.map_or_else(|| status.state.to_string(), str::to_owned),
            lag_transactions: leader.and_then(|leader| leader.monitor[&lag_key].as_u64()),
            requests_per_second: rate("packets_received"),
            read_ms: mean("readlatency"),
            write_ms: mean("updatelatency"),
            fsync_ms: mean("fsync_duration_seconds").map(|seconds| seconds * 1000.0),
            connections: Some(status.connections),
            disk_free_bytes: free.into_iter().flatten().min(),
            memory_bytes: (status.memory.as_ref().map(|memory| memory.used_bytes))
                .or(monitor["process_resident_memory_bytes"].as_u64()),
            epoch: status.serving.then_some(status.current_epoch),
            uptime_ms: monitor["uptime"].as_u64(),
            lacks_only_load: fault.is_none() && usage.is_err(),
            problem: fault.or(usage.as_ref().err().map(ToString::to_string)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::time::Duration;

    #[test]
    fn rates_and_latencies_are_those_between_two_readings_and_unknown_after_a_reset() {
        let start = Instant::now();
        let reading = |second, requests: u64, total_ms: u64| {
            Some(Reading {
                status: MemberReport::default(),
                monitor: json!({"packets_received": requests, "cnt_updatelatency": requests, "sum_updatelatency": total_ms}),
                at: start + Duration::from_secs(second),
                window: Window::Minute,
                usage: Ok(UsageReport::default()),
            })
        };
        let values = |latest| {
            let readings = MemberReadings {
                previous: reading(0, 100, 100),
                latest,
                ..MemberReadings::default()
            };
            let row = readings.row("a", None, start);
            (row.requests_per_second, row.write_ms)
        };
        assert_eq!(values(reading(2, 120, 200)), (Some(10.0), Some(5.0)));
        assert_eq!(values(reading(2, 100, 100)), (Some(0.0), None));
        assert_eq!(values(reading(2, 5, 5)), (None, None));
    }
}
