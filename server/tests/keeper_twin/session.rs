//! Sends requests, and decodes their replies into a form that two servers have in common.

use super::generate::PATHS;
use harness::keeper::{
    self, CREATE_IF_NOT_EXISTS, Child, FILTERED_LIST, LIST_WITH_DATA, Operation,
};
use harness::wire::{code, op, xid};
use harness::{Client, Connect, Decoder, Encoder, Reply, Server, Stat};
use std::collections::HashMap;
use std::io;
use std::time::Duration;

pub(super) type Part = (&'static str, Operation);

#[derive(Debug)]
pub(super) struct Request {
    pub(super) op: i32,
    pub(super) parts: Vec<Part>,
}

impl Request {
    pub(super) fn single(part: Part) -> Self {
        Request { op: part.1.op(), parts: vec![part] }
    }

    fn is_multi(&self) -> bool {
        matches!(self.op, op::MULTI | op::MULTI_READ)
    }
}

/// The result of an operation, or its error code.
pub(super) type Answer = Result<Value, i32>;

#[derive(Debug, Default, PartialEq)]
pub(super) struct Value {
    /// A path, data, names or an access list.
    pub(super) text: String,
    pub(super) stat: Option<Stat>,
    pub(super) children: Vec<Child>,
}

fn decode(op: i32, input: &mut Decoder<'_>) -> io::Result<Value> {
    let (text, has_stat) = match op {
        op::GET_CHILDREN2 | FILTERED_LIST | LIST_WITH_DATA => {
            let (children, stat) = keeper::read_list(op, input)?;
            return Ok(Value { children, stat: Some(stat), ..Value::default() });
        }
        op::CREATE | CREATE_IF_NOT_EXISTS => (input.string()?, false),
        op::CREATE2 | op::CREATE_CONTAINER | op::GET_DATA => (input.string()?, true),
        op::GET_CHILDREN => (input.strings()?.join(" "), false),
        op::GET_ACL => (format!("{:?}", input.acl()?), true),
        _ => (String::new(), matches!(op, op::EXISTS | op::SET_DATA | op::SET_ACL)),
    };
    Ok(Value { text, stat: has_stat.then(|| input.stat()).transpose()?, children: Vec::new() })
}

pub(super) struct Session {
    pub(super) client: Client,
    events: Vec<String>,
}

impl Session {
    pub(super) fn send(&mut self, request: &Request) {
        let (path, first) = request.parts[0];
        let body = if request.is_multi() {
            keeper::multi(&request.parts)
        } else {
            first.write(path, &mut Encoder::default()).0.clone()
        };
        self.client.send(request.op, &body).unwrap();
    }

    fn next_reply(&mut self) -> Reply {
        loop {
            let reply = self.client.receive().unwrap();
            if reply.xid != xid::EVENT {
                return reply;
            }
            self.events.push(reply.body.escape_ascii().to_string());
        }
    }

    pub(super) fn receive(&mut self, request: &Request) -> Vec<Answer> {
        let reply = self.next_reply();
        let (input, mut answers) = (&mut Decoder(&reply.body), Vec::new());
        if request.is_multi() && !reply.body.is_empty() {
            while let Some(op) = input.multi_header().unwrap() {
                answers.push(op.map(|op| decode(op, input).unwrap()));
            }
        } else if reply.error == code::OK {
            answers.push(Ok(decode(request.op, input).unwrap()));
        } else {
            answers.push(Err(reply.error));
        }
        assert!(input.0.is_empty(), "{reply:?} is too long for {request:?}");
        answers
    }

    pub(super) fn ask(&mut self, request: &Request) -> Vec<Answer> {
        self.send(request);
        self.receive(request)
    }

    pub(super) fn read(&mut self, op: i32, path: &'static str, watch: bool) -> Answer {
        self.ask(&Request::single((path, Operation::Read { op, watch }))).remove(0)
    }

    pub(super) fn stat(&mut self, path: &'static str) -> Option<Stat> {
        self.read(op::EXISTS, path, false).ok()?.stat
    }

    pub(super) fn take_events(&mut self) -> Vec<String> {
        std::mem::take(&mut self.events)
    }
}

/// One side of the comparison.
pub(super) struct Side {
    pub(super) user: Session,
    /// May read every node.
    pub(super) owner: Session,
    /// Numbers for zxids and session ids, in the order of their first appearance.
    numbers: HashMap<i64, i64>,
}

impl Side {
    pub(super) fn connect(server: &Server) -> Self {
        let request = Connect::new_session(Duration::from_mins(10));
        let connect = |()| Client::connect(server.client, &request).unwrap();
        let [user, mut owner] =
            [(); 2].map(connect).map(|client| Session { client, events: Vec::new() });
        let mut login = Encoder::default();
        login.int(0).string("digest").string(keeper::OWNER);
        owner.client.send_as(xid::AUTH, op::AUTH, &login.0).unwrap();
        assert_eq!(owner.next_reply().error, code::OK);
        Side { user, owner, numbers: [(0, 0)].into() }
    }

    pub(super) fn normalize(&mut self, mut answers: Vec<Answer>) -> Vec<Answer> {
        for value in answers.iter_mut().flatten() {
            for stat in
                value.children.iter_mut().flat_map(|child| &mut child.stat).chain(&mut value.stat)
            {
                (stat.ctime, stat.mtime) = (0, 0);
                for id in
                    [&mut stat.czxid, &mut stat.mzxid, &mut stat.pzxid, &mut stat.ephemeral_owner]
                {
                    let next = self.numbers.len().try_into().unwrap();
                    *id = *self.numbers.entry(*id).or_insert(next);
                }
            }
        }
        answers
    }

    pub(super) fn read_tree(&mut self) -> Vec<Answer> {
        // Servers ignore the watch flag at the end of a getACL.
        let reads = [op::GET_DATA, op::GET_ACL].map(|op| Operation::Read { op, watch: false });
        let nodes = PATHS.into_iter().chain(["/"]);
        let requests: Vec<_> =
            nodes.flat_map(|path| reads.map(|read| Request::single((path, read)))).collect();
        requests.iter().for_each(|request| self.owner.send(request));
        let answers: Vec<_> =
            requests.iter().flat_map(|request| self.owner.receive(request)).collect();
        assert!(
            answers.iter().all(|answer| matches!(answer, Ok(_) | Err(code::NO_NODE))),
            "{answers:?}"
        );
        self.normalize(answers)
    }
}
