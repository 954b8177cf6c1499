//! Matches identities and validates access lists. Source: `PrepRequestProcessor.java` fixupACL and
//! the authentication providers.

use crate::hash::HashSet;
use std::borrow::Cow;
use zk_auth::x509;
use zk_protocol::client::{Acl, Id};

/// Whether the identity is the superuser's, which every access list allows.
pub(crate) fn is_super(id: &Id) -> bool {
    id.scheme == "super"
}

/// Whether a client's identity matches `named`, an identity in an access list.
pub fn matches(id: &Id, named: &Id) -> bool {
    if id.scheme != named.scheme {
        return false;
    }
    match id.scheme.as_str() {
        "ip" => ip_matches(&id.id, &named.id),
        // Source: `SASLAuthenticationProvider.java` matches.
        "sasl" => id.id == "super" || id.id == named.id,
        "digest" | "x509" => id.id == named.id,
        _ => false,
    }
}

/// The enabled authentication schemes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Schemes {
    /// Java's `authProvider.sasl`; off by default there.
    pub sasl: bool,
    /// On where there is a secure port.
    pub x509: bool,
    /// On unless `DigestAuthenticationProvider.enabled` is false.
    pub digest: bool,
}

impl Default for Schemes {
    fn default() -> Self {
        Schemes { sasl: false, x509: false, digest: true }
    }
}

impl Schemes {
    /// Whether identities of the scheme are authenticated, so that `auth` stands for them.
    /// Source: isAuthenticated of the providers.
    #[must_use]
    pub(crate) fn authenticates(self, scheme: &str) -> bool {
        match scheme {
            "sasl" => self.sasl,
            "x509" => self.x509,
            "digest" => self.digest,
            _ => false,
        }
    }

    /// Whether an access list may name the identity. Source: isValid of the providers.
    #[must_use]
    pub fn is_valid(self, scheme: &str, id: &str) -> bool {
        match scheme {
            "ip" => Network::parse(id).is_some(),
            "digest" => self.digest && java_split_count(id, ':') == 2,
            "sasl" => self.sasl && is_principal(id),
            "x509" => self.x509 && x509::is_name(id),
            _ => false,
        }
    }
}

/// Whether Kerberos accepts the name: at most one `@`, with at most one `/` before it and none
/// after it. Without `@`, any name is valid. Source: `KerberosName.java`.
fn is_principal(id: &str) -> bool {
    match id.split_once('@') {
        None => true,
        Some((name, realm)) => !realm.contains(['/', '@']) && name.matches('/').count() <= 1,
    }
}

/// The number of parts from Java's `String.split`, which drops empty ones at the end.
fn java_split_count(text: &str, separator: char) -> usize {
    let trimmed = text.trim_end_matches(separator);
    if trimmed.is_empty() {
        // "" splits into one empty part, ":" into none.
        return usize::from(text.is_empty());
    }
    trimmed.split(separator).count()
}

/// Bytes that the `auth` entries of any request may expand to.
const AUTH_EXPANSION_BYTES_MIN: usize = 64 << 10;
/// How many more bytes are allowed for each byte of the request.
const AUTH_EXPANSION_FACTOR: usize = 8;
/// Keeps the transaction of a large request within the limit of a packet between members.
const AUTH_EXPANSION_BYTES_MAX: usize = 16 << 20;

/// Limits the bytes that the `auth` entries of a request expand to. Each stands for all identities
/// of the connection, so a small request could become a huge transaction. Java has no limit;
/// clients with one or two identities never reach this one.
#[derive(Debug)]
pub(crate) struct AuthExpansionLimit(usize);

impl AuthExpansionLimit {
    /// For a request of `len_bytes`. On a shared ensemble, a rate of bytes must also bound the log.
    #[must_use]
    pub(crate) fn for_request(len_bytes: usize, is_shared: bool) -> Self {
        let bytes_min = if is_shared { 1 << 10 } else { AUTH_EXPANSION_BYTES_MIN };
        let bytes = bytes_min + AUTH_EXPANSION_FACTOR * len_bytes;
        AuthExpansionLimit(bytes.min(AUTH_EXPANSION_BYTES_MAX))
    }

