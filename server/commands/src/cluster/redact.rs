//! Removes secrets and the paths of nodes from a report. A text stays only if its key is listed
//! here, so a new field is redacted until somebody has judged it.

use super::overview::containers;
use crate::target::{elements, name, text};
use jiff::Timestamp;
use serde_json::Value;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use zk_admin_api::in_api_group;
use zk_admin_api::settings::is_live_key;

const REDACTED: &str = "[redacted]";
/// Keys of names, versions and states.
const NAMES: &str = "accessModes address advice apiVersion bind check clientEndpoint clusterId \
    clusterIP config configVersion currentRevision effect fingerprint from hostIP image imageID \
    imagePullPolicy key kind lastZxid leader level logLevel member members mode mountPath name \
    namespace node nodeName operator peer peerLogin peerTls phase plaintext pod podIP \
    predicate priorityClassName protocol qosClass region release role schedule secretName claimName \
    serviceAccountName session sessionPasswords severity size state status storageClassName \
    subject to topologyKey trusted type uid updatePolicy updateRevision values version volumeName \
    whenDeleted whenScaled whenUnsatisfiable zone zxid cipher kerberosPrincipals principal realm \
    serviceName mismatchPolicy restorePolicy dryRunPolicy branch restoreBranch comparedAt \
    namedBackups maintenanceWindows";
/// Keys of objects that have only labels or quantities.
const PUBLIC: &str = "capacity labels limits matchLabels nodeSelector requests selector";
/// Keys of sentences and URLs, which may quote anything.
const SENTENCES: &str = "destination dir drillError endpoint error expiryError fault file fork message \
    notChecked notRead problem reason stale trouble url why";
/// Other absolute paths may be those of nodes.
const FILES: &str = "/data/version-2 /data-log/version-2 /conf/zoo.cfg /commands/";
/// Shorter values occur in sentences by chance.
const QUOTED_BYTES_MIN: usize = 5;

/// Whether `key` is one of the space-separated words of `list`.
fn is_in(list: &str, key: &str) -> bool {
    list.split(' ').any(|listed| listed == key)
}

/// Whether the field `key` of the object `parent` has a value that a person chose freely.
fn is_private(parent: &str, key: &str, value: &Value) -> bool {
    match parent {
        "config" | "live" => {
            let lower = key.to_lowercase();
            let parsed = serde_json::from_str(text(value)).unwrap_or_else(|_| value.clone());
            let is_plain = matches!(parsed, Value::Number(_) | Value::Bool(_))
                || (is_live_key(key) && !key.starts_with("limit."));
            !is_plain
                || ["pass", "pwd", "secret", "token", "key", "user", "credential"]
                    .iter()
                    .any(|word| lower.contains(word))
        }
        "annotations" => true,
        _ => is_in("value args command", key) && value[0] != "/zabra",
    }
}

/// Whether only the server writes this container's output. The operator has the same rule.
pub(super) fn is_server(pod: &Value, container: &str) -> bool {
    let all = ["initContainers", "containers"].map(|key| elements(&pod["spec"][key]));
    let Some(spec) = all.into_iter().flatten().find(|spec| spec["name"] == container) else {
        return false;
    };
    let mut words = elements(&spec["command"]).iter().chain(elements(&spec["args"])).map(text);
    is_in("zookeeper init", container)
        && words.next() == Some("/zabra")
        // The kubelet expands variables, and the server repeats an invalid argument.
        && !words.any(|word| word.contains("$("))
        && matches!(text(&spec["terminationMessagePath"]), "" | "/dev/termination-log")
}

/// Redacts the message of an Event about a container that does not run the server. Such an Event
/// quotes the output of the container's probes and hooks.
pub(super) fn redact_foreign_event(event: &mut Value, pods: &[Value]) {
    let object = &event["involvedObject"];
    // "spec.containers{NAME}"
    if let Some(container) = text(&object["fieldPath"]).split(['{', '}']).nth(1)
        && !pods.iter().any(|pod| object["name"] == name(pod) && is_server(pod, container))
    {
        event["message"] = REDACTED.into();
    }
}

/// The private values of a cluster's objects, the longest first. Errors may quote them.
#[derive(Default)]
pub(super) struct Redactor(BTreeSet<(Reverse<usize>, String)>);

impl Redactor {
    /// Collects the private values in `objects`, so that sentences that quote them can be redacted.
    pub(super) fn new(objects: &Value) -> Self {
        let mut redactor = Self::default();
        redactor.collect("", objects, false);
        redactor
    }

