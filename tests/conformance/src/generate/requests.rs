//! Requests of every type.

use super::values::{COUNTS, LIMITS, QUOTA_NODES, SHARED, open};
use super::{Focus, Generator};
use crate::request::{Damage, Field, Request, Step, Zxid};
use harness::wire::{op, xid};

fn create(op: i32, path: Field, data: Option<Vec<u8>>, access: Vec<Field>, flags: i32) -> Request {
    let mut fields = vec![path, Field::Text(data)];
    fields.extend(access);
    fields.push(Field::Int(flags));
    Request::new(op, fields)
}

/// Creates a persistent node that everybody may use.
pub(super) fn create_open(op: i32, path: &str, data: Option<Vec<u8>>) -> Request {
    create(op, path.into(), data, open(), 0)
}

/// Reads a node, and watches it if `watch` is not 0.
pub(super) fn read(op: i32, path: Field, watch: u8) -> Request {
    Request::new(op, vec![path, Field::Byte(watch)])
}

const CREATES: [i32; 4] = [op::CREATE, op::CREATE2, op::CREATE_CONTAINER, op::CREATE_TTL];
/// `CreateMode.java` PERSISTENT_WITH_TTL and PERSISTENT_SEQUENTIAL_WITH_TTL.
const TTL_FLAGS: [i32; 2] = [5, 6];

impl Generator {
    /// Any well-formed request.
    pub(super) fn request(&mut self) -> Request {
        match self.rng.u8(..100) {
            0..4 => self.auth(),
            4..6 => Request::new(op::WHO_AM_I, Vec::new()),
            6..8 => Request::new(op::PING, Vec::new()).with_xid(xid::PING),
            8..10 if self.once_in(2) => Request::new(op::CLOSE_SESSION, Vec::new()),
            10..12 => Request::new(op::SYNC, vec![self.path()]),
            12..20 if self.focus == Focus::Quotas => self.quota_request(),
            _ => self.batchable(),
        }
    }

    /// A request that can be sent together with others. Its result must not depend on whether the
    /// server has applied the requests before it.
    pub(super) fn batchable(&mut self) -> Request {
        let (creates, watches, acls, multis) = match self.focus {
            Focus::Watches => (20, 30, 3, 3),
            Focus::Access => (20, 3, 25, 5),
            Focus::Multis => (15, 4, 4, 40),
            _ => (30, 8, 6, 8),
        };
        let total = creates + watches + acls + multis + 44;
        let mut at = self.rng.u32(..total);
        let mut within = |weight: u32| {
            let hit = at < weight;
            at = at.wrapping_sub(weight);
            hit
        };
        if within(creates) {
            self.create()
        } else if within(watches) {
            self.watch()
        } else if within(acls) {
            Request::new(op::GET_ACL, vec![self.path()])
        } else if within(multis) {
            if self.once_in(4) { self.multi_read() } else { self.multi() }
        } else if within(10) {
            self.set_data()
        } else if within(8) {
            self.delete()
        } else {
            self.read()
        }
    }

    fn create(&mut self) -> Request {
        let op = self.any(&[
            op::CREATE,
            op::CREATE,
            op::CREATE2,
            op::CREATE2,
            op::CREATE_CONTAINER,
            op::CREATE_TTL,
        ]);
        let mut flags = match op {
            op::CREATE_CONTAINER => 4,
            op::CREATE_TTL => self.any(&[5, 5, 6]),
            _ => self.any(&[0, 0, 0, 1, 1, 2, 3]),
        };
        if self.once_in(15) {
            flags = self.any(&[-1, 0, 1, 2, 3, 4, 5, 6, 7, 100, i32::MIN, i32::MAX]);
        }
        if matches!(op, op::CREATE_CONTAINER | op::CREATE_TTL) && matches!(flags, 1 | 3) {
            // Java treats the node as an ephemeral one until it has applied the request, so the
            // result of a later create below it depends on timing.
            // Source: `PrepRequestProcessor.java` pRequest2TxnCreate.
            flags = 4;
        }
        let mut path = self.path();
        let is_sequential = matches!(flags, 2 | 3 | 6);
        if is_sequential && path == "~".into() && !self.is_exclusive {
            // All sequences together would count its number.
            path = "~/a".into();
        }
        let data = self.data();
        let access = self.access();
        let mut request = create(op, path, data, access, flags);
        if op == op::CREATE_TTL {
            let mut ttl = self.any(&[1, 1000, 86_400_000, 0xff_ffff_ffff]);
            if self.once_in(4) {
                ttl = self.any(&[0, -1, 0x100_0000_0000, i64::MIN, i64::MAX]);
            }
            if !TTL_FLAGS.contains(&flags) {
                // A negative time without such flags ends Java's server.
                ttl = ttl.max(0);
            }
            request.fields.push(Field::Long(ttl));
        }
        request
    }

