//! Checks that a change's body is a well-formed record, without decoding it.
//!
//! Java refuses a malformed one with MARSHALLINGERROR before it assigns a zxid.
//! Source: `PrepRequestProcessor.java` pRequestHelper.

use super::create::CreateMode;
use super::multi::MultiHeader;
use super::read::NodeRead;
use super::{OpCode, Stat};
use crate::jute::{JuteError, Reader, Record, text};
use std::borrow::Cow;

/// Whether `body` starts with a well-formed record of `op`. Also true if `op` is not a change, and
/// for most malformed multis, which do get a zxid in Java.
#[must_use]
pub fn is_well_formed(op: OpCode, body: &[u8]) -> bool {
    skip(op, &mut Reader::new(body)).is_ok()
}

/// The path of a client's request, or of each operation of a multi, up to the first malformed one.
pub fn paths_in_request(op: OpCode, body: &[u8]) -> impl Iterator<Item = Cow<'_, str>> {
    let has_none = matches!(op, OpCode::RECONFIG | OpCode::SET_WATCHES | OpCode::SET_WATCHES2);
    let mut rest = (!has_none).then(|| Reader::new(body));
    std::iter::from_fn(move || {
        let mut input = rest.take()?;
        if matches!(op, OpCode::MULTI | OpCode::MULTI_READ) {
            let header = MultiHeader::read(&mut input).ok().filter(|header| !header.done)?;
            let next = rest.insert(input.clone());
            match header.op {
                op if op.is_node_read() => drop(NodeRead::read_or_null(op, next).ok()?),
                op => skip_multi_op(op, next).ok()?,
            }
        }
        Some(text(input.buffer_or_null().ok()?.unwrap_or_default()))
    })
}

/// Reads past the record of a change of type `op`, and fails if it is malformed. Reads nothing for
/// other types. For a multi, see [`skip_multi`].
fn skip(op: OpCode, input: &mut Reader<'_>) -> Result<(), JuteError> {
    match op {
        OpCode::CREATE
        | OpCode::CREATE2
        | OpCode::CREATE_CONTAINER
        | OpCode::CREATE_TTL
        | OpCode::CREATE_IF_NOT_EXISTS => {
            let _path = input.buffer_or_null()?;
            let _data = input.buffer_or_null()?;
            skip_acl(input)?;
            let _flags = input.int()?;
            if op == OpCode::CREATE_TTL {
                let _ttl_ms = input.long()?;
            }
        }
        OpCode::DELETE => {
            let _path = input.buffer_or_null()?;
            let _version = input.int()?;
        }
        OpCode::CHECK_STAT => {
            let _path = input.buffer_or_null()?;
            let _version = input.int()?;
            Stat::read(input)?;
        }
        OpCode::SET_DATA => {
            let _path = input.buffer_or_null()?;
            let _data = input.buffer_or_null()?;
            let _version = input.int()?;
        }
        OpCode::SET_ACL => {
            let _path = input.buffer_or_null()?;
            skip_acl(input)?;
            let _version = input.int()?;
        }
        OpCode::RECONFIG => {
            let _joining_servers = input.buffer_or_null()?;
            let _leaving_servers = input.buffer_or_null()?;
            let _new_members = input.buffer_or_null()?;
            let _current_config_id = input.long()?;
        }
        OpCode::MULTI => skip_multi(input)?,
        _ => {}
    }
    Ok(())
}

/// Reads past an ACL. Each entry has permissions, a scheme and an id.
pub(super) fn skip_acl(input: &mut Reader<'_>) -> Result<(), JuteError> {
    for _ in 0..input.count()? {
        let _perms = input.int()?;
        let _scheme = input.buffer_or_null()?;
        let _id = input.buffer_or_null()?;
    }
    Ok(())
}

/// Fails only for the malformed multi that gets no zxid in Java: a create in it has a null ACL.
/// Source: `CreateOptions.java`, whose exception is not caught when a multi is read.
fn skip_multi(input: &mut Reader<'_>) -> Result<(), JuteError> {
    while let Ok(header) = MultiHeader::read(input)
        && !header.done
    {
        let mut part = input.clone();
        if skip_multi_op(header.op, input).is_err() {
            break;
        }
        let is_create =
            matches!(header.op, OpCode::CREATE | OpCode::CREATE2 | OpCode::CREATE_CONTAINER);
        if is_create && has_valid_flags_but_null_acl(&mut part)? {
            return Err(JuteError::BadLength(-1));
        }
    }
    Ok(())
}