    /// Adds the private values within `value`, which is the field `parent`. `is_secret` says that
    /// all of `value` is private.
    fn collect(&mut self, parent: &str, value: &Value, is_secret: bool) {
        match value {
            Value::Array(all) => {
                all.iter().for_each(|element| self.collect(parent, element, is_secret))
            }
            Value::Object(fields) => {
                // The last message of a sidecar is a part of its log.
                for other in
                    containers(value).filter(|status| !is_server(value, text(&status["name"])))
                {
                    for state in ["state", "lastState"] {
                        self.add(text(&other[state]["terminated"]["message"]));
                    }
                }
                // These annotations repeat names, which sentences need.
                let repeats = |key: &str| {
                    ["default-container", "helm.sh/", in_api_group!("")]
                        .iter()
                        .any(|part| key.contains(part))
                };
                for (key, value) in fields.iter().filter(|(key, _)| !repeats(key)) {
                    self.collect(key, value, is_secret || is_private(parent, key, value));
                }
            }
            Value::String(text) if is_secret => self.add(text),
            Value::Number(number) if is_secret => self.add(&number.to_string()),
            _ => {}
        }
    }

    /// Records the forms in which an error may quote `secret`: each line, and each value after a
    /// `=`, both plain and escaped.
    fn add(&mut self, secret: &str) {
        let assigned = secret.split_whitespace().filter_map(|word| Some(word.split_once('=')?.1));
        for part in secret.lines().chain(assigned).filter(|part| part.len() >= QUOTED_BYTES_MIN) {
            let quoted = format!("{part:?}");
            let forms = [part, &quoted[1..quoted.len() - 1]];
            self.0.extend(forms.map(|form| (Reverse(form.len()), form.to_owned())));
        }
    }

    /// Redacts the value of the field `key`.
    pub(super) fn redact(&self, key: &str, value: &mut Value) {
        match value {
            Value::Object(_) if is_in(PUBLIC, key) => {}
            Value::Array(all) => all.iter_mut().for_each(|element| self.redact(key, element)),
            Value::Object(fields) => {
                fields.remove("managedFields");
                for (field, value) in fields {
                    match key {
                        _ if is_private(key, field, value) => *value = REDACTED.into(),
                        "terminated" if field == "message" => *value = REDACTED.into(),
                        "config" | "live" => {}
                        "notRead" | "notChecked" => self.redact(key, value),
                        _ => self.redact(field, value),
                    }
                }
            }
            Value::String(text) if is_in(SENTENCES, key) => *text = self.sentence(text),
            Value::String(text) if is_in(NAMES, key) && !text.contains("://") => {}
            Value::String(text) if text.parse::<Timestamp>().is_err() => *text = REDACTED.into(),
            _ => {}
        }
    }

    /// Redacts free text: lines of the audit log, private values, the logins and queries of URLs,
    /// and paths.
    fn sentence(&self, text: &str) -> String {
        // Kubernetes quotes the end of a failed container's log, which includes the audit log.
        let audit = ["\"audit\"", "znode", "\"acl\"", "\"result\"", "operation="];
        let is_audit = |line: &str| audit.iter().any(|marker| line.contains(marker));
        let lines = text.lines().map(|line| if is_audit(line) { REDACTED } else { line });
        let text = Vec::from_iter(lines).join("\n");
        let text = self.0.iter().fold(text, |text, (_, secret)| text.replace(secret, REDACTED));
        let words = text.split_inclusive(char::is_whitespace);
        words.map(|word| redact_word(word.trim_end()) + &word[word.trim_end().len()..]).collect()
    }
}

/// Removes the login and the query of a URL, and paths.
fn redact_word(word: &str) -> String {
    if let Some((scheme, rest)) = word.split_once("://") {
        let (address, query) = rest.split_once(['?', '#']).unwrap_or((rest, ""));
        // A password may contain `?`, and a query `@`.
        if query.contains('@') {
            return format!("{scheme}://{REDACTED}");
        }
        let without_login = address.rsplit_once('@').map_or(address, |(_, host)| host);
        return format!("{scheme}://{without_login}");
    }
    match word.find('/').map(|at| word.split_at(at)) {
        Some((before, path))
            if !before.ends_with(char::is_alphanumeric)
                && path.contains(char::is_alphanumeric)
                && !FILES.split(' ').any(|file| path.starts_with(file)) =>
        {
            format!("{before}{REDACTED}")
        }
        _ => word.to_owned(),
    }
}
