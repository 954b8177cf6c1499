//! The text of a line.

use super::event::{Event, Outcome, identity_text};
use jiff::Timestamp;
use serde::Serialize;
use std::fmt::Write as _;
use zk_protocol::client::Id;
use zk_protocol::ids::SessionId;

/// The longest path, and the longest list of identities, in a line. Longer ones end in `…`.
pub(super) const TEXT_BYTES_MAX: usize = 1024;
const CUT: &str = "…";

/// Limits the length of a text that a client chooses.
pub fn cut(text: &str) -> String {
    cut_to(text, TEXT_BYTES_MAX)
}

fn cut_to(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(bytes_max);
    format!("{}{CUT}", &text[..end])
}

/// Limits the length of all texts together. Does not evaluate those that are left out.
pub(super) fn cut_list(texts: impl Iterator<Item = String>) -> Vec<String> {
    let mut remaining = TEXT_BYTES_MAX;
    let mut list = Vec::new();
    for text in texts {
        if remaining == 0 {
            list.push(CUT.to_owned());
            break;
        }
        list.push(cut_to(&text, remaining));
        remaining = remaining.saturating_sub(text.len().max(1));
    }
    list
}

/// A client's identities, without its address and without secrets.
pub fn identity_texts(ids: &[Id]) -> Vec<String> {
    let users = ids.iter().filter(|id| id.scheme != "ip");
    // Anybody can add a `digest` identity of any length, which must not push out the others.
    let (digest, proven) = users.partition::<Vec<_>, _>(|id| id.scheme == "digest");
    cut_list(proven.into_iter().chain(digest).map(identity_text))
}

/// `timestamp` and `target` are also in the lines of `--log-format json`.
#[derive(Serialize)]
struct Line<'a> {
    timestamp: String,
    target: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<String>,
    user: Vec<String>,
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
        ip: event.ip.map(|ip| ip.to_canonical().to_string()),
        operation: event.operation,
        scheme: event.scheme.as_deref(),
        request: event.request.as_deref(),
        znode: event.znode.as_deref(),
        znode_type: event.znode_type,
        acl: event.acl.as_deref(),
        result,
        error,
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

    #[test]
    fn long_texts_and_lists_are_cut() {
        assert_eq!(cut(&"x".repeat(TEXT_BYTES_MAX)).len(), TEXT_BYTES_MAX);
        let long = "ü".repeat(TEXT_BYTES_MAX);
        assert_eq!(cut(&long).len(), TEXT_BYTES_MAX + CUT.len());
        let list = cut_list(std::iter::repeat_n("x".repeat(1000), 1_000_000));
        assert_eq!(list.len(), 3);
        assert_eq!(list[1], format!("{}{CUT}", "x".repeat(24)));
        assert_eq!(list[2], CUT);
    }
}
