//! Decodes text as Java does.

use std::borrow::Cow;

const REPLACEMENT: char = char::REPLACEMENT_CHARACTER;

/// Decodes UTF-8. Invalid bytes become U+FFFD as in Java: one for an encoded surrogate, where
/// [`String::from_utf8_lossy`] has three.
/// Source: `java.lang.String` of OpenJDK 17, UTF-8 decoding; `BinaryInputArchive.java` readString.
#[must_use]
#[inline]
pub fn text(bytes: &[u8]) -> Cow<'_, str> {
    // For a usual path, this takes about half of the instructions of `from_utf8`.
    if bytes.is_ascii() {
        // SAFETY: ASCII is valid UTF-8.
        return Cow::Borrowed(unsafe { std::str::from_utf8_unchecked(bytes) });
    }
    match std::str::from_utf8(bytes) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) => Cow::Owned(decode_lossy(bytes)),
    }
}

/// Decodes bytes that are not valid UTF-8. Each invalid sequence becomes one U+FFFD.
#[cold]
fn decode_lossy(mut rest: &[u8]) -> String {
    let mut text = String::with_capacity(rest.len());
    while !rest.is_empty() {
        let (character, taken) = first_char(rest);
        text.push(character.unwrap_or(REPLACEMENT));
        rest = rest.get(taken..).unwrap_or_default();
    }
    text
}

/// Whether the byte has the form `10xxxxxx`, which continues a character in UTF-8.
fn is_continuation(byte: u8) -> bool {
    byte & 0xc0 == 0x80
}

/// Decodes the first character, and returns it with the number of bytes to skip. The character is
/// `None` if those bytes are invalid. The number can exceed a truncated input.
fn first_char(rest: &[u8]) -> (Option<char>, usize) {
    let whole = |length: usize| {
        let text = rest.get(..length).and_then(|b| std::str::from_utf8(b).ok());
        text.and_then(|text| text.chars().next())
    };
    match rest {
        [0..=0x7f, ..] => (whole(1), 1),
        [0xc2..=0xdf, more, ..] if is_continuation(*more) => (whole(2), 2),
        [lead @ 0xe0..=0xef, more @ ..] => {
            // After 0xe0, a byte below 0xa0 would be an overlong encoding.
            let second_fits = |b: u8| is_continuation(b) && !(*lead == 0xe0 && b & 0xe0 == 0x80);
            match more {
                [second, ..] if !second_fits(*second) => (None, 1),
                [_, third, ..] if !is_continuation(*third) => (None, 2),
                // An encoded surrogate is invalid, and skipped with all its three bytes.
                _ => (whole(3), 3),
            }
        }
        [lead @ 0xf0..=0xf4, more @ ..] => {
            // Excludes overlong encodings (after 0xf0) and values above U+10FFFF (after 0xf4).
            let second_fits = |b: u8| {
                is_continuation(b) && !(*lead == 0xf0 && b < 0x90) && !(*lead == 0xf4 && b >= 0x90)
            };
            match more {
                [second, ..] if !second_fits(*second) => (None, 1),
                [_, third, ..] if !is_continuation(*third) => (None, 2),
                [_, _, fourth, ..] if !is_continuation(*fourth) => (None, 3),
                _ => (whole(4), 4),
            }
        }
        _ => (None, 1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn invalid_utf8_is_replaced_as_in_java() {
        for (bytes, expected) in [
            (&b"a\xffb"[..], "a\u{fffd}b"),
            (b"\xed\xa0\x80x", "\u{fffd}x"),
            (b"\xed\xa0\xbd\xed\xb8\x80", "\u{fffd}\u{fffd}"),
            (b"\xed\xa0", "\u{fffd}"),
            (b"\xed\xa0x", "\u{fffd}x"),
            (b"\xc0\x80", "\u{fffd}\u{fffd}"),
            (b"\xc3", "\u{fffd}"),
            (b"\xc3x", "\u{fffd}x"),
            (b"\xe0\x80\x80", "\u{fffd}\u{fffd}\u{fffd}"),
            (b"\xe2\x82", "\u{fffd}"),
            (b"\xe2\x82x", "\u{fffd}x"),
            (b"\xf0\x9f\x98", "\u{fffd}"),
            (b"\xf0\x9f\x98x", "\u{fffd}x"),
            (b"\xf0\x80\x80\x80", "\u{fffd}\u{fffd}\u{fffd}\u{fffd}"),
            (b"\xf5\x80\x80\x80", "\u{fffd}\u{fffd}\u{fffd}\u{fffd}"),
            (b"\xf4\x90\x80\x80", "\u{fffd}\u{fffd}\u{fffd}\u{fffd}"),
        ] {
            assert_eq!(text(bytes), expected, "{}", bytes.escape_ascii());
        }
    }

    proptest! {
        #[test]
        fn good_text_stays_as_it_is_between_bad_bytes(good in ".*", more in ".*") {
            let bytes = [good.as_bytes(), b"\xff", more.as_bytes()].concat();
            prop_assert_eq!(text(&bytes), format!("{good}\u{fffd}{more}"));
        }
    }
}
