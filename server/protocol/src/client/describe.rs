//! Operations, paths, identities and access lists as text for people, without secrets and with a
//! bounded length. The audit log and the tools show the same texts.

use super::{Acl, Id, OpCode};
use std::collections::BTreeSet;

/// The longest path, and the longest list of identities, in a line. Longer ones end in `…`.
pub const TEXT_BYTES_MAX: usize = 1024;
const CUT: &str = "…";

/// Limits the length of a text that a client chooses.
pub fn cut(text: &str) -> String {
    cut_to(text, TEXT_BYTES_MAX)
}

/// Keeps at most `bytes_max` bytes of whole characters, and appends `…` if the text was longer.
fn cut_to(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(bytes_max);
    format!("{}{CUT}", &text[..end])
}

/// Limits the length of all texts together. Does not evaluate those that are left out.
pub(crate) fn cut_list(texts: impl Iterator<Item = String>) -> Vec<String> {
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

/// The name under which an operation is shown. Source: `AuditConstants.java` for changes, and for
/// others the name of the client's method.
pub fn operation_name(op: OpCode) -> &'static str {
    match op {
        OpCode::CREATE
        | OpCode::CREATE2
        | OpCode::CREATE_CONTAINER
        | OpCode::CREATE_TTL
        | OpCode::CREATE_IF_NOT_EXISTS => "create",
        OpCode::DELETE => "delete",
        OpCode::SET_DATA => "setData",
        OpCode::SET_ACL => "setAcl",
        OpCode::MULTI => "multiOperation",
        OpCode::CHECK_STAT => "check",
        OpCode::RECONFIG => "reconfig",
        OpCode::CLOSE_SESSION => "closeSession",
        OpCode::EXISTS => "exists",
        OpCode::GET_DATA => "getData",
        OpCode::GET_ACL => "getAcl",
        OpCode::GET_CHILDREN
        | OpCode::GET_CHILDREN2
        | OpCode::FILTERED_LIST
        | OpCode::LIST_WITH_STATS_AND_DATA => "getChildren",
        OpCode::GET_ALL_CHILDREN_NUMBER => "getAllChildrenNumber",
        OpCode::MULTI_READ => "multiRead",
        OpCode::SYNC => "sync",
        OpCode::GET_EPHEMERALS => "getEphemerals",
        OpCode::ADD_WATCH => "addWatch",
        OpCode::SET_WATCHES | OpCode::SET_WATCHES2 => "setWatches",
        OpCode::CHECK_WATCHES => "checkWatches",
        OpCode::REMOVE_WATCHES => "removeWatches",
        OpCode::WHO_AM_I => "whoAmI",
        OpCode::NOTIFICATION => "notification",
        _ => "other",
    }
}

/// The entries of an ACL as texts, with a bounded total length. Those of the scheme `world` come
/// first and without duplicates, so that a long ACL cannot hide them.
pub fn acl_texts(acl: &[Acl]) -> Vec<String> {
    let (everybody, others) = acl.iter().partition::<Vec<_>, _>(|acl| acl.id.scheme == "world");
    let everybody: BTreeSet<_> = everybody.into_iter().map(entry_text).collect();
    cut_list(everybody.into_iter().chain(others.into_iter().map(entry_text)))
}

/// An identity without secrets: the hash in a `digest` would help to guess the password.
pub(crate) fn identity_text(id: &Id) -> String {
    let name = match id.scheme.as_str() {
        "digest" => id.id.split(':').next().unwrap_or_default(),
        _ => &id.id,
    };
    match name {
        "" => id.scheme.clone(),
        name => format!("{}:{name}", id.scheme),
    }
}

/// An entry of an access list, such as `sasl:alice:cdrwa`. Source: `ZKUtil.java` aclToString.
fn entry_text(acl: &Acl) -> String {
    format!("{}:{}", identity_text(&acl.id), acl.perms.letters())
}

#[cfg(test)]
mod tests {
    use super::*;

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

    #[test]
    fn identities_are_shown_without_the_hashes_of_passwords() {
        for (scheme, id, text) in [
            ("digest", "bob:hash", "digest:bob"),
            ("super", "", "super"),
            ("x509", "CN=a:b,O=c", "x509:CN=a:b,O=c"),
        ] {
            assert_eq!(identity_text(&Id::new(scheme, id)), text);
        }
    }
}
