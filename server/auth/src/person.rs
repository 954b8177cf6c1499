//! The person who uses a login, as its holder declares. The name is recorded, and is no identity.
//!
//! A declaration is an `auth` request of the scheme `ip`. Apache's server accepts that scheme and
//! ignores its credentials (`IPAuthenticationProvider.java`), but disconnects after an unknown one.

/// The scheme of a declaration.
pub const SCHEME: &str = "ip";
const PREFIX: &[u8] = b"person=";
const NAME_BYTES_MAX: usize = 128;

/// The credentials that declare a person. A long name is cut one byte beyond the limit, so that
/// [`parse`] still marks it as shortened.
#[must_use]
pub fn declare(name: &str) -> Vec<u8> {
    PREFIX.iter().copied().chain(name.bytes().take(NAME_BYTES_MAX + 1)).collect()
}

/// The name that an `auth` request declares. It is shortened, and escaped as in a URL, so that it
/// can't look like several words or columns.
#[must_use]
pub fn parse(scheme: &str, credentials: &[u8]) -> Option<String> {
    let bytes = credentials.strip_prefix(PREFIX)?;
    if scheme != SCHEME || bytes.is_empty() {
        return None;
    }

    let mut name = String::new();
    for byte in bytes {
        if name.len() >= NAME_BYTES_MAX {
            return Some(name + "…");
        } else if byte.is_ascii_alphanumeric() || b"@.-_:/#+=|".contains(byte) {
            name.push(char::from(*byte));
        } else {
            name += &format!("%{byte:02X}");
        }
    }
    Some(name)
}