    /// Takes `len_bytes` from the limit. `None` if too few are left.
    fn consume(&mut self, len_bytes: usize) -> Option<()> {
        self.0 = self.0.checked_sub(len_bytes)?;
        Some(())
    }
}

/// Whether a connection with the identities `ids` may set a list of these schemes and identities.
/// Copies nothing, because the client's permission is not checked yet.
/// Source: `PrepRequestProcessor.java` fixupACL.
pub(crate) fn is_valid<S: AsRef<str>>(
    list: impl IntoIterator<Item = (S, S)>,
    ids: &[Id],
    schemes: Schemes,
) -> bool {
    let proves_any = ids.iter().any(|id| schemes.authenticates(&id.scheme));
    let mut list = list.into_iter().peekable();
    list.peek().is_some()
        && list.all(|(scheme, id)| match (scheme.as_ref(), id.as_ref()) {
            ("world", "anyone") => true,
            ("auth", _) => proves_any,
            (scheme, id) => schemes.is_valid(scheme, id),
        })
}

/// `ids` without each `digest` identity that has a user's password. In an ACL, it would store the hash
/// of that password, and admit the password after its change.
pub(crate) fn without_user_digests(ids: &[Id]) -> Cow<'_, [Id]> {
    let markers = ids.iter().filter(|id| id.scheme == Id::USER_DIGEST);
    let marked: HashSet<_> = markers.map(|marker| &marker.id).collect();
    if marked.is_empty() {
        return ids.into();
    }
    ids.iter().filter(|id| id.scheme != "digest" || !marked.contains(&id.id)).cloned().collect()
}

/// Removes duplicates from a valid list and replaces `auth` by the connection's identities. `None`
/// if these take more bytes than `left` allows. Source: `PrepRequestProcessor.java` fixupACL.
#[must_use]
pub(crate) fn fix_up<'a>(
    list: Cow<'a, [Acl]>,
    ids: &[Id],
    schemes: Schemes,
    left: &mut AuthExpansionLimit,
) -> Option<Cow<'a, [Acl]>> {
    if matches!(&*list, [only] if only.id.scheme != "auth") {
        return Some(list);
    }
    let mut seen = HashSet::default();
    let mut fixed = Vec::with_capacity(list.len());
    for acl in list.iter() {
        if list.len() > 1 && !seen.insert(acl) {
            continue;
        }
        if acl.id.scheme == "auth" {
            for id in ids.iter().filter(|id| schemes.authenticates(&id.scheme)) {
                // On the wire, each also has two lengths and the permissions.
                left.consume(12 + id.scheme.len() + id.id.len())?;
                let (perms, id) = (acl.perms, id.clone());
                fixed.push(Acl { perms, id });
            }
        } else {
            fixed.push(acl.clone());
        }
    }
    Some(fixed.into())
}

/// A range of IP addresses. Source: `IPAuthenticationProvider.java` isValid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Network {
    /// Shifted to the low end.
    prefix: u128,
    prefix_bits: u32,
    /// 32 or 128.
    family_bits: u32,
}

impl Network {
    /// Parses `address` or `address/bits`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (address, bits) = match text.split_once('/') {
            Some((address, bits)) => (address, Some(java_int(bits)?)),
            None => (text, None),
        };
        let address = Address::parse(address)?;
        let prefix_bits = match bits {
            None => address.bits,
            Some(bits) => u32::try_from(bits).ok().filter(|b| *b <= address.bits)?,
        };
        Some(address.network(prefix_bits))
    }

    pub(super) fn contains(self, address: Address) -> bool {
        address.bits == self.family_bits && address.network(self.prefix_bits) == self
    }

    pub(super) fn first_address(self) -> Address {
        let value = self.prefix.checked_shl(self.family_bits - self.prefix_bits).unwrap_or(0);
        Address { bits: self.family_bits, value }
    }

    /// In this order, a network comes directly before those that it contains.
    pub(super) fn sort_key(self) -> (Address, u32) {
        (self.first_address(), self.prefix_bits)
    }
}

