//! Two tenants and a stranger send random requests to one server. Another server gets only those of
//! one tenant, and must answer them in the same way. `TENANT_SEED` repeats one seed.

use crate::security::tenants::{start_shared, user};
use harness::keeper::{self, CHECK_STAT, CREATE_IF_NOT_EXISTS, FILTERED_LIST, LIST_WITH_DATA};
use harness::random::{Rng, RngExt as _};
use harness::wire::{ALL, Stat, code, op, xid};
use harness::{Client, Decoder, Encoder, Ensemble};
use std::collections::BTreeSet;
use std::io;

const SEEDS: u64 = 4;
const REQUESTS: usize = 4000;
/// The last one is the observer.
const USERS: [&str; 3] = ["", "a.app", "b.ledger"];

/// These end the connection. Among them are the ensemble's own createSession and deleteContainer.
const FINAL_OPS: [i32; 6] = [op::CLOSE_SESSION, op::CHECK, op::SASL, -10, 20, 999];
const MULTI_OPS: [i32; 8] = [
    op::CREATE,
    op::CREATE_CONTAINER,
    op::CREATE_TTL,
    op::DELETE,
    op::SET_DATA,
    op::CHECK,
    CREATE_IF_NOT_EXISTS,
    CHECK_STAT,
];
const MULTI_READ_OPS: [i32; 6] =
    [op::EXISTS, op::GET_DATA, op::GET_CHILDREN, op::GET_CHILDREN2, FILTERED_LIST, LIST_WITH_DATA];
const OPS: [i32; 30] = [
    op::CREATE,
    op::CREATE2,
    op::CREATE_CONTAINER,
    op::CREATE_TTL,
    op::DELETE,
    op::SET_DATA,
    op::SET_ACL,
    op::MULTI,
    op::RECONFIG,
    op::SYNC,
    op::PING,
    op::AUTH,
    op::WHO_AM_I,
    op::EXISTS,
    op::GET_DATA,
    op::GET_ACL,
    op::GET_CHILDREN,
    op::GET_CHILDREN2,
    op::GET_ALL_CHILDREN_NUMBER,
    op::GET_EPHEMERALS,
    op::MULTI_READ,
    op::ADD_WATCH,
    op::SET_WATCHES,
    op::SET_WATCHES2,
    op::CHECK_WATCHES,
    op::REMOVE_WATCHES,
    FILTERED_LIST,
    CREATE_IF_NOT_EXISTS,
    CHECK_STAT,
    LIST_WITH_DATA,
];

fn path(rng: &mut Rng) -> String {
    let others = "/ /public /namespaces /namespaces/a /namespaces/b /namespaces/b/ledger/../../a/app \
        /namespaces//a/app /zookeeper /zookeeper/config /zookeeper/quota /zookeeper/quota/namespaces \
        /zookeeper/config/tenants/a.app /zookeeper/config/tenants/b.ledger /keeper /keeper/feature_flags";
    if rng.chance(75) {
        let root = rng.pick(&["/namespaces/a/app", "/namespaces/b/ledger"]);
        return [root, rng.pick(&["", "/x", "/y", "/z", "/x/x", "/y/x"])].concat();
    }
    let root = rng.pick(&others.split(' ').chain([""]).collect::<Vec<_>>());
    [root, rng.pick(&["", "", "", "/x", "/", "/usage"])].concat()
}

fn write_acl<'a>(rng: &mut Rng, out: &'a mut Encoder) -> &'a mut Encoder {
    match rng.u8(..8) {
        0 => out.acl(&[(ALL, "auth", "")]),
        1 => out.acl(&[(ALL, "sasl", "a.app"), (ALL, "sasl", "b.ledger")]),
        _ => out.open_acl(),
    }
}

fn write_request<'a>(rng: &mut Rng, op: i32, out: &'a mut Encoder) -> &'a mut Encoder {
    let (version, data) = (rng.pick(&[-1, -1, 0, 1]), vec![rng.u8(..); rng.pick(&[0, 9, 9, 1500])]);
    match op {
        op::PING | op::WHO_AM_I | op::CLOSE_SESSION => return out,
        op::SASL => return out.null(),
        op::AUTH => return out.int(0).string("digest").string("b.ledger:guess"),
        op::RECONFIG => return out.null().string("1").null().long(-1),
        op::MULTI | op::MULTI_READ => {
            let parts = if op == op::MULTI { &MULTI_OPS[..] } else { &MULTI_READ_OPS };
            for _ in 0..rng.u8(1..4) {
                let part = rng.pick(parts);
                write_request(rng, part, out.multi_header(part));
            }
            return out.multi_end();
        }
        op::SET_WATCHES | op::SET_WATCHES2 => {
            // Any other zxid would mean another moment at each server.
            out.long(rng.pick(&[0, i64::MAX]));
            let lists = if op == op::SET_WATCHES { 3 } else { 5 };
            return (0..lists).fold(out, |out, _| out.strings(&[&path(rng)]));
        }
        _ => out.string(&path(rng)),
    };
    match op {
        op::CREATE | op::CREATE2 | CREATE_IF_NOT_EXISTS => {
            write_acl(rng, out.buffer(&data)).int(rng.pick(&[0, 0, 1, 3]))
        }
        op::CREATE_CONTAINER => write_acl(rng, out.buffer(&data)).int(4),
        op::CREATE_TTL => write_acl(rng, out.buffer(&data)).int(5).long(1 << 30),
        op::DELETE | op::CHECK => out.int(version),
        op::SET_DATA => out.buffer(&data).int(version),
        op::SET_ACL => write_acl(rng, out).int(version),
        op::EXISTS | op::GET_DATA | op::GET_CHILDREN | op::GET_CHILDREN2 => out.boolean(rng.bool()),
        CHECK_STAT => out.int(version).stat(Stat {
            num_children: rng.i32(-1..3),
            cversion: rng.pick(&[-1, -1, 0]),
            ..Stat::ANY
        }),
        FILTERED_LIST => out.boolean(rng.bool()).byte(rng.u8(..3)),
        LIST_WITH_DATA => {
            out.boolean(rng.bool()).byte(rng.u8(..3)).boolean(rng.bool()).boolean(rng.bool())
        }
        op::ADD_WATCH => out.int(rng.i32(0..2)),
        op::CHECK_WATCHES | op::REMOVE_WATCHES => out.int(rng.i32(1..6)),
        _ => out,
    }
}

