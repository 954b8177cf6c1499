//! Access control lists as text: `world:anyone:r,sasl:alice:cdrwa`.

use std::str::FromStr;
use zk_protocol::client::{Acl, Id, Perms};

#[derive(Clone)]
pub(super) struct AclList(pub(super) Vec<Acl>);

#[derive(Debug, thiserror::Error)]
#[error("`{0}` must be SCHEME:ID:PERMISSIONS, such as world:anyone:cdrwa")]
pub(super) struct InvalidAcl(String);

impl FromStr for AclList {
    type Err = InvalidAcl;

    fn from_str(text: &str) -> Result<Self, InvalidAcl> {
        let (mut list, mut pieces) = (Vec::new(), text.split(','));
        while let Some(mut entry) = pieces.next().map(str::to_owned) {
            // A certificate's subject contains commas.
            while entry.strip_prefix("x509:").is_some_and(|rest| !rest.contains(':'))
                && let Some(piece) = pieces.next()
            {
                entry = format!("{entry},{piece}");
            }
            list.push(parse_entry(&entry)?);
        }
        Ok(AclList(list))
    }
}

/// Parses `SCHEME:ID:PERMISSIONS`. The id may contain colons.
pub(super) fn parse_entry(text: &str) -> Result<Acl, InvalidAcl> {
    let invalid = || InvalidAcl(text.to_owned());
    let (scheme, rest) = text.split_once(':').ok_or_else(invalid)?;
    let (id, letters) = rest.rsplit_once(':').ok_or_else(invalid)?;
    let mut perms = Perms(0);
    for letter in letters.chars() {
        let known = Perms::LETTERS.iter().find(|(_, known)| *known == letter);
        perms.add(known.ok_or_else(invalid)?.0);
    }
    let id = Id::new(scheme, id);
    Ok(Acl { perms, id })
}

pub(super) fn format_entry(Acl { perms, id }: &Acl) -> String {
    format!("{}:{}:{}", id.scheme, id.id, perms.letters())
}

/// Whether the server has hidden the password's hash. Nobody could log in to a copy of the entry.
pub(super) fn is_masked(Acl { id, .. }: &Acl) -> bool {
    id.scheme == "digest" && id.id.ends_with(":x")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_may_contain_colons_and_commas_but_no_entry_is_guessed() {
        let entries = ["x509:CN=a,O=b:cr", "digest:a:hash:cdrwa", "auth::a"];
        let AclList(list) = entries.join(",").parse().unwrap();
        assert_eq!(list.iter().map(format_entry).collect::<Vec<_>>(), entries);
        for invalid in ["", "world:anyone", "world:anyone:rx", "sasl:a,sasl:b:r"] {
            assert!(invalid.parse::<AclList>().is_err(), "{invalid}");
        }
    }
}