    fn delete(&mut self) -> Request {
        let fields = vec![self.path(), Field::Int(self.version())];
        Request::new(op::DELETE, fields)
    }

    fn set_data(&mut self) -> Request {
        let fields = vec![self.path(), Field::Text(self.data()), Field::Int(self.version())];
        Request::new(op::SET_DATA, fields)
    }

    fn set_acl(&mut self) -> Request {
        let (mut fields, access) = (vec![self.path()], self.access());
        // The list of a shared node would stay for later sequences, which may have a setWatches.
        let is_shared = SHARED.into_iter().any(|path| fields[0] == path.into());
        fields.extend(if is_shared { open() } else { access });
        fields.push(Field::Int(self.version()));
        Request::new(op::SET_ACL, fields)
    }

    fn read(&mut self) -> Request {
        let path = self.path();
        match self.rng.u8(..8) {
            0 => Request::new(op::GET_ALL_CHILDREN_NUMBER, vec![path]),
            1 => {
                let prefix = self.any(&["~", "~/a", "/", "", " ", "~/", "/zookeeper", "nothing"]);
                Request::new(op::GET_EPHEMERALS, vec![prefix.into()])
            }
            _ => {
                let op = self.any(&[op::EXISTS, op::GET_DATA, op::GET_CHILDREN, op::GET_CHILDREN2]);
                let watch = self.any(&[0, 0, 1]);
                read(op, path, watch)
            }
        }
    }

    fn watch(&mut self) -> Request {
        let path = self.path();
        let kinds = if self.restores_watches { 14 } else { 10 };
        match self.rng.u8(..kinds) {
            0..4 => {
                let op = self.any(&[op::EXISTS, op::GET_DATA, op::GET_CHILDREN, op::GET_CHILDREN2]);
                read(op, path, 1)
            }
            4..8 => {
                let mode = if self.once_in(12) {
                    self.any(&[-1, 2, 3, i32::MAX])
                } else {
                    self.rng.i32(0..2)
                };
                Request::new(op::ADD_WATCH, vec![path, Field::Int(mode)])
            }
            8..10 => {
                let op = self.any(&[op::CHECK_WATCHES, op::REMOVE_WATCHES]);
                let kind = if self.once_in(12) {
                    self.any(&[-1, 0, 6, i32::MIN])
                } else {
                    self.rng.i32(1..6)
                };
                Request::new(op, vec![path, Field::Int(kind)])
            }
            _ => self.set_watches(),
        }
    }

    fn set_watches(&mut self) -> Request {
        let op = self.any(&[op::SET_WATCHES, op::SET_WATCHES2]);
        let last_zxid = self.any(&[
            Zxid::WritesAgo(0),
            Zxid::WritesAgo(0),
            Zxid::WritesAgo(1),
            Zxid::WritesAgo(3),
            Zxid::Exactly(0),
            Zxid::Exactly(-1),
            Zxid::Exactly(i64::MAX),
        ]);
        let mut fields = vec![Field::Zxid(last_zxid)];
        let lists = if op == op::SET_WATCHES { 3 } else { 5 };
        for _ in 0..lists {
            if self.once_in(20) {
                fields.push(Field::Int(-1));
                continue;
            }
            let count = self.rng.usize(..3);
            fields.push(Field::Int(i32::try_from(count).unwrap_or(0)));
            for _ in 0..count {
                fields.push(self.path());
            }
        }
        Request::new(op, fields).with_xid(xid::SET_WATCHES)
    }

    fn multi(&mut self) -> Request {
        let mut fields = Vec::new();
        for _ in 0..self.any(&[0, 1, 2, 2, 3, 3, 4, 6]) {
            let operation = self.multi_operation();
            multi_header(&mut fields, operation.op, false);
            fields.extend(operation.fields);
        }
        multi_header(&mut fields, op::ERROR, true);
        Request::new(op::MULTI, fields)
    }

    fn multi_operation(&mut self) -> Request {
        match self.rng.u8(..40) {
            0..16 => self.create(),
            16..23 => self.set_data(),
            23..30 => self.delete(),
            30..38 => {
                let mut check = self.delete();
                check.op = op::CHECK;
                check
            }
            38 => self.read(),
            _ => {
                let mut operation = self.delete();
                operation.op = self.any(&[op::SET_ACL, op::MULTI, op::EXISTS, -1, 0, 999]);
                operation
            }
        }
    }

    /// Without exists, getChildren2 and watches, which only this project's server supports here.
    fn multi_read(&mut self) -> Request {
        let mut fields = Vec::new();
        for _ in 0..self.rng.usize(..5) {
            let op = if self.once_in(25) {
                self.any(&[op::GET_ACL, op::DELETE, op::CHECK])
            } else {
                self.any(&[op::GET_DATA, op::GET_CHILDREN])
            };
            multi_header(&mut fields, op, false);
            fields.push(self.path());
            fields.push(Field::Byte(0));
        }
        multi_header(&mut fields, op::ERROR, true);
        Request::new(op::MULTI_READ, fields)
    }

