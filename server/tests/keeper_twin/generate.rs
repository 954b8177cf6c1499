//! Random requests on so few nodes that they depend on each other.

use super::session::{Part, Request, Session};
use harness::Stat;
use harness::keeper::{CREATE_IF_NOT_EXISTS, FILTERED_LIST, LIST_WITH_DATA, Operation};
use harness::random::{Rng, RngExt as _};
use harness::wire::{ALL, op};

pub(super) const PATHS: [&str; 7] = ["/a", "/a/x", "/a/y", "/a/z", "/a/x/x", "/b", "/b/x"];
pub(super) const READS: [i32; 4] = [op::EXISTS, op::GET_DATA, op::GET_CHILDREN, op::GET_CHILDREN2];

/// `owner` reads the stats that the checks expect.
pub(super) fn pipeline(seed: u64, owner: &mut Session) -> Vec<Request> {
    let rng = &mut Rng::with_seed(seed);
    let focus = rng.pick(&PATHS);
    let related: Vec<_> = PATHS.into_iter().filter(|path| focus.starts_with(path)).collect();
    let path = |rng: &mut Rng| if rng.chance(80) { rng.pick(&related) } else { rng.pick(&PATHS) };
    let (count, mut requests) = (rng.u8(1..10), Vec::new());
    for _ in 0..count {
        let parts = 0..rng.u8(1..5);
        requests.push(match rng.u8(..12) {
            0 => Request::single((path(rng), Operation::SetAcl { permissions: permissions(rng) })),
            1..5 => Request::single(write(path(rng), rng, owner)),
            5..7 => Request::single((path(rng), read(rng))),
            7..9 => Request {
                op: op::MULTI_READ,
                parts: parts.map(|_| (path(rng), read(rng))).collect(),
            },
            _ => Request {
                op: op::MULTI,
                parts: parts.map(|_| write(path(rng), rng, owner)).collect(),
            },
        });
    }
    requests
}

/// Sometimes without READ or without CREATE.
fn permissions(rng: &mut Rng) -> i32 {
    if rng.chance(20) { ALL - rng.pick(&[1, 4]) } else { ALL }
}

fn read(rng: &mut Rng) -> Operation {
    let watch = rng.chance(40);
    if rng.chance(40) {
        return Operation::Read { op: rng.pick(&READS), watch };
    }
    let op = rng.pick(&[FILTERED_LIST, LIST_WITH_DATA]);
    let [with_stat, with_data] = [(); 2].map(|()| op == LIST_WITH_DATA && rng.bool());
    Operation::List { op, watch, filter: rng.u8(..3), with_stat, with_data }
}

fn write(path: &'static str, rng: &mut Rng, owner: &mut Session) -> Part {
    let (data, permissions) = (rng.pick(&["", "1", "2", "33"]), permissions(rng));
    let create = |op, mode| Operation::Create { op, data, permissions, mode };
    let operation = match rng.u8(..20) {
        0 => create(rng.pick(&[op::CREATE, op::CREATE2]), rng.i32(0..2)),
        1 => create(op::CREATE_CONTAINER, 4),
        2 => create(CREATE_IF_NOT_EXISTS, rng.i32(1..5)),
        3..7 => create(CREATE_IF_NOT_EXISTS, rng.pick(&[0, 0, 1])),
        7..10 => Operation::SetData { data },
        10..14 => Operation::Delete,
        _ => check_stat(rng, owner.stat(path).unwrap_or_default()),
    };
    (path, operation)
}

/// Expects some fields of `known`. A counter may be one ahead, as after an earlier operation.
fn check_stat(rng: &mut Rng, known: Stat) -> Operation {
    let percent = rng.pick(&[10, 10, 30, 100]);
    let mut counter =
        |value| if rng.chance(percent) { value + i32::from(rng.chance(15)) } else { -1 };
    let version = counter(known.version);
    let mut stat = Stat {
        version: counter(known.version),
        cversion: counter(known.cversion),
        aversion: counter(known.aversion),
        data_length: counter(known.data_length),
        num_children: counter(known.num_children),
        ..known
    };
    let Stat { czxid, ctime, mzxid, mtime, pzxid, ephemeral_owner, .. } = &mut stat;
    // Two changes may share a millisecond at only one server, so a time comes only with its zxid.
    for fields in [vec![czxid, ctime], vec![mzxid, mtime], vec![pzxid], vec![ephemeral_owner]] {
        let mut is_compared = true;
        for field in fields {
            is_compared &= rng.chance(percent);
            if rng.chance(2) {
                *field = i64::MAX;
            } else if !is_compared {
                *field = -1;
            }
        }
    }
    Operation::CheckStat { version, stat }
}
