//! Does for an application what a client library does: it connects to any member, resumes the session,
//! and logs in again. It also moves without a reason.

use super::connection::{Connection, Step, Stop, decode, violation};
use super::findings;
use crate::simulation::coverage::{self, Feature};
use crate::simulation::plan::Plan;
use harness::random::{Rng, RngExt as _};
use harness::wire::{Encoder, code, op, xid};
use harness::{Client, Connect, Reply, Session, digest_md5};
use std::net::SocketAddr;
use std::thread::sleep;
use std::time::Duration;

/// Of all users.
pub(super) const PASSWORD: &str = "secret";

/// How a client logs in, and as which user.
#[derive(Clone, Copy, Debug)]
pub(super) enum Login {
    None,
    Sasl(&'static str),
    Digest(&'static str),
}

/// What one client does.
pub(super) trait Behaviour: Send {
    fn login(&self) -> Login {
        Login::None
    }

    fn accepts_read_only_mode(&self) -> bool {
        false
    }

    /// Runs on each new connection, after the login.
    fn set_watches(&mut self, _connection: &mut Connection) -> Step {
        Ok(())
    }

    /// Sends a few requests, and checks their replies.
    fn step(&mut self, connection: &mut Connection, random: &mut Rng) -> Step;
}

pub(super) struct Driver {
    plan: Plan,
    members: Vec<SocketAddr>,
    behaviour: Box<dyn Behaviour>,
    random: Rng,
    session: Option<Session>,
    /// It outlasts a session, so that the client never reads an older state than before.
    last_zxid: i64,
}

impl Driver {
    pub(super) fn new(
        plan: &Plan,
        members: Vec<SocketAddr>,
        behaviour: Box<dyn Behaviour>,
        random: Rng,
    ) -> Self {
        Driver { plan: plan.clone(), members, behaviour, random, session: None, last_zxid: 0 }
    }

    /// Returns after a violation.
    pub(super) fn run(mut self) {
        loop {
            let member = self.random.pick(&self.members);
            let Some(mut connection) = self.connect(member) else {
                sleep(self.plan.tick / 4);
                continue;
            };

            match self.use_connection(&mut connection) {
                Ok(()) | Err(Stop::Disconnected) => {}
                Err(Stop::Violation(violation)) => {
                    let session = connection.client.session.id;
                    return findings::report(format!(
                        "session {session:#x} at {member}: {violation}"
                    ));
                }
            }

            // The ensemble knows neither the sessions nor the zxids of read-only mode.
            if !connection.client.is_read_only {
                self.session = Some(connection.client.session.clone());
                self.last_zxid = connection.last_zxid;
            }
        }
    }

    fn connect(&mut self, member: SocketAddr) -> Option<Connection> {
        let mut request = match &self.session {
            Some(session) => Connect::resume(session),
            None => Connect::new_session(self.plan.workload.session_timeout()),
        };
        request.last_zxid = self.last_zxid;
        request.read_only = Some(self.behaviour.accepts_read_only_mode());

        let client = Client::connect_timeout(member, &request, self.plan.tick).ok()?;
        if client.session.id == 0 {
            self.session = None;
            return None;
        }
        // Long enough to wait for the next leader on this connection.
        client.stream.set_read_timeout(Some(self.plan.sync_timeout() + self.plan.tick)).ok()?;
        Some(Connection::new(client, self.last_zxid))
    }

    /// Returns when the client wants to move.
    fn use_connection(&mut self, connection: &mut Connection) -> Step {
        log_in(connection, self.behaviour.login())?;
        self.behaviour.set_watches(connection)?;
        loop {
            let jitter = Duration::from_micros(self.random.u64(..5_000));
            sleep(self.plan.workload.until_burst() + jitter);
            self.behaviour.step(connection, &mut self.random)?;

            if self.random.chance(10) {
                return Ok(());
            }
        }
    }
}

fn log_in(connection: &mut Connection, login: Login) -> Step {
    match login {
        Login::None => {}
        Login::Digest(user) => {
            let mut body = Encoder::default();
            body.int(0).string("digest").string(&format!("{user}:{PASSWORD}"));
            require_success(connection.ask_as(xid::AUTH, op::AUTH, &body)?)?;
            coverage::count(Feature::DigestLogin);
        }
        Login::Sasl(user) => {
            let challenge = exchange_token(connection, "")?;
            let Some((response, proof)) = digest_md5::responses(&challenge, user, PASSWORD, None)
            else {
                return violation(format!("an incomplete challenge: {challenge}"));
            };
            if exchange_token(connection, &response)? != proof {
                return violation(format!("the member does not know the password of {user}"));
            }
            coverage::count(Feature::SaslLogin);
        }
    }
    Ok(())
}

fn exchange_token(connection: &mut Connection, token: &str) -> Step<String> {
    let reply = connection.ask(op::SASL, Encoder::default().string(token))?;
    decode(&require_success(reply)?, |body| body.string())
}

fn require_success(reply: Reply) -> Step<Reply> {
    match reply.error {
        code::OK => Ok(reply),
        error => violation(format!("a login with the right password had the error {error}")),
    }
}
