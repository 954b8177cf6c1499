//! A node's data as lines of JSON, XML, text or hex. No I/O.

use quick_xml::events::{BytesText, Event};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use zk_commands::text::{hex_dump, printable};

/// A hex dump has five times the size of its data.
pub(crate) const SHOWN_BYTES_MAX: usize = 2 << 20;
/// Indenting multiplies the size of data. Beyond these limits, it is shown as text.
const INDENTED_BYTES_MAX: usize = 32 << 20;
const DEPTH_MAX: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Format {
    Json,
    Xml,
    Text,
    Hex,
}

impl Format {
    /// The most specific one first.
    pub(crate) const ALL: [Format; 4] = [Format::Json, Format::Xml, Format::Text, Format::Hex];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Format::Json => "JSON",
            Format::Xml => "XML",
            Format::Text => "Text",
            Format::Hex => "Hex",
        }
    }

    /// The data in this format. `None` if it is no such data.
    pub(crate) fn apply(self, data: &[u8]) -> Option<String> {
        let text = str::from_utf8(data).ok();
        match self {
            Format::Json => indent_json(text?),
            Format::Xml => indent_xml(text?),
            Format::Text => text.map(str::to_owned),
            Format::Hex => Some(hex_dump(&data[..data.len().min(SHOWN_BYTES_MAX)]).join("\n")),
        }
    }
}

/// One line without characters that would hide or reorder others.
pub(crate) fn visible(line: &str) -> String {
    Vec::from_iter(line.split('\t').map(printable)).join("\t")
}

/// Changes only the whitespace of an object or an array. A parser's output would round numbers, and drop
/// repeated keys.
fn indent_json(text: &str) -> Option<String> {
    if !text.trim_start().starts_with(['{', '['])
        || serde_json::from_str::<IgnoredAny>(text).is_err()
    {
        return None;
    }
    let (mut out, mut depth) = (String::new(), 0_usize);
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        let is_after_opening = out.ends_with(['{', '[']);
        let new_line = |depth| format!("\n{}", "  ".repeat(depth));
        match c {
            ' ' | '\t' | '\n' | '\r' => continue,
            '}' | ']' => {
                depth = depth.checked_sub(1)?;
                out.extend((!is_after_opening).then(|| new_line(depth)));
            }
            _ if is_after_opening || out.ends_with(',') => out += &new_line(depth),
            _ => {}
        }
        out.push(c);
        match c {
            '{' | '[' if depth == DEPTH_MAX => return None,
            '{' | '[' => depth += 1,
            ':' => out.push(' '),
            '"' => loop {
                let c = chars.next()?;
                out.push(c);
                match c {
                    '\\' => out.push(chars.next()?),
                    '"' => break,
                    _ => {}
                }
            },
            _ => {}
        }
        if out.len() > INDENTED_BYTES_MAX {
            return None;
        }
    }
    Some(out)
}

/// Puts each element on a line of its own. Entities stay as they are.
fn indent_xml(text: &str) -> Option<String> {
    if !text.trim_start().starts_with('<') {
        return None;
    }
    let mut reader = quick_xml::Reader::from_str(text);
    let (mut writer, mut depth) =
        (quick_xml::Writer::new_with_indent(Vec::new(), b' ', 2), 0_usize);
    loop {
        let start = usize::try_from(reader.buffer_position()).ok()?;
        let event = reader.read_event().ok()?;
        let source = text.get(start..usize::try_from(reader.buffer_position()).ok()?)?;
        match &event {
            _ if writer.get_ref().len() > INDENTED_BYTES_MAX => return None,
            Event::Eof if depth == 0 => return String::from_utf8(writer.into_inner()).ok(),
            Event::Eof => return None,
            Event::Start(_) if depth == DEPTH_MAX => return None,
            Event::Start(_) => depth += 1,
            Event::End(_) => depth = depth.checked_sub(1)?,
            Event::Text(_) if source.contains('\n') && source.trim().is_empty() => continue,
            _ => {}
        }
        // The writer would begin a new line after an entity, but not after text.
        let is_entity = matches!(event, Event::GeneralRef(_));
        let event = if is_entity { Event::Text(BytesText::from_escaped(source)) } else { event };
        writer.write_event(event).ok()?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_keeps_its_order_its_digits_and_its_strings() {
        let json = br#" {"z":[1.10, 18446744073709551617,{}], "z" : "a, \"{[b", "e":[ ]}"#;
        let expected = "{\n  \"z\": [\n    1.10,\n    18446744073709551617,\n    {}\n  ],\n  \
                        \"z\": \"a, \\\"{[b\",\n  \"e\": []\n}";
        assert_eq!(Format::Json.apply(json).as_deref(), Some(expected));
    }

    #[test]
    fn xml_is_indented_and_its_entities_are_not_expanded() {
        let xml = b"<a x='1'>\n<b>1 &lt; &e;</b><c/></a>";
        let expected = "<a x='1'>\n  <b>1 &lt; &e;</b>\n  <c/>\n</a>";
        assert_eq!(Format::Xml.apply(xml).as_deref(), Some(expected));
    }

    #[test]
    fn data_that_only_resembles_a_format_falls_to_a_plainer_one() {
        let deep = ["[".repeat(100) + &"]".repeat(100), "<a>".repeat(100) + &"</a>".repeat(100)];
        let first =
            |data: &[u8]| Format::ALL.into_iter().find(|format| format.apply(data).is_some());
        for text in ["{", "[1] x", "12", "<a>", "<a></b>", &deep[0], &deep[1]] {
            assert_eq!(first(text.as_bytes()), Some(Format::Text), "{text}");
        }
        assert_eq!(first(b"\xff"), Some(Format::Hex));
    }
}
