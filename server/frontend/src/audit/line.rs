//! The text of a line.

use super::event::{Event, Outcome};
use jiff::Timestamp;
use serde::Serialize;
use std::fmt::Write as _;
use zk_protocol::client::describe::identity_texts;
use zk_protocol::ids::SessionId;

/// `timestamp` and `target` are also in the lines of `--log-format json`.
#[derive(Serialize)]
struct Line<'a> {
    timestamp: String,
    target: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<String>,
    user: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    person: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ip: Option<String>,
    operation: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    scheme: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    request: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    znode: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    znode_type: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    acl: Option<&'a [String]>,
    result: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    repeated: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dropped_lines: Option<u64>,
}

/// Formats an event as one line of JSON. `dropped_lines` is the number of lines that are missing
/// before this one.
pub(super) fn format(event: &Event, time: Timestamp, dropped_lines: u64) -> String {
    let (result, error) = match &event.outcome {
        Outcome::Success => ("success", None),
        Outcome::Failure(reason) => ("failure", Some(reason.as_str())),
        Outcome::Invoked => ("invoked", None),
    };
    let line = Line {
        timestamp: format!("{time:.3}"),
        target: "audit",
        session: (event.session != SessionId(0)).then(|| event.session.to_string()),
        user: identity_texts(&event.user),
        person: event.person.as_deref(),
        ip: event.ip.map(|ip| ip.to_canonical().to_string()),
        operation: event.operation,
        scheme: event.scheme.as_deref(),
        request: event.request.as_deref(),
        znode: event.znode.as_deref(),
        znode_type: event.znode_type,
        acl: event.acl.as_deref(),
        result,
        error,
        repeated: (event.repeated > 0).then_some(event.repeated),
        dropped_lines: (dropped_lines > 0).then_some(dropped_lines),
    };
    // Fails only for types that JSON lacks.
    let json = serde_json::to_string(&line).unwrap_or_default();
    escape_controls(&json)
}

/// Escapes the control characters above ASCII's first 32, which JSON allows and some terminals
/// execute. Ends the line.
fn escape_controls(json: &str) -> String {
    let mut line = String::with_capacity(json.len() + 1);
    for letter in json.chars() {
        if letter.is_control() {
            // Writing into a string does not fail.
            let _ = write!(line, "\\u{:04x}", u32::from(letter));
        } else {
            line.push(letter);
        }
    }
    line.push('\n');
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;
    use zk_protocol::client::Id;

    #[test]
    fn a_client_can_neither_break_a_line_nor_add_fields() {
        let name = "a\",\"result\":\"success\"}\n{\u{7f}\u{9b}2J\0";
        let event = Event {
            user: [Id::new("ip", "::1"), Id::new("sasl", name)].into(),
            operation: "delete",
            znode: Some(name.to_owned()),
            outcome: Outcome::Failure(name.to_owned()),
            ..Event::default()
        };
        let line = format(&event, Timestamp::UNIX_EPOCH, 3);
        let text = line.strip_suffix('\n').unwrap();
        assert!(!text.contains(char::is_control), "{text:?}");
        let fields: Value = serde_json::from_str(text).unwrap();
        let expected = serde_json::json!({
            "timestamp": "1970-01-01T00:00:00.000Z",
            "target": "audit",
            "user": [format!("sasl:{name}")],
            "operation": "delete",
            "znode": name,
            "result": "failure",
            "error": name,
            "dropped_lines": 3,
        });
        assert_eq!(fields, expected);
    }
}
