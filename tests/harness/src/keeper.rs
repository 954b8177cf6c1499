//! Requests with ClickHouse Keeper's extensions, and the plain ones that tests mix with them.
//! Source: ClickHouse's `ZooKeeperCommon.cpp` and `KeeperFeatureFlags.h`.

use crate::wire::{ALL, Decoder, Encoder, Stat, code, op};
use crate::{Client, Reply};
use std::io;

/// Lists all, the persistent or the ephemeral children.
pub const FILTERED_LIST: i32 = 500;
/// A create for which an existing node is a success.
pub const CREATE_IF_NOT_EXISTS: i32 = 502;
/// A check that also compares the stat.
pub const CHECK_STAT: i32 = 504;
/// A filtered list with the children's stats and data.
pub const LIST_WITH_DATA: i32 = 506;

/// The node with the feature flags.
pub const FLAGS_PATH: &str = "/keeper/feature_flags";
/// The `digest` login that has all permissions on the nodes of [`Operation::Create`].
pub const OWNER: &str = "super:test";
const OWNER_ID: &str = "super:D/InIHSb7yEEbrWz8b9l71RjZJU=";

/// Whether the reply to a getData of [`FLAGS_PATH`] has the writing flags.
///
/// # Errors
/// It has neither all flags of this project's server nor exactly the reading ones.
pub fn has_writing_flags(reply: &Reply) -> io::Result<bool> {
    let bytes = if reply.error == code::OK { Decoder(&reply.body).buffer()? } else { &[] };
    let flags = (0..bytes.len() * 8).filter(|flag| bytes[flag / 8] & (0x80 >> (flag % 8)) != 0);
    match flags.collect::<Vec<_>>()[..] {
        [0, 1, 3, 5, 6, 7, 8, 10, 13, 14] => Ok(true),
        [0, 1, 5, 7, 10, 14] => Ok(false),
        _ => Err(io::Error::other(format!("unexpected feature flags: {reply:?}"))),
    }
}

/// Reads the flags, as ClickHouse does on each connection.
///
/// # Errors
/// The connection fails, or [`has_writing_flags`] does.
pub fn announces_writes(client: &mut Client) -> io::Result<bool> {
    has_writing_flags(&Operation::Read { op: op::GET_DATA, watch: false }.ask(client, FLAGS_PATH)?)
}

/// An operation on a node, alone or in a multi. `permissions` are those of `world:anyone`.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub enum Operation {
    Create { op: i32, data: &'static str, permissions: i32, mode: i32 },
    SetData { data: &'static str },
    SetAcl { permissions: i32 },
    Delete,
    Check { version: i32 },
    CheckStat { version: i32, stat: Stat },
    Read { op: i32, watch: bool },
    List { op: i32, watch: bool, filter: u8, with_stat: bool, with_data: bool },
}

impl Operation {
    /// Its type.
    #[must_use]
    pub fn op(self) -> i32 {
        match self {
            Self::Create { op, .. } | Self::Read { op, .. } | Self::List { op, .. } => op,
            Self::SetData { .. } => op::SET_DATA,
            Self::SetAcl { .. } => op::SET_ACL,
            Self::Delete => op::DELETE,
            Self::Check { .. } => op::CHECK,
            Self::CheckStat { .. } => CHECK_STAT,
        }
    }

    /// Writes its record.
    pub fn write<'a>(self, path: &str, out: &'a mut Encoder) -> &'a mut Encoder {
        let acl = |permissions| [(permissions, "world", "anyone"), (ALL, "digest", OWNER_ID)];
        out.string(path);
        match self {
            Self::Create { data, permissions, mode, .. } => {
                out.string(data).acl(&acl(permissions)).int(mode)
            }
            Self::SetData { data } => out.string(data).int(-1),
            Self::SetAcl { permissions } => out.acl(&acl(permissions)).int(-1),
            Self::Delete => out.int(-1),
            Self::Check { version } => out.int(version),
            Self::CheckStat { version, stat } => out.int(version).stat(stat),
            Self::Read { watch, .. } => out.boolean(watch),
            Self::List { op: FILTERED_LIST, watch, filter, .. } => out.boolean(watch).byte(filter),
            Self::List { watch, filter, with_stat, with_data, .. } => {
                out.boolean(watch).byte(filter).boolean(with_stat).boolean(with_data)
            }
        }
    }

    /// Sends it alone, and returns the reply.
    ///
    /// # Errors
    /// The connection fails.
    pub fn ask(self, client: &mut Client, path: &str) -> io::Result<Reply> {
        client.ask(self.op(), &self.write(path, &mut Encoder::default()).0)
    }
}

/// The body of a multi or a multiRead.
#[must_use]
pub fn multi(parts: &[(&str, Operation)]) -> Vec<u8> {
    let mut out = Encoder::default();
    for (path, operation) in parts {
        operation.write(path, out.multi_header(operation.op()));
    }
    out.multi_end();
    out.0
}

/// A child in a list, with what the request has asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct Child {
    pub name: String,
    pub stat: Option<Stat>,
    pub data: Option<Vec<u8>>,
}

/// Reads the result of getChildren2 or a filtered list: the children by name, and the parent's stat.
///
/// # Errors
/// The result is malformed.
pub fn read_list(op: i32, input: &mut Decoder<'_>) -> io::Result<(Vec<Child>, Stat)> {
    let names = input.strings()?.into_iter();
    let mut children: Vec<_> = names.map(|name| Child { name, stat: None, data: None }).collect();
    let (count, parent) = (children.len(), input.stat()?);
    let read_length = |input: &mut Decoder<'_>| match usize::try_from(input.int()?) {
        Ok(length) if length == 0 || length == count => Ok(length),
        _ => Err(io::Error::other("the vectors of a list differ in length")),
    };
    if op == LIST_WITH_DATA {
        for child in &mut children[..read_length(input)?] {
            child.stat = Some(input.stat()?);
        }
        for child in &mut children[..read_length(input)?] {
            child.data = Some(input.buffer()?.to_vec());
        }
    }
    children.sort_by(|one, other| one.name.cmp(&other.name));
    Ok((children, parent))
}