/// `Integer.parseInt`, which accepts a leading sign.
fn java_int(text: &str) -> Option<i32> {
    text.parse().ok()
}

/// Whether the address `id` is in the network `expression`. False if either is invalid.
fn ip_matches(id: &str, expression: &str) -> bool {
    let parsed = Address::parse(id).zip(Network::parse(expression));
    parsed.is_some_and(|(address, network)| network.contains(address))
}

/// An IPv4 address mapped into IPv6 stays IPv6, as in Java.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Address {
    bits: u32,
    value: u128,
}

impl Address {
    pub(super) fn parse(text: &str) -> Option<Self> {
        if text.contains(':') {
            Self::parse_v6(text)
        } else if text.contains('.') {
            Self::parse_v4(text)
        } else {
            None
        }
    }

    /// Accepts leading zeros and plus signs, as `Integer.parseInt` does.
    /// Source: `IPAuthenticationProvider.java` v4addr2Bytes.
    fn parse_v4(text: &str) -> Option<Self> {
        let mut value = 0;
        let mut count = 0;
        for part in text.split('.') {
            let byte = u8::try_from(java_int(part)?).ok()?;
            value = value << 8 | u128::from(byte);
            count += 1;
        }
        (count == 4).then_some(Address { value, bits: 32 })
    }

    /// Hexadecimal groups with at most one `::`; no embedded IPv4, no zone.
    /// Source: `IPAuthenticationProvider.java` parseV6addr.
    fn parse_v6(text: &str) -> Option<Self> {
        let (front, back) = match text.split_once("::") {
            None => (groups(text)?, Vec::new()),
            Some((front, back)) => {
                if back.contains("::") {
                    return None;
                }
                let part = |text: &str| match text {
                    "" => Some(Vec::new()),
                    text => groups(text),
                };
                let (front, back) = (part(front)?, part(back)?);
                if front.len() + back.len() >= 8 {
                    return None;
                }
                (front, back)
            }
        };
        if !text.contains("::") && front.len() != 8 {
            return None;
        }
        let mut all = [0; 8];
        for (at, group) in front.iter().enumerate() {
            *all.get_mut(at)? = *group;
        }
        for (at, group) in back.iter().rev().enumerate() {
            all[7 - at] = *group;
        }
        let value = all.iter().fold(0, |sum, g| sum << 16 | u128::from(*g));
        Some(Address { value, bits: 128 })
    }

    fn network(self, prefix_bits: u32) -> Network {
        Network {
            prefix: self.value.checked_shr(self.bits - prefix_bits).unwrap_or(0),
            prefix_bits,
            family_bits: self.bits,
        }
    }
}

