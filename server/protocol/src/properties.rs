//! Parses the syntax of `java.util.Properties`, which zoo.cfg and its dynamic part use: comments,
//! continued lines, three separators, escapes.

use crate::text;
use std::collections::BTreeSet;

/// One setting as written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Property {
    /// The line it starts on, from 1.
    pub line: usize,
    /// The line it ends on. That is a later one if lines end in a backslash.
    pub last_line: usize,
    /// The key, without escapes and outer whitespace.
    pub key: String,
    /// The value, likewise.
    pub value: String,
}

/// Parses all settings in order, including duplicates. Any bytes are valid: the syntax has no
/// errors.
#[must_use]
pub fn parse(bytes: &[u8]) -> Vec<Property> {
    parse_text(&text::decode(bytes))
}

/// A file in UTF-8 without the settings that `is_removed` selects by their keys. Comments and the other
/// lines stay, each ending in `\n`.
#[must_use]
pub fn without(bytes: &[u8], is_removed: impl Fn(&str) -> bool) -> String {
    let text = text::decode(bytes);
    let removed = parse_text(&text).into_iter().filter(|property| is_removed(&property.key));
    let removed = BTreeSet::from_iter(removed.flat_map(|one| one.line..=one.last_line));
    let kept = (1..).zip(NaturalLines { rest: &text }).filter(|(line, _)| !removed.contains(line));
    let mut kept = String::from_iter(kept.flat_map(|(_, line)| [line, "\n"]));
    // A backslash at the very end would join the last setting with one that the caller appends.
    if kept.strip_suffix('\n').is_some_and(ends_in_continuation) {
        kept.push('\n');
    }
    kept
}

fn parse_text(text: &str) -> Vec<Property> {
    let mut properties = Vec::new();
    let mut lines = NaturalLines { rest: text }.enumerate();
    while let Some((index, first)) = lines.next() {
        let first = first.trim_start_matches(is_space);
        if first.is_empty() || first.starts_with(['#', '!']) {
            continue;
        }
        let mut logical = first.to_owned();
        let (mut last_index, mut last) = (index, first);
        // Checking `last` alone is enough: `logical` never ends in half an escape.
        while ends_in_continuation(last) {
            logical.pop();
            match lines.next() {
                Some((index, next)) => {
                    (last_index, last) = (index, next.trim_start_matches(is_space))
                }
                None => break,
            }
            logical.push_str(last);
        }
        let (key, value) = split(&logical);
        properties.push(Property {
            line: index + 1,
            last_line: last_index + 1,
            key: unescape(key).trim().to_owned(),
            value: unescape(value).trim().to_owned(),
        });
    }
    properties
}

/// Whitespace in this syntax: not every Unicode space, and not the line's end.
fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\u{c}')
}

/// Lines ended by `\n`, `\r` or `\r\n`.
struct NaturalLines<'a> {
    rest: &'a str,
}

impl<'a> Iterator for NaturalLines<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        if self.rest.is_empty() {
            return None;
        }
        let Some(end) = self.rest.find(['\n', '\r']) else {
            return Some(std::mem::take(&mut self.rest));
        };
        let line = &self.rest[..end];
        let behind = &self.rest[end..];
        let terminator = if behind.starts_with("\r\n") { 2 } else { 1 };
        self.rest = &behind[terminator..];
        Some(line)
    }
}

/// Whether the next line continues this one: it ends in an odd number of backslashes.
fn ends_in_continuation(line: &str) -> bool {
    line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1
}

/// Splits a logical line into key and value. The key ends at the first `=`, `:` or space that is
/// not escaped. Spaces and at most one `=` or `:` separate it from the value.
fn split(line: &str) -> (&str, &str) {
    let mut escaped = false;
    let mut key_end = line.len();
    for (at, c) in line.char_indices() {
        if escaped {
            escaped = false;
        } else if c == '\\' {
            escaped = true;
        } else if c == '=' || c == ':' || is_space(c) {
            key_end = at;
            break;
        }
    }
    let (key, rest) = line.split_at(key_end);
    let rest = rest.trim_start_matches(is_space);
    let value = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    (key, value.trim_start_matches(is_space))
}