    fn auth(&mut self) -> Request {
        if self.focus == Focus::Access && !self.is_ensemble && self.once_in(2) {
            return self.set_acl();
        }
        let (scheme, credentials): (&str, &[u8]) = self.any(&[
            ("digest", &b"alice:secret"[..]),
            ("digest", b"alice:secret"),
            ("digest", b"bob:secret"),
            ("digest", b"bob:wrong"),
            ("digest", b"super:admin"),
            ("digest", b"alone"),
            ("digest", b""),
            ("digest", b"a:b:c"),
            ("digest", b":"),
            ("digest", b"\xff\xed\xa0\x80:x"),
            ("ip", b""),
            ("ip", b"127.9.9.9"),
            ("world", b"anyone"),
            ("nonsense", b"x"),
            ("", b""),
            ("auth", b""),
            ("super", b"admin"),
            ("sasl", b""),
            ("x509", b""),
        ]);
        let fields = vec![
            Field::Int(self.any(&[0, 0, 7])),
            scheme.into(),
            Field::Text(Some(credentials.to_vec())),
        ];
        Request::new(op::AUTH, fields).with_xid(xid::AUTH)
    }

    /// Creates the quota of a node as the command `setquota` does.
    pub(super) fn create_quota(&mut self) -> Vec<Step> {
        let mut steps = Vec::new();
        let mut create = |path: &str, data| {
            steps.push(Step::send(0, create_open(op::CREATE, path, data)));
        };
        let mut quota = "/zookeeper/quota/~";
        let is_of_child = self.any(&[false, true]);
        if is_of_child {
            create("~/a", None);
        }
        create(quota, Some(Vec::new()));
        if is_of_child {
            quota = "/zookeeper/quota/~/a";
            create(quota, Some(Vec::new()));
        }
        let limits = self.any(&LIMITS).to_vec();
        create(&format!("{quota}/zookeeper_limits"), Some(limits));
        let counts = b"count=0,bytes=0".to_vec();
        create(&format!("{quota}/zookeeper_stats"), Some(counts));
        steps
    }

    /// Reads or changes the limits and counts of a quota.
    fn quota_request(&mut self) -> Request {
        let name = self.any(&QUOTA_NODES);
        let data = if name.ends_with("stats") { self.any(&COUNTS) } else { self.any(&LIMITS) };
        let data = Some(data.to_vec());
        let path: Field = name.into();
        match self.rng.u8(..6) {
            0 => Request::new(op::SET_DATA, vec![path, Field::Text(data), Field::Int(-1)]),
            1 => create(op::CREATE, path, data, open(), 0),
            2 => Request::new(op::DELETE, vec![path, Field::Int(-1)]),
            _ => read(op::GET_DATA, path, 1),
        }
    }

    /// A request that no correct client sends.
    pub(super) fn malformed(&mut self) -> Request {
        match self.rng.u8(..12) {
            0..5 => {
                let mut request = self.request();
                let length = request.body("/c00000000", &[]).len();
                request.damage = Damage::CutAt(self.rng.usize(..=length));
                request
            }
            5..7 => {
                let mut request = self.request();
                let count = self.rng.usize(1..9);
                request.damage = Damage::Trailing((0..count).map(|_| self.rng.u8(..)).collect());
                request
            }
            7 => {
                let request = self.request();
                request.with_xid(self.any(&[0, -4, -8, -3, i32::MIN, i32::MAX]))
            }
            8 => {
                // Unknown types. Those that only servers use are left out: Java accepts them from
                // clients, this project's server does not.
                let op = self.any(&[0, 10, 13, 23, 99, 108, 1000, -1, -2, -12, i32::MIN, i32::MAX]);
                Request::new(op, vec![self.path()])
            }
            9 => {
                let count = self.rng.usize(..40);
                let op = self.any(&CREATES);
                let bytes = (0..count).map(|_| Field::Byte(self.rng.u8(..))).collect();
                Request::new(op, bytes)
            }
            10 => {
                let token: Option<Vec<u8>> = self.any(&[None, Some(vec![]), Some(vec![1, 2])]);
                Request::new(op::SASL, vec![Field::Text(token)])
            }
            _ => {
                let fields = vec![
                    self.any(&[Field::Text(None), "server.1=a:1:2".into()]),
                    self.any(&[Field::Text(None), "3".into()]),
                    Field::Text(None),
                    Field::Long(self.any(&[-1, 0, 1])),
                ];
                Request::new(op::RECONFIG, fields)
            }
        }
    }
}

/// Appends the header of an operation of a multi, or the one that ends the multi.
fn multi_header(fields: &mut Vec<Field>, op: i32, is_last: bool) {
    fields.extend([Field::Int(op), Field::Byte(is_last.into()), Field::Int(-1)]);
}