/// Reads past the record of one operation of a multi, without an allocation.
pub fn skip_multi_op(op: OpCode, input: &mut Reader<'_>) -> Result<(), JuteError> {
    match op {
        OpCode::CREATE
        | OpCode::CREATE2
        | OpCode::CREATE_CONTAINER
        | OpCode::CREATE_TTL
        | OpCode::CREATE_IF_NOT_EXISTS
        | OpCode::CHECK_STAT
        | OpCode::DELETE
        | OpCode::SET_DATA => skip(op, input),
        // A check has the same fields as a delete.
        OpCode::CHECK => skip(OpCode::DELETE, input),
        OpCode(other) => {
            Err(JuteError::BadValue { what: "an operation of a multi", value: i64::from(other) })
        }
    }
}

/// Reads the record of a create, and returns whether its ACL is null (count -1) while its flags
/// name a known mode.
fn has_valid_flags_but_null_acl(create: &mut Reader<'_>) -> Result<bool, JuteError> {
    let _path = create.buffer_or_null()?;
    let _data = create.buffer_or_null()?;
    let has_no_list = create.int()? == -1;
    Ok(has_no_list && CreateMode::from_flags(create.int()?).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::change::{PathVersion, ReconfigRequest, SetAclRequest, SetDataRequest};
    use crate::client::create::{CreateRequest, CreateTtlRequest};
    use crate::client::{Acl, Id, Perms};

    fn changes() -> Vec<(OpCode, Vec<u8>)> {
        let path = || "/a".to_owned();
        let acl = || vec![Acl { perms: Perms::ALL, id: Id::new("world", "anyone") }];
        let create = CreateRequest { path: path(), data: None, acl: acl(), flags: 0 };
        let create_ttl = CreateTtlRequest { create: create.clone(), ttl_ms: 1 };
        let version = -1;
        let delete = PathVersion { path: path(), version };
        let set_data = SetDataRequest { path: path(), data: Some(vec![1, 2].into()), version };
        let set_acl = SetAclRequest { path: path(), acl: acl(), version };
        let reconfig = ReconfigRequest {
            joining_servers: None,
            leaving_servers: Some("3".to_owned()),
            new_members: None,
            current_config_id: -1,
        };
        vec![
            (OpCode::CREATE, create.to_vec()),
            (OpCode::CREATE2, create.to_vec()),
            (OpCode::CREATE_CONTAINER, create.to_vec()),
            (OpCode::CREATE_TTL, create_ttl.to_vec()),
            (OpCode::DELETE, delete.to_vec()),
            (OpCode::SET_DATA, set_data.to_vec()),
            (OpCode::SET_ACL, set_acl.to_vec()),
            (OpCode::RECONFIG, reconfig.to_vec()),
        ]
    }

    #[test]
    fn every_encoded_change_is_well_formed_even_with_trailing_bytes() {
        for (op, mut body) in changes() {
            assert!(is_well_formed(op, &body), "{op:?}");
            body.extend([0; 3]);
            assert!(is_well_formed(op, &body), "{op:?}");
        }
    }

    #[test]
    fn only_a_multi_with_a_null_acl_in_a_create_is_not_well_formed() {
        let multi = |list: i32, flags: i32| {
            let mut out = crate::jute::Writer::new();
            let header = MultiHeader { op: OpCode::CREATE, done: false, err: -1 };
            header.write(&mut out);
            out.string("/a");
            out.buffer(b"");
            out.int(list);
            out.int(flags);
            MultiHeader::END.write(&mut out);
            out.into_vec()
        };
        assert!(is_well_formed(OpCode::MULTI, &multi(0, 0)));
        assert!(!is_well_formed(OpCode::MULTI, &multi(-1, 0)));
        assert!(is_well_formed(OpCode::MULTI, &multi(-1, 7)));
        assert!(is_well_formed(OpCode::MULTI, &multi(-1, 0)[..20]));
        assert!(is_well_formed(OpCode::MULTI, b""));
    }

    #[test]
    fn a_truncated_change_is_not_well_formed() {
        for (op, body) in changes() {
            for length in 0..body.len() {
                assert!(!is_well_formed(op, &body[..length]), "{op:?} cut at {length}");
            }
        }
    }
}
