//! Compares replies field by field, as far as they have values that differ between runs.

use crate::golden_client::mapping::{Mapping, same};
use harness::wire::{code, op, xid};
use harness::{Decoder, Outcome, Stat};
use std::fmt::Debug;
use std::io;

pub(crate) fn compare_connect_responses(
    java: &[u8],
    ours: &[u8],
    mapping: &mut Mapping,
) -> Outcome {
    let mut pair = Pair::new(java, ours);
    pair.same("protocol version", Decoder::int)?;
    pair.same("timeout", Decoder::int)?;
    let (java_session, our_session) = pair.read(Decoder::long)?;
    let (_, password) = pair.read(Decoder::buffer)?;
    mapping.check_session(java_session, our_session, password)?;
    pair.same_rest()
}

/// Compares replies to a request of type `op`, or events.
pub(crate) fn compare_replies(
    op: Option<i32>,
    java: &[u8],
    ours: &[u8],
    mapping: &mut Mapping,
) -> Outcome {
    let mut pair = Pair::new(java, ours);
    let xid = pair.same("xid", Decoder::int)?;
    let (java_zxid, our_zxid) = pair.read(Decoder::long)?;
    let error = pair.same("error", Decoder::int)?;
    if xid == xid::EVENT {
        mapping.check_transaction(java_zxid, our_zxid)?;
        return pair.same_rest();
    }
    let op = op.ok_or_else(|| format!("there was no request with xid {xid}"))?;
    let is_write = matches!(
        op,
        op::CREATE
            | op::DELETE
            | op::SET_DATA
            | op::SET_ACL
            | op::MULTI
            | op::CREATE2
            | op::CREATE_CONTAINER
            | op::CREATE_TTL
            | op::RECONFIG
            | op::CLOSE_SESSION
    );
    // Java's leader drops a request that it can't decode; ours logs an error transaction for each
    // refused request, which has a new zxid. Java's leader also logs an error for an ephemeral node
    // of a local session, which a follower of ours refuses itself.
    let has_no_transaction = [code::MARSHALLING_ERROR, code::EPHEMERAL_ON_LOCAL_SESSION];
    if is_write && !has_no_transaction.contains(&error) {
        mapping.check_transaction(java_zxid, our_zxid)?;
    } else {
        mapping.check_last_zxid(java_zxid, our_zxid)?;
    }
    if !pair.java.0.is_empty() {
        match op {
            op::MULTI | op::MULTI_READ => compare_results(&mut pair, mapping)?,
            _ => compare_bodies(op, &mut pair, mapping)?,
        }
    }
    pair.same_rest()
}

fn compare_bodies(op: i32, pair: &mut Pair<'_>, mapping: &mut Mapping) -> Outcome {
    match op {
        op::CREATE => return pair.same("path", Decoder::nullable_buffer).map(drop),
        op::CREATE2 | op::CREATE_CONTAINER | op::CREATE_TTL => {
            pair.same("path", Decoder::nullable_buffer)?;
        }
        op::EXISTS | op::SET_DATA | op::SET_ACL => {}
        op::RECONFIG => compare_members(pair, mapping)?,
        op::GET_DATA => {
            pair.same("data", Decoder::nullable_buffer)?;
        }
        op::GET_ACL => {
            pair.same("access list", Decoder::acl)?;
        }
        op::GET_CHILDREN | op::GET_EPHEMERALS => return pair.same_sorted(Decoder::string),
        op::GET_CHILDREN2 => pair.same_sorted(Decoder::string)?,
        op::WHO_AM_I => {
            return pair.same_sorted(|input| Ok((input.string()?, input.string()?)));
        }
        _ => return Ok(()),
    }
    compare_stats(pair, mapping)
}

/// Compares the results of a multi.
fn compare_results(pair: &mut Pair<'_>, mapping: &mut Mapping) -> Outcome {
    loop {
        let op = pair.same("type of a result", Decoder::int)?;
        let is_end = pair.same("end of the results", Decoder::byte)?;
        pair.same("error of a result", Decoder::int)?;
        if is_end != 0 {
            return Ok(());
        }
        match op {
            op::ERROR => {
                pair.same("error", Decoder::int)?;
            }
            op::DELETE | op::CHECK => {}
            op => compare_bodies(op, pair, mapping)?,
        }
    }
}

fn compare_stats(pair: &mut Pair<'_>, mapping: &mut Mapping) -> Outcome {
    let (java, ours) = pair.read(Decoder::stat)?;
    mapping.check_transaction(java.czxid, ours.czxid)?;
    mapping.check_transaction(java.mzxid, ours.mzxid)?;
    mapping.check_transaction(java.pzxid, ours.pzxid)?;
    mapping.check_time(java.ctime, ours.ctime, ours.czxid)?;
    mapping.check_time(java.mtime, ours.mtime, ours.mzxid)?;
    mapping.check_owner(java.ephemeral_owner, ours.ephemeral_owner)?;
    let expected = Stat {
        version: java.version,
        cversion: java.cversion,
        aversion: java.aversion,
        data_length: java.data_length,
        num_children: java.num_children,
        ..ours
    };
    same("stat", expected, ours)
}

/// Compares lists of members, whose version is a zxid.
fn compare_members(pair: &mut Pair<'_>, mapping: &mut Mapping) -> Outcome {
    let (java, ours) = pair.read(Decoder::string)?;
    same("number of members", java.lines().count(), ours.lines().count())?;
    for (java, ours) in java.lines().zip(ours.lines()) {
        let version = |line: &str| i64::from_str_radix(line.strip_prefix("version=")?, 16).ok();
        match (version(java), version(ours)) {
            (Some(java), Some(ours)) => mapping.check_transaction(java, ours)?,
            _ => same("member", mapping.translate_member(java).as_str(), ours)?,
        }
    }
    Ok(())
}

/// Java's bytes and ours, read side by side.
struct Pair<'a> {
    java: Decoder<'a>,
    ours: Decoder<'a>,
}

impl<'a> Pair<'a> {
    fn new(java: &'a [u8], ours: &'a [u8]) -> Self {
        Pair { java: Decoder(java), ours: Decoder(ours) }
    }

    fn read<T>(&mut self, read: impl Fn(&mut Decoder<'a>) -> io::Result<T>) -> Outcome<(T, T)> {
        let read = |input| read(input).map_err(|error| format!("invalid reply: {error}"));
        Ok((read(&mut self.java)?, read(&mut self.ours)?))
    }

    /// Reads a field that has to be the same, and returns it.
    fn same<T: PartialEq + Debug>(
        &mut self,
        what: &str,
        read: impl Fn(&mut Decoder<'a>) -> io::Result<T>,
    ) -> Outcome<T> {
        let (java, ours) = self.read(read)?;
        same(what, &java, &ours)?;
        Ok(java)
    }

    /// Compares lists whose order is that of a hash table in Java.
    fn same_sorted<T: Ord + Debug>(
        &mut self,
        read: impl Fn(&mut Decoder<'a>) -> io::Result<T>,
    ) -> Outcome {
        let (java, ours) = self.read(|input| {
            let count = input.int()?;
            let mut list = (0..count).map(|_| read(input)).collect::<io::Result<Vec<T>>>()?;
            list.sort();
            Ok(list)
        })?;
        same("list", java, ours)
    }

    fn same_rest(&self) -> Outcome {
        same("rest", self.java.0, self.ours.0)
    }
}
