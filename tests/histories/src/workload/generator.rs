//! Generates a client's operations.

use super::Shared;
use crate::history::{ANY_VERSION, MicroOp, Register, Request, WRONG_VERSION};
use harness::Stat;
use harness::random::{Rng, RngExt as _};
use std::collections::HashMap;

/// The registers of each group; `checker` expects two.
const NODES: [u8; 2] = [0, 1];
/// Known versions; all are dropped when there are more. Most are of groups that are no longer used.
const VERSIONS_MAX: usize = 256;

/// What a client does next.
pub(super) enum Action {
    /// Sends these requests in one write. A fence is the index of one of them.
    Invoke(Vec<Request>),
    /// Sends this request as the first one of a new connection and reconnects at once, so that the
    /// outcome is indeterminate.
    InvokeAndReconnect(Request),
    /// Moves the session to another member.
    Reconnect,
    /// Sends these requests and a closeSession in one write.
    CloseSession(Vec<Request>),
    /// Opens another session and lets this one expire.
    AbandonSession,
    /// Disconnects for longer than the session timeout and then resumes the session.
    Oversleep,
}

/// A client's source of operations.
#[derive(Debug)]
pub(super) struct Generator {
    client: usize,
    /// The last number that the client wrote.
    last_number: u64,
    /// The version that each register had when the client last saw it; `None` if there was no node.
    versions: HashMap<Register, Option<i32>>,
    /// The last value and stat that the client saw of each register.
    stats: HashMap<Register, (u64, Stat)>,
}

impl Generator {
    pub(super) fn new(client: usize) -> Self {
        Generator { client, last_number: 0, versions: HashMap::new(), stats: HashMap::new() }
    }

    pub(super) fn set_version(&mut self, register: Register, version: Option<i32>) {
        if self.versions.len() >= VERSIONS_MAX {
            self.versions.clear();
            self.stats.clear();
        }
        self.versions.insert(register, version);
    }

    pub(super) fn set_stat(&mut self, register: Register, value: u64, stat: Stat) {
        self.stats.insert(register, (value, stat));
    }

    /// Replaces some operations of a request by Keeper's extensions.
    pub(super) fn add_extensions(&self, random: &mut Rng, request: &mut Request, may_write: bool) {
        let is_write = request.is_write();
        let Request::Registers { group, ops, watch, .. } = request else { return };
        *watch |= !is_write && ops.len() > 1 && random.bool();
        if !is_write || !may_write {
            return;
        }

        for op in ops.iter_mut() {
            let node = op.node();
            let seen = self.stats.get(&Register { group: *group, node }).copied();
            *op = match (*op, seen, random.u8(..6)) {
                (MicroOp::Set { version: WRONG_VERSION, .. }, ..) => continue,
                (MicroOp::Create { value, .. }, _, 0..4) | (MicroOp::Set { value, .. }, _, 0) => {
                    MicroOp::CreateIfNotExists { node, value }
                }
                (MicroOp::Check { .. }, Some((value, stat)), _) | (_, Some((value, stat)), 1) => {
                    MicroOp::CheckStat { node, value, stat }
                }
                _ => continue,
            };
        }
    }

    /// The version that the client expects a register to have, if it expects a node.
    pub(super) fn version(&self, register: Register) -> Option<i32> {
        self.versions.get(&register).copied().flatten()
    }

    /// A value that no client has written.
    fn unique_value(&mut self) -> u64 {
        self.last_number += 1;
        ((self.client as u64 + 1) << 32) | self.last_number
    }

