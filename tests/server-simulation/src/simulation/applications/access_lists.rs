//! A write is checked with its client's login, against the ACL at its place in the history. That also
//! holds if a follower forwards the write, or submits it again to the next leader.
//!
//! The owner keeps changing the ACL of one node. Its guests may write while the ACL's version is even.
//! Every stat has that version, so each client can check its own replies.

use super::connection::{Connection, Step, decode, unexpected, violation};
use super::driver::{Behaviour, Login};
use crate::simulation::coverage::{self, Feature};
use harness::Stat;
use harness::random::Rng;
use harness::wire::{ALL, Encoder, READ, WRITE, code, create_mode, op};

const GUARDED: &str = "/guarded";

const OWNER: &str = "alice";
const SASL_GUEST: &str = "bob";
const STRANGER: &str = "mallory";
/// Those who log in by SASL.
pub(super) const USERS: [&str; 3] = [OWNER, SASL_GUEST, STRANGER];

const DIGEST_GUEST: &str = "carol";
/// With the Base64 of the SHA-1 of `carol:secret`. Source: `DigestAuthenticationProvider.java`.
const DIGEST_GUEST_ID: &str = "carol:jtnODfqZfOMu7mWFjLLprKJk7Wo=";

pub(super) fn create_nodes(superuser: &mut Connection) -> Step {
    let mut body = Encoder::default();
    body.string(GUARDED).string("").acl(&acl_at(0)).int(create_mode::PERSISTENT);
    superuser.demand("a create", GUARDED, op::CREATE, &body).map(drop)
}

pub(super) fn clients() -> Vec<Box<dyn Behaviour>> {
    vec![
        Box::new(Owner),
        Box::new(Writer { login: Login::Sasl(SASL_GUEST), is_guest: true }),
        Box::new(Writer { login: Login::Digest(DIGEST_GUEST), is_guest: true }),
        Box::new(Writer { login: Login::Sasl(STRANGER), is_guest: false }),
    ]
}

fn admits_guests(aversion: i32) -> bool {
    aversion % 2 == 0
}

fn acl_at(aversion: i32) -> Vec<(i32, &'static str, &'static str)> {
    let mut acl = vec![(ALL, "sasl", OWNER), (READ, "world", "anyone")];
    if admits_guests(aversion) {
        acl.extend([(WRITE, "sasl", SASL_GUEST), (WRITE, "digest", DIGEST_GUEST_ID)]);
    }
    acl
}

struct Owner;

impl Behaviour for Owner {
    fn login(&self) -> Login {
        Login::Sasl(OWNER)
    }

    fn step(&mut self, connection: &mut Connection, _: &mut Rng) -> Step {
        let Stat { aversion, .. } = connection.stat(GUARDED)?;

        let mut body = Encoder::default();
        body.string(GUARDED).acl(&acl_at(aversion + 1)).int(aversion);
        match connection.ask(op::SET_ACL, &body)?.error {
            // The version is stale if an unanswered request of an earlier connection took effect.
            code::OK | code::BAD_VERSION | code::NOT_READ_ONLY => Ok(()),
            error => unexpected("the owner's setACL", GUARDED, error),
        }
    }
}

struct Writer {
    login: Login,
    is_guest: bool,
}

impl Behaviour for Writer {
    fn login(&self) -> Login {
        self.login
    }

    fn step(&mut self, connection: &mut Connection, _: &mut Rng) -> Step {
        let login = self.login;
        let may_write = |stat: Stat| self.is_guest && admits_guests(stat.aversion);

        let before = connection.stat(GUARDED)?;
        let reply = connection.touch(GUARDED)?;
        match reply.error {
            code::OK => {
                let written = decode(&reply, |body| body.stat())?;
                if !may_write(written) {
                    return violation(format!("{login:?} wrote against the ACL: {written:?}"));
                }
                coverage::count(Feature::WriteAllowedByAcl);
            }
            code::NO_AUTH => {
                let after = connection.stat(GUARDED)?;
                if after.aversion == before.aversion && may_write(after) {
                    return violation(format!("{login:?} was refused despite the ACL: {after:?}"));
                }
                coverage::count(Feature::WriteRefusedByAcl);
            }
            code::NOT_READ_ONLY => {}
            error => return unexpected("a setData", GUARDED, error),
        }
        Ok(())
    }
}
