//! Text for terminals.

use serde_json::Value;
use zk_client::RequestError;
use zk_protocol::client::ErrorCode;
use zk_protocol::tenant::{SETTINGS_ROOT, SHARING_WAITS};

pub(crate) fn as_strs(texts: &[String]) -> Vec<&str> {
    texts.iter().map(String::as_str).collect()
}

/// Formats data as lines of 16 bytes, each with the offset, the hexadecimal bytes and their ASCII
/// text.
pub fn hex_dump(data: &[u8]) -> Vec<String> {
    let line = |(index, bytes): (usize, &[u8])| {
        let hex: Vec<_> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        let shown = |byte: &u8| match byte {
            b' '..=b'~' => char::from(*byte),
            _ => '.',
        };
        let text: String = bytes.iter().map(shown).collect();
        format!("{:08x}  {:47}  |{text}|", index * 16, hex.join(" "))
    };
    data.chunks(16).enumerate().map(line).collect()
}

/// The text as one word of a POSIX shell, for a person to copy.
pub fn shell_quoted(text: &str) -> String {
    if !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || "/-_.,:@".contains(c)) {
        return text.to_owned();
    }
    let quote = |c: char| match c {
        '\'' => r"'\''".to_owned(),
        // A node's name may have it, so the shell has to produce the character itself.
        c if changes_direction(c) => {
            let bytes = c.to_string().into_bytes().into_iter().map(|byte| format!("\\{byte:o}"));
            format!(r#"'"$(printf '{}')"'"#, String::from_iter(bytes))
        }
        c => printable(&c.to_string()),
    };
    format!("'{}'", String::from_iter(text.chars().map(quote)))
}

/// Whether a character breaks a line, or reorders the text around it.
fn changes_direction(c: char) -> bool {
    matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes the characters by which a client's text could control a terminal or reorder a line.
pub fn printable(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_control() || changes_direction(c) {
            safe.extend(c.escape_default());
        } else {
            safe.push(c);
        }
    }
    safe
}

/// Escapes the control characters that JSON allows in strings.
pub(crate) fn printable_json(json: &str) -> String {
    let mut safe = String::with_capacity(json.len());
    for c in json.chars() {
        if c.is_control() {
            safe += &format!("\\u{:04x}", u32::from(c));
        } else {
            safe.push(c);
        }
    }
    safe
}

/// JSON as one line that is safe for a terminal, with its newline.
pub(crate) fn json_line(json: &Value) -> String {
    printable_json(&json.to_string()) + "\n"
}

/// Formats a size as `12 B` or `1.5 MiB`.
pub fn format_bytes(bytes: u64) -> String {
    const UNITS: [&str; 7] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    let power = bytes.max(1).ilog(1024);
    let value = bytes as f64 / 1024_u64.pow(power) as f64;
    let decimals = usize::from(power > 0);
    format!("{value:.decimals$} {}", UNITS[power as usize])
}

/// `1 node` or `2 nodes`.
pub fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Milliseconds in the largest unit of which there are at least two.
pub fn format_duration(ms: u64) -> String {
    const UNITS: [(&str, u64); 3] = [("day", 86_400_000), ("hour", 3_600_000), ("minute", 60_000)];
    let (unit, unit_ms) =
        UNITS.into_iter().find(|(_, unit_ms)| ms >= 2 * unit_ms).unwrap_or(("second", 1000));
    count((ms / unit_ms) as usize, unit)
}

/// Aligns the cells of each column, and escapes them. Returns one line for each row.
pub(crate) fn table<const N: usize>(rows: &[[String; N]]) -> Vec<String> {
    /// One long cell must not widen all rows.
    const WIDTH_MAX: usize = 56;
    let rows = Vec::from_iter(rows.iter().map(|row| row.each_ref().map(|cell| printable(cell))));
    let widths: [usize; N] = std::array::from_fn(|column| {
        rows.iter().map(|row| row[column].chars().count().min(WIDTH_MAX)).max().unwrap_or(0)
    });
    let line = |row: &[String; N]| {
        let cells = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}  "));
        cells.collect::<String>().trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

/// The error of a request, with what it means and what to do.
pub fn explain(RequestError { code, path }: &RequestError) -> String {
    let reason = match *code {
        ErrorCode::BAD_ARGUMENTS if path == SETTINGS_ROOT => SHARING_WAITS,
        code => explain_code(code),
    };
    format!("{}: {reason} ({code})", printable(path))
}

/// What an error code means, and what to do if that is known.
pub(crate) fn explain_code(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::NO_NODE => "the node does not exist",
        ErrorCode::NODE_EXISTS => "the node already exists",
        ErrorCode::NOT_EMPTY => "the node has children; deleteall deletes them, too",
        ErrorCode::NO_AUTH => {
            "permission denied; check --user and the password, and on a shared ensemble the path"
        }
        ErrorCode::BAD_VERSION => "the version does not match",
        ErrorCode::NO_CHILDREN_FOR_EPHEMERALS => "an ephemeral node can't have children",
        ErrorCode::INVALID_ACL => "the access control list is invalid",
        ErrorCode::SESSION_CLOSED_REQUIRE_SASL_AUTH => {
            "the server requires a login; check --user and the password"
        }
        ErrorCode::SESSION_EXPIRED => "the session has expired",
        ErrorCode::NO_WATCHER => "the session has no such watch",
        ErrorCode::NOT_READ_ONLY => {
            "the server has no quorum and serves only reads, or disks or memory are almost full"
        }
        ErrorCode::RECONFIG_DISABLED => "the servers need reconfigEnabled=true",
        ErrorCode::QUOTA_EXCEEDED | ErrorCode::THROTTLED_OP | ErrorCode::OVER_LIMIT => {
            "a quota or limit is exceeded"
        }
        ErrorCode::UNIMPLEMENTED => {
            "not supported; nodes with a TTL need extendedTypesEnabled=true"
        }
        ErrorCode::CONNECTION_LOSS => {
            "the connection was lost; a write may have been applied, unless it was too large"
        }
        ErrorCode::OPERATION_TIMEOUT => "no reply within --timeout; a write may still be applied",
        _ => "the request failed",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_control_characters_are_escaped() {
        assert_eq!(printable("ä\x1b[2J\n\u{202e}"), r"ä\u{1b}[2J\n\u{202e}");
    }

    #[test]
    fn sizes_have_the_largest_unit_that_fits() {
        let sizes = [0, 1023, 3 << 19, u64::MAX].map(format_bytes);
        assert_eq!(sizes, ["0 B", "1023 B", "1.5 MiB", "16.0 EiB"]);
    }
}