/// Replaces the backslash escapes of a key or value. An unknown escape loses its backslash.
fn unescape(text: &str) -> String {
    if !text.contains('\\') {
        return text.to_owned();
    }
    // In UTF-16, because two escapes can make one character.
    let mut out = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let unescaped = if c == '\\' {
            match chars.next() {
                None => break,
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\u{c}',
                Some('u')
                    if let Some(digits) = chars.as_str().get(..4)
                        && let Ok(unit) = u16::from_str_radix(digits, 16) =>
                {
                    out.push(unit);
                    chars.nth(3);
                    continue;
                }
                // That includes a stray `\u`, at which Java fails.
                Some(other) => other,
            }
        } else {
            c
        };
        out.extend_from_slice(unescaped.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16_lossy(&out)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(text: &str) -> Vec<(usize, String, String)> {
        parse(text.as_bytes()).into_iter().map(|p| (p.line, p.key, p.value)).collect()
    }

    fn one(text: &str) -> (String, String) {
        let mut all = pairs(text);
        assert_eq!(all.len(), 1, "{text:?}");
        let (_, key, value) = all.remove(0);
        (key, value)
    }

    #[test]
    fn the_three_separators_and_spaces_around_them_are_equal() {
        for text in ["a=b", "a:b", "a b", "  a = b  ", "a\t:\tb", "a   b", "a= b \r\n"] {
            assert_eq!(one(text), ("a".into(), "b".into()), "{text:?}");
        }
    }

    #[test]
    fn only_the_first_separator_splits() {
        assert_eq!(
            one("server.1=host:2888:3888;2181"),
            ("server.1".into(), "host:2888:3888;2181".into())
        );
        assert_eq!(one("a==b"), ("a".into(), "=b".into()));
        assert_eq!(one("a = : b"), ("a".into(), ": b".into()));
    }

    #[test]
    fn comments_and_empty_lines_count_as_lines_but_set_nothing() {
        assert_eq!(
            pairs("# one\n\n! three\n  # four\nkey=value # not a comment\n"),
            vec![(5, "key".into(), "value # not a comment".into())]
        );
    }

    #[test]
    fn a_backslash_at_the_end_continues_the_line() {
        assert_eq!(
            pairs("a=b\\\n   c\nd=e"),
            vec![(1, "a".into(), "bc".into()), (3, "d".into(), "e".into())]
        );
        assert_eq!(one("a=b\\\\"), ("a".into(), "b\\".into()));
        assert_eq!(one("a=b\\"), ("a".into(), "b".into()));
    }

    /// Counting the backslashes of the whole joined text at every line would take a minute.
    #[test]
    fn parsing_a_continued_line_takes_linear_time() {
        let text = format!("a={}\n{}b", "\\".repeat(100_001), "\\\n".repeat(100_000));
        assert_eq!(one(&text).1.len(), 50_001);
    }

    #[test]
    fn escapes_are_undone_in_keys_and_values() {
        assert_eq!(one(r"a\=b\:c=d\te\u0041"), ("a=b:c".into(), "d\teA".into()));
        assert_eq!(one(r"a=\u00e9\q"), ("a".into(), "éq".into()));
        assert_eq!(one(r"a=\uD83D\uDE00\u1"), ("a".into(), "😀u1".into()));
    }

    #[test]
    fn a_key_without_a_value_has_an_empty_one() {
        assert_eq!(one("syncEnabled"), ("syncEnabled".into(), String::new()));
    }

    proptest::proptest! {
        #[test]
        fn removing_settings_changes_no_other_and_none_that_is_appended(text in "[ab=# \\\\\r\n]{0,40}") {
            let settings = |text: &str| Vec::from_iter(pairs(text).into_iter().map(|(_, k, v)| (k, v)));
            let mut expected = settings(&text);
            expected.retain(|(key, _)| !key.starts_with('a'));
            expected.push(("new".to_owned(), "1".to_owned()));
            let edited = without(text.as_bytes(), |key| key.starts_with('a')) + "new=1\n";
            proptest::prop_assert_eq!(settings(&edited), expected);
        }

        #[test]
        fn no_bytes_make_it_panic(bytes in proptest::collection::vec(proptest::num::u8::ANY, 0..200)) {
            let _ = parse(&bytes);
        }
    }
}
