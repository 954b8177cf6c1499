//! How to limit a client or a user that causes most of the load, and how to lift such limits.

use super::view::{Rates, View};
use crate::target::Target;
use crate::text::printable;
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use zk_admin_api::usage::Measure;

/// Keys and values of zoo.cfg.
pub(super) type Settings = BTreeMap<String, String>;

/// Marks the limits that `top` has proposed.
const PREFIX: &str = "limit.top-";
/// With the field that limits each, and the lowest rate that is worth a limit.
const MEASURES: [(Measure, &str, f64); 2] =
    [(Measure::Requests, "requestsPerSecond", 100.0), (Measure::Bytes, "bytesPerSecond", 1e6)];

/// A flood or a limit, and what to do about it.
#[derive(Serialize)]
#[allow(missing_docs)] // As in the JSON output.
pub struct Advice {
    pub finding: String,
    pub steps: Vec<Step>,
}

/// One thing to do.
#[derive(Serialize)]
pub struct Step {
    /// What it achieves.
    pub purpose: String,
    /// Without Kubernetes, lines of zoo.cfg.
    pub command: String,
}

impl Advice {
    pub(super) fn text(&self) -> String {
        let steps = self.steps.iter().map(|Step { purpose, command }| {
            format!("{purpose}:\n  {}\n", command.replace('\n', "\n  "))
        });
        format!("\n{}\n{}", self.finding, steps.collect::<String>())
    }
}

/// How to limit a client or user that floods the ensemble, and how to lift each limit that `top`
/// proposed earlier. `live` has the settings that the members have applied.
pub(super) fn advice(target: &Target, view: &View, live: &Settings) -> Vec<Advice> {
    let flood = MEASURES.into_iter().find_map(|measure| flood(target, view, live, measure));
    let limits = live.iter().filter_map(|(key, user)| {
        let limit = key.strip_suffix(".user").filter(|limit| limit.starts_with(PREFIX))?;
        let rates = MEASURES.map(|(measure, field, _)| {
            Some(format!(", at {} {measure}/s", live.get(&format!("{limit}.{field}"))?))
        });
        let rates = String::from_iter(rates.into_iter().flatten());
        let finding =
            printable(&format!("{limit} is in effect for {user}{rates}. Faster requests wait."));
        Some(Advice { finding, steps: vec![lift(target, limit, live)] })
    });
    flood.into_iter().chain(limits).collect()
}

/// Advice about the client, or else the user, that causes more than half of `measure` and more than
/// `rate_min` per second. `None` if there is none. The advice has no steps if a limit exists
/// already, or if no safe limit can be written.
fn flood(
    target: &Target,
    view: &View,
    live: &Settings,
    (measure, field, rate_min): (Measure, &str, f64),
) -> Option<Advice> {
    let total = view.total.get(measure);
    let dominates = |rates: &Rates| rates.get(measure) > rate_min.max(total / 2.0);
    let client = view.clients.iter().find(|row| dominates(&row.rates));
    let (who, user, rates) = if let Some(row) = client {
        let name = row.pod.clone().unwrap_or_else(|| row.key.address.to_string());
        (format!("The client {name} ({})", row.key.user), &row.key.user, &row.rates)
    } else {
        let row = view.users.iter().find(|row| dominates(&row.rates))?;
        let pod = row.pod.as_ref().map(|pod| format!(" ({pod})")).unwrap_or_default();
        (format!("The user {}{pod}", row.key), &row.key, &row.rates)
    };
    let rate = rates.get(measure);
    let mut finding =
        printable(&format!("{who} causes {:.0}% of all {measure}.", 100.0 * rate / total));
    // An address spares the other clients of the same user. A loopback address is that of a proxy.
    let address = client.map(|row| row.key.address.ip()).filter(|ip| !ip.is_loopback());
    if user == "digest:super" {
        finding += " If that is the real superuser, no limit applies: stop the client.";
    }
    if address.is_none() && user.starts_with("digest:") {
        finding += " Any client can claim a digest name, so a limit on that name could slow down other clients.";
        return Some(Advice { finding, steps: Vec::new() });
    }
    let user = address.map_or_else(|| user.clone(), |ip| format!("ip:{ip}"));
    let is_limited = live.iter().any(|(key, value)| {
        let limit = key.strip_suffix(".user").filter(|limit| limit.starts_with(PREFIX));
        *value == user && limit.is_some_and(|limit| live.contains_key(&format!("{limit}.{field}")))
    });
    // A client can choose a name that zoo.cfg can't express.
    if is_limited || printable(&user).contains('\\') || user.trim_end().ends_with(':') {
        return Some(Advice { finding, steps: Vec::new() });
    }
    // A round number between a hundredth and a tenth of the rate.
    let allowed = 10_u64.pow((rate as u64).ilog10() - 1);
    let limit = unused_name(target, live, &user)?;
    let mut keys = Settings::from([
        (format!("{limit}.user"), user.clone()),
        (format!("{limit}.{field}"), allowed.to_string()),
    ]);
    keys.extend(client.map(|_| (format!("{limit}.perSession"), "true".to_owned())));
    let (how, command) = match target.kubernetes() {
        Some(cluster) => (
            "The limit takes effect within 2 minutes, without a restart",
            cluster.patch_command(&json!({"config": keys})),
        ),
        None => ("Add to each member's zoo.cfg, without a restart", zoo_cfg(keys.iter())),
    };
    let scope = if client.is_some() { "session" } else { "member" };
    let purpose = format!(
        "If that is not intended, limit {user} to {allowed} {measure}/s per {scope}; further requests wait. {how}"
    );
    Some(Advice { finding, steps: vec![Step { purpose, command }, lift(target, &limit, &keys)] })
}

/// A name `limit.top-USER-N` for a new limit, which neither the members nor the spec use.
fn unused_name(target: &Target, live: &Settings, user: &str) -> Option<String> {
    let spec = target.kubernetes().and_then(|cluster| cluster.resource.spec.config.as_ref());
    let keys = || live.keys().chain(spec.into_iter().flat_map(|config| config.keys()));
    let user = user.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let mut names = (1..=keys().count() + 1).map(|number| format!("{PREFIX}{user:.48}-{number}"));
    names.find(|limit| !keys().any(|key| belongs_to(key, limit)))
}

/// Whether `key` is a field of `limit`, as `limit.a.user` is of `limit.a`.
fn belongs_to(key: &str, limit: &str) -> bool {
    key.rsplit_once('.').is_some_and(|(name, _)| name == limit)
}

/// The step that removes all keys of `limit` that `settings` has.
fn lift(target: &Target, limit: &str, settings: &Settings) -> Step {
    let keys = settings.iter().filter(|(key, _)| belongs_to(key, limit));
    let (purpose, command) = if let Some(cluster) = target.kubernetes() {
        let nulls = Map::from_iter(keys.map(|(key, _)| (key.clone(), Value::Null)));
        ("To lift the limit", cluster.patch_command(&json!({"config": nulls})))
    } else {
        ("To lift the limit, remove from each member's zoo.cfg", zoo_cfg(keys))
    };
    Step { purpose: purpose.to_owned(), command }
}

fn zoo_cfg<'a>(keys: impl Iterator<Item = (&'a String, &'a String)>) -> String {
    Vec::from_iter(keys.map(|(key, value)| printable(&format!("{key}={value}")))).join("\n")
}
