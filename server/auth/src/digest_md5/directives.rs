//! `name=value` lists, with or without quotes. Source: RFC 2831 section 7.2.

/// A message's directives, by lower-case name. Values are bytes, because a directive specifies
/// their character set.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Directives {
    found: Vec<(String, Vec<u8>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Malformed {
    #[error("is not a list of directives")]
    Syntax,
    #[error("has a directive twice")]
    Duplicate,
}

impl Directives {
    /// Parses a message. Empty elements between commas are ignored.
    pub(super) fn parse(mut input: &[u8]) -> Result<Self, Malformed> {
        let mut directives = Directives::default();
        loop {
            input = skip_whitespace(input);
            let Some(first) = input.first() else {
                return Ok(directives);
            };
            if *first == b',' {
                input = &input[1..];
                continue;
            }
            let name_end = input.iter().position(|b| !is_token(*b));
            let (name, rest) = input.split_at(name_end.ok_or(Malformed::Syntax)?);
            let rest = skip_whitespace(rest).strip_prefix(b"=").ok_or(Malformed::Syntax)?;
            if name.is_empty() {
                return Err(Malformed::Syntax);
            }
            let (value, rest) = parse_value(skip_whitespace(rest))?;
            let rest = skip_whitespace(rest);
            if !(rest.is_empty() || rest.starts_with(b",")) {
                return Err(Malformed::Syntax);
            }
            let name = String::from_utf8_lossy(name).to_ascii_lowercase();
            if directives.get(&name).is_some() {
                return Err(Malformed::Duplicate);
            }
            directives.found.push((name, value));
            input = rest;
        }
    }

    pub(super) fn get(&self, name: &str) -> Option<&[u8]> {
        let found = self.found.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| value.as_slice())
    }
}

/// Parses a value with or without quotes. Returns it without escapes, and the input after it.
fn parse_value(input: &[u8]) -> Result<(Vec<u8>, &[u8]), Malformed> {
    let Some(quoted) = input.strip_prefix(b"\"") else {
        let end = input.iter().position(|b| !is_token(*b));
        let (value, rest) = input.split_at(end.unwrap_or(input.len()));
        return Ok((value.to_vec(), rest));
    };
    let mut value = Vec::new();
    let mut bytes = quoted.iter().enumerate();
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'"' => return Ok((value, &quoted[at + 1..])),
            b'\\' => match bytes.next() {
                Some((_, escaped)) => value.push(*escaped),
                None => break,
            },
            byte => value.push(*byte),
        }
    }
    Err(Malformed::Syntax)
}

fn skip_whitespace(input: &[u8]) -> &[u8] {
    let space = |b: &u8| matches!(b, b' ' | b'\t' | b'\r' | b'\n');
    let end = input.iter().position(|b| !space(b));
    &input[end.unwrap_or(input.len())..]
}

/// Whether a name, or a value without quotes, can contain `byte`. Allows more than the RFC, for
/// example unpadded Base64.
fn is_token(byte: u8) -> bool {
    !matches!(byte, b',' | b'"' | b' ' | b'\t' | b'\r' | b'\n') && (byte != b'=')
}

/// Appends `,name="value"` and escapes the value.
pub(super) fn append_quoted(out: &mut Vec<u8>, name: &str, value: &[u8]) {
    append_unquoted(out, name, b"\"");
    for byte in value {
        if matches!(byte, b'"' | b'\\') {
            out.push(b'\\');
        }
        out.push(*byte);
    }
    out.push(b'"');
}

/// Appends `,name=value`.
pub(super) fn append_unquoted(out: &mut Vec<u8>, name: &str, value: &[u8]) {
    if !out.is_empty() {
        out.push(b',');
    }
    out.extend_from_slice(name.as_bytes());
    out.push(b'=');
    out.extend_from_slice(value);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_spaces_and_empty_elements_are_parsed() {
        let read =
            Directives::parse(b",  realm = \"a, \\\"b\\\"\" ,qop=auth,,NC=00000001,").unwrap();
        assert_eq!(read.get("realm"), Some(&b"a, \"b\""[..]));
        assert_eq!(read.get("qop"), Some(&b"auth"[..]));
        assert_eq!(read.get("nc"), Some(&b"00000001"[..]));
        assert_eq!(read.get("nonce"), None);
        assert_eq!(Directives::parse(b""), Ok(Directives::default()));
    }

    #[test]
    fn invalid_lists_are_refused() {
        for message in [&b"realm"[..], b"=x", b"a=\"b", b"a=\"b\\", b"a=b c", b"a=\"b\"c", b"\xff"]
        {
            assert_eq!(Directives::parse(message), Err(Malformed::Syntax), "{message:?}");
        }
        assert_eq!(Directives::parse(b"a=1,A=2"), Err(Malformed::Duplicate));
    }

    #[test]
    fn written_directives_can_be_parsed_again() {
        let mut out = Vec::new();
        append_quoted(&mut out, "username", b"a\"\\,b");
        append_unquoted(&mut out, "qop", b"auth");
        let read = Directives::parse(&out).unwrap();
        assert_eq!(read.get("username"), Some(&b"a\"\\,b"[..]));
        assert_eq!(read.get("qop"), Some(&b"auth"[..]));
    }

    proptest::proptest! {
        #[test]
        fn no_bytes_make_it_panic(bytes in proptest::collection::vec(proptest::num::u8::ANY, 0..100)) {
            let _ = Directives::parse(&bytes);
        }
    }
}