/// Parses the groups of an IPv6 address between colons. `None` if one is invalid.
fn groups(text: &str) -> Option<Vec<u16>> {
    text.split(':')
        .map(|group| {
            let fits = !group.is_empty() && group.len() <= 4;
            fits.then(|| u16::from_str_radix(group, 16).ok()).flatten()
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_protocol::client::Perms;

    fn acl(perms: Perms, scheme: &str, id: &str) -> Acl {
        Acl { perms, id: Id::new(scheme, id) }
    }

    #[test]
    fn addresses_match_under_their_mask_and_only_in_their_family() {
        for (id, named, expected) in [
            ("10.1.2.3", "10.1.2.3", true),
            ("10.1.2.3", "10.1.2.4", false),
            ("10.1.2.3", "10.1.0.0/16", true),
            ("10.2.2.3", "10.1.0.0/16", false),
            ("10.1.2.3", "10.1.2.2/31", true),
            ("10.1.2.3", "0.0.0.0/0", true),
            ("10.1.2.3", "10.1.2.3/33", false),
            ("10.1.2.3", "10.1.2.3/-1", false),
            ("10.1.2.3", "10.1.2.3/x", false),
            ("0:0:0:0:0:0:0:1", "::1", true),
            ("fe80:0:0:0:1:2:3:4", "fe80::/10", true),
            ("fe80::1", "fe80::2/127", false),
            ("::1", "0.0.0.1", false),
            ("::1", "::/0", true),
        ] {
            assert_eq!(ip_matches(id, named), expected, "{id} {named}");
        }
    }

    #[test]
    fn identities_have_the_form_of_their_scheme() {
        let schemes = Schemes::default();
        let valid = |scheme: &str, id: &str| schemes.is_valid(scheme, id);
        assert!(valid("digest", "user:hash"));
        assert!(valid("digest", "user:hash:"));
        assert!(!valid("digest", "user:"));
        assert!(!valid("digest", "user"));
        assert!(!valid("digest", "a:b:c"));
        assert!(valid("digest", ":b"));
        assert!(valid("ip", "1.2.3.4/32"));
        assert!(!valid("ip", "1.2.3"));
        assert!(!valid("ip", "1::2::3"));
        assert!(!valid("ip", "1:2:3:4:5:6:7"));
        assert!(!valid("ip", "1:2:3:4:5:6:7::8"));
        assert!(!valid("world", "someone"));
        assert!(!valid("sasl", "me"));
        assert!(!valid("x509", "CN=me"));
        let schemes = Schemes { sasl: true, x509: true, digest: false };
        let valid = |scheme: &str, id: &str| schemes.is_valid(scheme, id);
        for id in ["me", "a/b", "a/b/c", "me@REALM", "me/host@REALM", ""] {
            assert!(valid("sasl", id), "{id}");
        }
        for id in ["a@b@c", "a/b/c@d", "a@b/c"] {
            assert!(!valid("sasl", id), "{id}");
        }
        assert!(valid("x509", "CN=me,O=us"));
        assert!(!valid("x509", "me"));
        assert!(!valid("digest", "user:hash"));
    }

    fn fixed(list: &[Acl], ids: &[Id]) -> Option<Vec<Acl>> {
        let schemes = Schemes::default();
        let named = list.iter().map(|acl| (&acl.id.scheme, &acl.id.id));
        let left = &mut AuthExpansionLimit::for_request(100, false);
        is_valid(named, ids, schemes)
            .then(|| fix_up(list.into(), ids, schemes, left).map(Cow::into_owned))
            .flatten()
    }

    #[test]
    fn auth_is_replaced_by_the_authenticated_identities_and_needs_one() {
        let auth = [acl(Perms::ALL, "auth", "")];
        let ids = [Id::new("ip", "1.2.3.4"), Id::new("digest", "a:b")];
        let proven = vec![acl(Perms::ALL, "digest", "a:b")];
        assert_eq!(fixed(&auth, &ids), Some(proven));
        assert_eq!(fixed(&auth, &ids[..1]), None);
        assert_eq!(fixed(&auth, &[Id::new("super", "")]), None);
        assert_eq!(fixed(&[], &ids), None);
    }

    /// This would take minutes if each entry were compared with all before it.
    #[test]
    fn duplicates_in_a_long_list_are_removed_in_one_pass_and_the_order_is_kept() {
        let once: Vec<Acl> =
            (0..100_000).map(|perms| acl(Perms(perms), "world", "anyone")).collect();
        let twice = [&once[..], &once[..]].concat();
        assert_eq!(fixed(&twice, &[]), Some(once));
    }

    #[test]
    fn auth_entries_cannot_expand_a_small_request_to_a_huge_list() {
        let ids: Vec<Id> = (0..1_000).map(|n| Id::new("digest", format!("{n}:x"))).collect();
        let auth = |count| -> Vec<Acl> {
            let entries = (0..count).map(|perms| acl(Perms(perms), "auth", ""));
            entries.collect()
        };
        let list = fixed(&auth(2), &ids).expect("two are few enough");
        assert_eq!(list.len(), 2_000);
        assert_eq!(fixed(&auth(1_000), &ids), None);
    }
}