    pub(super) fn next(&mut self, random: &mut Rng, shared: &Shared) -> Action {
        let roll = random.u64(0..=999);
        match roll {
            0..10 => return Action::Reconnect,
            10..12 => return Action::CloseSession(Vec::new()),
            12..22 => return Action::CloseSession(self.pipeline(random, shared)),
            22..26 => return Action::AbandonSession,
            26..28 => return Action::Oversleep,
            28..100 => {
                let create = self.create_permanent();
                return if roll < 58 {
                    Action::InvokeAndReconnect(create)
                } else {
                    Action::Invoke(vec![create])
                };
            }
            100..140 => {
                let ephemeral = random.chance(30);
                return Action::Invoke(vec![Request::CreateSequential { ephemeral }]);
            }
            140..190 => return Action::Invoke(self.pipeline(random, shared)),
            _ => {}
        }
        let group = shared.pick_group(random);
        let request = |ops, watch, fence| Request::Registers { group, ops, watch, fence };
        let node = random.pick(&NODES);
        Action::Invoke(match roll {
            190..500 => {
                let change = self.change(random, Register { group, node });
                vec![request(vec![change], false, None)]
            }
            500..600 => vec![request(self.multi(random, group), false, None)],
            600..680 => vec![Request::Fence, request(reads(random, node), false, Some(0))],
            680..780 => {
                let mut set =
                    || MicroOp::Set { node, value: self.unique_value(), version: ANY_VERSION };
                vec![
                    request(vec![set()], false, None),
                    request(vec![set()], false, None),
                    request(vec![MicroOp::Get { node }], false, Some(1)),
                ]
            }
            780..880 => vec![request(vec![MicroOp::Get { node }], true, None)],
            _ => vec![Request::Sync, request(reads(random, node), false, Some(0))],
        })
    }

    fn create_permanent(&mut self) -> Request {
        self.last_number += 1;
        Request::CreatePermanent { name: format!("{}-{:08}", self.client, self.last_number) }
    }

    /// Many writes and reads that do not wait for each other's replies. Few of them change registers,
    /// because each indeterminate change doubles the time to check linearizability.
    pub(super) fn pipeline(&mut self, random: &mut Rng, shared: &Shared) -> Vec<Request> {
        let group = shared.pick_group(random);
        let request = |ops, watch| Request::Registers { group, ops, watch, fence: None };
        let mut requests = Vec::new();
        // A read waits for the writes before it, so without reads more writes are in flight.
        let kinds = random.pick(&[7, 10]);
        let length_max = random.pick(&[8, 16, 48]);
        for _ in 0..random.usize(4..=length_max) {
            let node = random.pick(&NODES);
            requests.push(match random.u8(..kinds) {
                0 => self.create_permanent(),
                1..3 => Request::CreateSequential { ephemeral: false },
                3..5 => Request::Fence,
                5 => {
                    let value = self.unique_value();
                    request(vec![MicroOp::Set { node, value, version: WRONG_VERSION }], false)
                }
                6 => Request::Sync,
                7 => request(vec![MicroOp::Get { node }], true),
                _ => request(reads(random, node), false),
            });
        }
        let register = Register { group, node: random.pick(&NODES) };
        for ops in [vec![self.change(random, register)], self.multi(random, group)] {
            requests.insert(random.usize(..requests.len()), request(ops, false));
        }
        requests
    }

    fn change(&mut self, random: &mut Rng, register: Register) -> MicroOp {
        let node = register.node;
        let Some(version) = self.version(register) else {
            let value = self.unique_value();
            return MicroOp::Create { node, value };
        };
        let version = if random.chance(55) { version } else { ANY_VERSION };
        if random.chance(15) {
            return MicroOp::Delete { node, version };
        }
        let value = self.unique_value();
        MicroOp::Set { node, value, version }
    }

    fn multi(&mut self, random: &mut Rng, group: u64) -> Vec<MicroOp> {
        let mut ops = Vec::new();
        for node in NODES {
            let register = Register { group, node };
            if random.chance(35) {
                let version = self.version(register).unwrap_or(0);
                ops.push(MicroOp::Check { node, version });
            }
            ops.push(self.change(random, register));
        }
        if random.chance(50) {
            ops.reverse();
        }
        ops
    }
}

/// Reads one register or the whole group.
fn reads(random: &mut Rng, node: u8) -> Vec<MicroOp> {
    if random.chance(50) {
        NODES.map(|node| MicroOp::Get { node }).to_vec()
    } else {
        vec![MicroOp::Get { node }]
    }
}
