//! The SASL mechanisms. A client's first token selects one.

use crate::credentials::Credentials;
use std::io;
use std::time::Instant;
use zk_admin_api::member::LoginOutcome;
use zk_auth::Users;
use zk_auth::digest_md5::{self, CLIENT_REALM};
use zk_config::AuthConfig;
use zk_kerberos::{Acceptor, Principal, Randomness, Refusal, ReplayCache};
use zk_protocol::tenant::Tenant;
use zk_tree::Tenants;

/// The one SASL login of a connection.
#[derive(Debug)]
pub(crate) enum Exchange {
    Password(digest_md5::Exchange),
    Kerberos(zk_kerberos::Exchange),
}

pub(crate) enum Reply {
    Challenge(Vec<u8>),
    /// This member can't check the login now.
    TryAgain(Refusal),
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
    pub(crate) started: Instant,
    /// `None` unless the ensemble is shared.
    pub(crate) tenants: Option<&'a Tenants>,
}

impl Exchange {
    /// Begins a login by Kerberos if the token is a Kerberos one, otherwise by DIGEST-MD5. Fails if
    /// the system provides no random numbers.
    pub(crate) fn new(first_token: &[u8]) -> io::Result<Self> {
        Ok(match zk_kerberos::is_initial_token(first_token) {
            true => Self::Kerberos(zk_kerberos::Exchange::new(Randomness {
                key: zk_os::random_bytes()?,
                confounder: zk_os::random_bytes()?,
            })),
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

/// Whether a principal that has the name `user` needs a tenant to use a shared ensemble.
pub(crate) fn is_stranger(config: &AuthConfig, principal: &str, user: &str) -> bool {
    !config.sasl_super_users.iter().any(|name| name == user)
        && !config.kerberos.as_ref().is_some_and(|kerberos| kerberos.is_owner(principal))
}

impl Verifier<'_> {
    /// Processes the client's next token, and returns the next step of the login. The error is the
    /// cause of a refusal.
    pub(crate) fn respond(&self, exchange: &mut Exchange, token: &[u8]) -> Result<Reply, String> {
        match exchange {
            Exchange::Password(exchange) => match exchange.respond(self.users, token) {
                Ok(digest_md5::Reply::Challenge(challenge)) => Ok(Reply::Challenge(challenge)),
                Ok(digest_md5::Reply::Authenticated { user, message }) => {
                    self.credentials.record_login(&user, LoginOutcome::Accepted);
                    Ok(Reply::Authenticated { user, principal: None, message: Some(message) })
                }
                Err(refusal) => {
                    if let digest_md5::LoginError::WrongPassword(user) = &refusal
                        && self.users.password(user).is_some()
                    {
                        self.credentials.record_login(user, LoginOutcome::Refused);
                    }
                    Err(refusal.to_string())
                }
            },
            Exchange::Kerberos(exchange) => match exchange.respond(&self.acceptor()?, token) {
                Ok(zk_kerberos::Reply::Challenge(challenge)) => Ok(Reply::Challenge(challenge)),
                Ok(zk_kerberos::Reply::Authenticated { principal, identity }) => {
                    let user = self.user_of(&principal, identity)?;
                    // Java's client waits for a reply without a token.
                    Ok(Reply::Authenticated { user, principal: Some(principal), message: None })
                }
                Err(refusal) if refusal.is_temporary() => Ok(Reply::TryAgain(refusal)),
                Err(refusal) => Err(refusal.to_string()),
            },
        }
    }

    /// What a Kerberos token is checked against now. Fails if Kerberos is not configured.
    fn acceptor(&self) -> Result<Acceptor<'_>, &'static str> {
        let kerberos = self.config.kerberos.as_ref();
        let kerberos = kerberos.ok_or("the client uses Kerberos, but the server has no keytab")?;
        // The clock may have been corrected since the start.
        let now_ms = zk_os::now().0;
        let started_ms = now_ms - self.started.elapsed().as_millis() as i64;
        Ok(Acceptor {
            keytab: &self.credentials.keytab,
            naming: &kerberos.naming,
            replays: self.replays,
            replays_since_ms: kerberos.refuses_older_logins.then_some(started_ms),
            members: kerberos.members.as_ref(),
            capaths: &kerberos.capaths,
            now_s: now_ms / 1000,
            skew_s: kerberos.skew_s,
        })
    }

    /// The user that a principal logs in as: the tenant that lists it, or else its own `identity`.
    /// Fails if two tenants list the principal, if `identity` is a reserved name, or if the ensemble is
    /// shared and nobody lists the principal.
    fn user_of(&self, principal: &Principal, identity: String) -> Result<String, String> {
        let name = principal.to_string();
        let tenants = self.tenants.into_iter().flat_map(Tenants::iter);
        let mut tenants = tenants.filter(|(_, settings)| settings.stands_for(&name));
        match (tenants.next(), tenants.next()) {
            (Some((tenant, _)), None) => Ok(tenant.to_string()),
            (Some((one, _)), Some((other, _))) => Err(format!(
                "two tenants: {one} and {other} both list the principal {principal}; remove the principal from one of them"
            )),
            (None, _) => match self.owner_of(&identity) {
                None if self.tenants.is_some() && is_stranger(self.config, &name, &identity) => {
                    Err(format!(
                        "unlisted principal: the ensemble is shared, and neither a tenant nor kerberos.ownerPrincipals lists {principal}"
                    ))
                }
                None => Ok(identity),
                Some(owner) => Err(format!(
                    "reserved name: {principal} would become `{identity}`, the name of {owner}"
                )),
            },
        }
    }

    /// Describes who already has this user name; `None` if a principal may have it. Both mechanisms
    /// give `sasl` identities, but other people choose the names of principals.
    fn owner_of(&self, name: &str) -> Option<&'static str> {
        if self.users.password(name).is_some() {
            Some("a user with a password")
        } else if name == "super" && !self.config.sasl_super_users.iter().any(|user| user == name) {
            Some("the superuser")
        } else {
            (self.tenants.is_some() && Tenant::of_user(name).is_some()).then_some("a tenant")
        }
    }
}
