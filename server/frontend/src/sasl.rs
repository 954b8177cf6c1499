//! The SASL mechanisms. A client's first token selects one.

use crate::credentials::Credentials;
use std::io;
use zk_auth::Users;
use zk_auth::digest_md5::{self, CLIENT_REALM};
use zk_config::AuthConfig;
use zk_kerberos::{Acceptor, Principal, Refusal, ReplayCache};
use zk_protocol::tenant::Tenant;

/// The one SASL login of a connection.
#[derive(Debug)]
pub(crate) enum Exchange {
    Password(digest_md5::Exchange),
    Kerberos(zk_kerberos::Exchange),
}

pub(crate) enum Reply {
    Challenge(Vec<u8>),
    /// This member can't check the login now.
    Overloaded(Refusal),
    Authenticated {
        user: String,
        principal: Option<Principal>,
        message: Option<Vec<u8>>,
    },
}

/// What a token is checked against.
pub(crate) struct Verifier<'a> {
    pub(crate) config: &'a AuthConfig,
    pub(crate) credentials: &'a Credentials,
    pub(crate) users: &'a Users,
    pub(crate) replays: &'a ReplayCache,
    pub(crate) has_tenants: bool,
}

impl Exchange {
    pub(crate) fn new(first_token: &[u8]) -> io::Result<Self> {
        Ok(match zk_kerberos::is_initial_token(first_token) {
            true => Self::Kerberos(zk_kerberos::Exchange::new(zk_os::random_bytes()?)),
            false => {
                Self::Password(digest_md5::Exchange::new(CLIENT_REALM, zk_os::random_nonce()?))
            }
        })
    }

    pub(crate) fn awaits_response(&self) -> bool {
        match self {
            Self::Password(exchange) => exchange.awaits_response(),
            Self::Kerberos(exchange) => exchange.awaits_response(),
        }
    }
}

impl Verifier<'_> {
    /// The error is the cause of the refusal.
    pub(crate) fn respond(&self, exchange: &mut Exchange, token: &[u8]) -> Result<Reply, String> {
        match exchange {
            Exchange::Password(exchange) => match exchange.respond(self.users, token) {
                Ok(digest_md5::Reply::Challenge(challenge)) => Ok(Reply::Challenge(challenge)),
                Ok(digest_md5::Reply::Authenticated { user, message }) => {
                    Ok(Reply::Authenticated { user, principal: None, message: Some(message) })
                }
                Err(refusal) => Err(refusal.to_string()),
            },
            Exchange::Kerberos(exchange) => match exchange.respond(&self.acceptor()?, token) {
                Ok(zk_kerberos::Reply::Challenge(challenge)) => Ok(Reply::Challenge(challenge)),
                Ok(zk_kerberos::Reply::Authenticated { principal, identity: user }) => {
                    if let Some(owner) = self.owner_of(&user) {
                        return Err(format!(
                            "reserved name: {principal} would become `{user}`, the name of {owner}"
                        ));
                    }
                    // Java's client waits for a reply without a token.
                    Ok(Reply::Authenticated { user, principal: Some(principal), message: None })
                }
                Err(full @ Refusal::ReplayCacheFull(_)) => Ok(Reply::Overloaded(full)),
                Err(refusal) => Err(refusal.to_string()),
            },
        }
    }

    fn acceptor(&self) -> Result<Acceptor<'_>, &'static str> {
        let kerberos = self.config.kerberos.as_ref();
        let kerberos = kerberos.ok_or("the client uses Kerberos, but the server has no keytab")?;
        Ok(Acceptor {
            keytab: &self.credentials.keytab,
            naming: &kerberos.naming,
            replays: self.replays,
            now_s: zk_os::now().0 / 1000,
            skew_s: kerberos.skew_s,
        })
    }

    /// Who else has this name. Both mechanisms give `sasl` identities, but other people choose the
    /// names of principals.
    fn owner_of(&self, name: &str) -> Option<&'static str> {
        if self.users.password(name).is_some() {
            Some("a user with a password")
        } else if name == "super" && !self.config.sasl_super_users.iter().any(|it| it == name) {
            Some("the superuser")
        } else {
            (self.has_tenants && Tenant::of_user(name).is_some()).then_some("a tenant")
        }
    }
}