/// Describes the result of an operation, without zxids, times and session ids.
fn describe(op: i32, input: &mut Decoder<'_>) -> io::Result<String> {
    let before_stat = match op {
        op::MULTI | op::MULTI_READ => {
            let mut parts = String::new();
            while let Some(part) = input.multi_header()? {
                let result = part.ok().map(|op| describe(op, input)).transpose()?;
                parts += &format!("{part:?}: {result:?}, ");
            }
            return Ok(parts);
        }
        op::CREATE | CREATE_IF_NOT_EXISTS => return input.string(),
        LIST_WITH_DATA => {
            let (mut children, parent) = keeper::read_list(op, input)?;
            children.iter_mut().for_each(|child| child.stat = child.stat.map(normalize));
            return Ok(format!("{children:?} {:?}", normalize(parent)));
        }
        op::GET_CHILDREN => return Ok(input.strings()?.join(" ")),
        op::CREATE2 | op::CREATE_CONTAINER | op::CREATE_TTL | op::GET_DATA => {
            input.buffer()?.escape_ascii().to_string()
        }
        op::GET_CHILDREN2 | FILTERED_LIST => input.strings()?.join(" "),
        op::GET_ACL => format!("{:?}", input.acl()?),
        op::EXISTS | op::SET_DATA | op::SET_ACL => String::new(),
        _ => return Ok(String::new()),
    };
    Ok(format!("{before_stat} {:?}", normalize(input.stat()?)))
}

fn normalize(stat: Stat) -> Stat {
    let ephemeral_owner = (stat.ephemeral_owner != 0).into();
    Stat { czxid: 0, mzxid: 0, pzxid: 0, ctime: 0, mtime: 0, ephemeral_owner, ..stat }
}

/// Sends a request. Returns the events before its reply, and the reply, each with its error code.
fn ask(
    server: &Ensemble,
    client: &mut Client,
    name: &str,
    op: i32,
    body: &[u8],
) -> Vec<(i32, String)> {
    client.send(op, body).unwrap();
    let mut seen = Vec::new();
    while let Ok(reply) = client.receive() {
        let mut input = Decoder(&reply.body);
        let is_result = reply.xid != xid::EVENT && reply.error == code::OK;
        let result = is_result.then(|| describe(op, &mut input).unwrap());
        seen.push((reply.error, format!("{} {result:?} {}", reply.xid, input.0.escape_ascii())));
        if reply.xid != xid::EVENT {
            break;
        }
    }
    if FINAL_OPS.contains(&op) {
        // An abandoned session would expire at another request on each server.
        let resume = harness::Connect::resume(&client.session);
        if op != op::CLOSE_SESSION {
            Client::connect(server.members[0].client, &resume).unwrap().close().unwrap();
        }
        *client = user(server, name);
    }
    seen
}

#[test]
fn a_tenant_sees_the_same_with_and_without_the_requests_of_others() {
    let chosen = std::env::var("TENANT_SEED").ok().map(|seed| seed.parse::<u64>().unwrap());
    let (mut outcomes, mut events) = (BTreeSet::new(), 0);
    for seed in chosen.map_or(0..SEEDS, |seed| seed..seed + 1) {
        let rng = &mut Rng::with_seed(seed);
        let [together, alone] = [(); 2].map(|()| start_shared(r#"{"nodes":9,"bytes":6000}"#));
        let mut clients = USERS.map(|name| user(&together, name));
        let mut observer = user(&alone, USERS[2]);
        for number in 0..REQUESTS {
            let (index, ops) = (rng.usize(..3), if rng.chance(1) { &FINAL_OPS[..] } else { &OPS });
            let (op, mut body) = (rng.pick(ops), Encoder::default());
            write_request(rng, op, &mut body);
            let seen = ask(&together, &mut clients[index], USERS[index], op, &body.0);
            outcomes.extend(seen.last().map(|(error, _)| (index, op, *error)));
            if index == 2 {
                let expected = ask(&alone, &mut observer, USERS[index], op, &body.0);
                assert_eq!(
                    seen,
                    expected,
                    "seed {seed}, request {number} of type {op}: {}",
                    body.0.escape_ascii()
                );
                events += seen.len().saturating_sub(1);
            }
        }
    }
    // Two servers that refuse everything would be equal too.
    assert!(events > 100, "{events} events");
    for op in OPS.into_iter().filter(|op| *op != op::RECONFIG && chosen.is_none()) {
        assert!(
            (1..3).all(|index| outcomes.contains(&(index, op, code::OK))),
            "type {op} never succeeded"
        );
    }
}
