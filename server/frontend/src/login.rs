//! Authentication of clients. Source: `ZooKeeperServer.java` processPacket and processSasl,
//! `AuthenticationHelper.java`, and the providers named at each scheme.

use crate::audit::{Login, Outcome};
use crate::connection::{
    CloseReason, ConnState, Connection, Standing, Wait, host_address, user_name,
};
use crate::credentials::Credentials;
use crate::login_limit::LoginLimit;
use crate::request::ClientRequest;
use crate::sasl::{Exchange, Reply, Verifier, is_stranger};
use parking_lot::RwLock;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;
use tracing::{info, warn};
use zk_auth::person;
use zk_config::AuthConfig;
use zk_kerberos::ReplayCache;
use zk_metrics::METRICS;
use zk_protocol::client::auth::AuthPacket;
use zk_protocol::client::describe::cut;
use zk_protocol::client::reply::Frame;
use zk_protocol::client::{ErrorCode, Id, OpCode};
use zk_protocol::ids::{Xid, Zxid};
use zk_protocol::jute::{Reader, Record, text};
use zk_protocol::tenant::Principal;
use zk_tree::Tenants;

/// While a required login is missing, further requests of a connection count as failed logins.
const FREE_LOGIN_REQUESTS: u8 = 16;

/// What the logins of all connections share.
pub struct Logins {
    /// The limit on failed ones.
    pub limit: LoginLimit,
    credentials: RwLock<Arc<Credentials>>,
    replays: ReplayCache,
    started: Instant,
}

impl Logins {
    pub(crate) fn new(config: &AuthConfig) -> Self {
        Logins {
            limit: LoginLimit::new(config.failed_logins_per_second),
            credentials: RwLock::new(Arc::new(Credentials::load(config))),
            replays: ReplayCache::default(),
            started: Instant::now(),
        }
    }

    /// The credentials in effect.
    pub fn credentials(&self) -> Arc<Credentials> {
        Arc::clone(&self.credentials.read())
    }

    pub(crate) fn set_credentials(&self, credentials: Arc<Credentials>) {
        *self.credentials.write() = credentials;
    }

    /// The credentials for a login. The connection must stay locked until it has the identities.
    fn credentials_for(&self, state: &mut ConnState) -> Arc<Credentials> {
        let credentials = self.credentials();
        state.identities.first_generation.get_or_insert(credentials.generation);
        credentials
    }

    /// Decides whether an `auth` or `sasl` request is processed now.
    pub(crate) fn admit(
        &self,
        connection: &Connection,
        state: &mut ConnState,
        now: Instant,
    ) -> Result<(), Wait> {
        let delayed_until = &mut state.identities.delayed_until;
        if delayed_until.is_none() {
            *delayed_until = self.limit.delay(connection.peer.ip(), now).map(|delay| now + delay);
        }
        if delayed_until.is_some_and(|until| now < until) {
            return Err(Wait::Pause);
        }
        *delayed_until = None;
        Ok(())
    }

    /// Processes an `auth` or `sasl` request. The reply does not wait for earlier requests. Returns the
    /// login's result, `None` if the request is malformed or the login continues.
    pub(crate) fn process(
        &self,
        config: &AuthConfig,
        tenants: Option<&Tenants>,
        connection: &Connection,
        state: &mut ConnState,
        request: ClientRequest<'_>,
    ) -> Option<Login> {
        let requests = &mut state.identities.login_requests;
        *requests = requests.saturating_add(1);
        if *requests > FREE_LOGIN_REQUESTS && !is_authenticated(state, config) {
            self.limit.charge(connection.peer.ip());
        }
        let ClientRequest { xid, op, body } = request;
        // Such requests would keep the session alive for ever.
        if tenants.is_some()
            && state.session.opened_at.elapsed() > state.session.timeout()
            && !is_authenticated(state, config)
        {
            refuse_unauthenticated(connection, state, xid);
            return None;
        }
        match op {
            OpCode::SASL => authenticate_sasl(config, tenants, self, connection, state, xid, body),
            _ => authenticate(config, self, connection, state, xid, body),
        }
    }

    /// Gives a connection the identities of its client's certificate. The error completes a sentence
    /// about the certificate.
    pub(crate) fn add_certificate(
        &self,
        config: &AuthConfig,
        state: &mut ConnState,
        subject: &str,
        serial: &[u8],
    ) -> Result<(), &'static str> {
        let id = Id::new("x509", subject);
        self.credentials_for(state).check_certificate(config, &id, serial)?;
        // Source: X509AuthenticationProvider.java handleAuthentication.
        let is_super = config.x509_super_user.as_deref() == Some(subject);
        let ids = is_super.then(|| Id::new("super", subject)).into_iter().chain([id]).collect();
        let is_added = state.identities.try_add(ids, config.identity_bytes_max);
        if is_added { Ok(()) } else { Err("exceeds identityMaxBytes") }
    }
}

/// Counts and logs a login that exceeds `identityMaxBytes`. Returns the outcome for the audit log.
fn report_too_long(connection: &Connection) -> Outcome {
    const REASON: &str = "the credentials exceed identityMaxBytes";
    METRICS.requests_over_limit.add(1);
    info!(peer = %connection.peer, "refusing a login: {REASON}");
    Outcome::Failure(REASON.to_owned())
}

/// The identities of a user who has logged in.
fn user_identities(config: &AuthConfig, user: &str) -> Vec<Id> {
    let is_super = config.sasl_super_users.iter().any(|name| name == user);
    [Id::new("sasl", user)].into_iter().chain(is_super.then(|| Id::new("super", ""))).collect()
}

/// The identities that these credentials prove, `None` if they prove none. Unlike in Java, `digest`
/// credentials with a user's name and password also prove that user: many clients have no other login.
/// The result then has a marker of the scheme [`Id::USER_DIGEST`].
/// Source: `DigestAuthenticationProvider.java`, `IPAuthenticationProvider.java`.
pub fn identities(
    config: &AuthConfig,
    credentials: &Credentials,
    scheme: &str,
    proof: &[u8],
    ip: IpAddr,
) -> Option<Vec<Id>> {
    match scheme {
        "digest" if config.digest_enabled => {
            let digest_id = Id::new("digest", config.digest_algorithm.id_of(&text(proof)));
            let (digest, name) = (&digest_id.id, user_name(&digest_id));
            let mut ids = Vec::new();
            // Comparing hashes tells nothing about the password by its time.
            if let Some(password) = credentials.password(name)
                && !password.is_empty()
                && config.digest_algorithm.id_of(&format!("{name}:{password}")) == *digest
            {
                ids = user_identities(config, name);
                ids.push(Id::new(Id::USER_DIGEST, digest));
            }
            if credentials.super_digest.as_deref() == Some(digest.as_str()) {
                ids.push(Id::new("super", ""));
            }
            ids.push(digest_id);
            Some(ids)
        }
        "ip" => Some(vec![Id::new("ip", host_address(ip))]),
        _ => None,
    }
}

/// What an accepted `digest` login has failed to prove. The scheme accepts any password, as in Java.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Unproven {
    Superuser,
    User,
    Nobody,
}

impl Unproven {
    /// For the credentials that gave `ids`. `None` unless that is a `digest` identity alone.
    fn of(credentials: &Credentials, ids: &[Id]) -> Option<Self> {
        let [id] = ids else { return None };
        let name = (id.scheme == "digest").then(|| user_name(id))?;
        let superuser = credentials.super_digest.as_ref().and_then(|id| id.split(':').next());
        Some(match credentials.password(name) {
            _ if superuser == Some(name) => Unproven::Superuser,
            Some(_) => Unproven::User,
            None => Unproven::Nobody,
        })
    }

    /// The failure for the audit log. `is_served` says whether the client needs no further login.
    fn reason(self, is_served: bool) -> Option<&'static str> {
        match self {
            Unproven::Superuser => Some("wrong password for the superuser"),
            Unproven::User => Some("wrong password for the user"),
            Unproven::Nobody => (!is_served).then_some("unknown user, and a login is required"),
        }
    }
}

/// The result of an `auth` request.
enum AuthOutcome {
    Authenticated(Vec<Id>),
    /// The client gets an error, and its connection is closed.
    Failed,
    /// The client expects another ensemble. Its connection is closed without a reply, so that it
    /// tries another server.
    OtherEnsemble,
}

/// Checks an `auth` request by its scheme. `known` are the identities that the connection has
/// already.
fn verify(
    config: &AuthConfig,
    credentials: &Credentials,
    packet: &AuthPacket,
    ip: IpAddr,
    known: &[Id],
) -> AuthOutcome {
    if let Some(ids) = identities(config, credentials, &packet.scheme, &packet.auth, ip) {
        return AuthOutcome::Authenticated(ids);
    }
    match packet.scheme.as_str() {
        // The TLS handshake has verified the certificate, so there is nothing to add.
        // Source: X509AuthenticationProvider.java.
        "x509" if known.iter().any(|id| id.scheme == "x509") => {
            AuthOutcome::Authenticated(Vec::new())
        }
        // Source: EnsembleAuthenticationProvider.java.
        "ensemble" if config.ensemble_enabled => {
            let name = String::from_utf8_lossy(&packet.auth);
            let own_names = config.ensemble_names.as_ref();
            let matches = own_names.is_some_and(|names| names.iter().any(|own| *own == name));
            if name.is_empty() || own_names.is_none() {
                METRICS.ensemble_auth_skip.add(1);
                AuthOutcome::Authenticated(Vec::new())
            } else if matches {
                METRICS.ensemble_auth_success.add(1);
                AuthOutcome::Authenticated(Vec::new())
            } else {
                METRICS.ensemble_auth_fail.add(1);
                AuthOutcome::OtherEnsemble
            }
        }
        _ => AuthOutcome::Failed,
    }
}

/// Whether the client has the login that the settings require, and the one that sharing requires: without
/// it, a tenant would have no quota, and could use the owner's open znodes.
pub(crate) fn is_authenticated(state: &ConnState, config: &AuthConfig) -> bool {
    let ids = state.identities.all();
    let has_scheme = |schemes: &Vec<String>| ids.iter().any(|id| schemes.contains(&id.scheme));
    config.enforced_schemes.as_ref().is_none_or(has_scheme)
        && (state.standing == Standing::Unshared
            || config.shares_with_anonymous
            || Principal::of(ids) != Principal::Anonymous)
}

/// Answers a request with an error and closes the connection, because a required login is missing.
pub(crate) fn refuse_unauthenticated(connection: &Connection, state: &mut ConnState, xid: Xid) {
    warn!(peer = %connection.peer, session = %state.session.id,
        "closing a client's connection: the client lacks the login that enforce.auth.schemes or a shared ensemble requires");
    fail_authentication(state, xid, ErrorCode::SESSION_CLOSED_REQUIRE_SASL_AUTH);
}

/// Answers the request `xid` with `error`, and closes the connection.
fn fail_authentication(state: &mut ConnState, xid: Xid, error: ErrorCode) {
    state.output.write_bare_reply(xid, Zxid::ZERO, error);
    state.close(CloseReason::AuthFailed);
}

/// Processes an `auth` request. Returns the login for the audit log, `None` if the request is
/// malformed.
fn authenticate(
    config: &AuthConfig,
    logins: &Logins,
    connection: &Connection,
    state: &mut ConnState,
    xid: Xid,
    body: &[u8],
) -> Option<Login> {
    let peer = connection.peer;
    let bytes_max = config.identity_bytes_max;
    // Checked before anything is computed from the credentials, such as a hash.
    if body.len() > bytes_max {
        fail_authentication(state, xid, ErrorCode::AUTH_FAILED);
        return Some(Login::new("", report_too_long(connection)));
    }
    let Ok(packet) = AuthPacket::read(&mut Reader::new(body)) else {
        state.close(CloseReason::BadPacket);
        return None;
    };
    if let Some(name) = person::parse(&packet.scheme, &packet.auth) {
        state.identities.declare_person(&name);
    }

    let credentials = logins.credentials_for(state);
    let verified = verify(config, &credentials, &packet, peer.ip(), state.identities.all());
    let unproven = match &verified {
        AuthOutcome::Authenticated(ids) => Unproven::of(&credentials, ids),
        _ => None,
    };
    if unproven == Some(Unproven::Superuser)
        || (packet.scheme == "digest" && logins.limit.remember_digest(peer.ip(), &packet.auth))
    {
        logins.limit.charge(peer.ip());
    }

    let mut outcome = match verified {
        AuthOutcome::Authenticated(ids) => match state.identities.try_add(ids, bytes_max) {
            true => Outcome::Success,
            false => report_too_long(connection),
        },
        AuthOutcome::Failed => ErrorCode::AUTH_FAILED.into(),
        AuthOutcome::OtherEnsemble => {
            warn!(%peer, "closing a client's connection: the client expects another ensemble (ensembleAuthName)");
            state.close(CloseReason::AuthFailed);
            let reason = "the client expects another ensemble".to_owned();
            return Some(Login::new(&packet.scheme, Outcome::Failure(reason)));
        }
    };
    if outcome == Outcome::Success {
        state.output.write_bare_reply(xid, Zxid::ZERO, ErrorCode::OK);
        if let Some(reason) = unproven.and_then(|it| it.reason(is_authenticated(state, config))) {
            outcome = Outcome::Failure(reason.to_owned());
        }
    } else {
        // Anybody can send a name of many kilobytes.
        let scheme = format!("{:.64}", packet.scheme);
        info!(%peer, scheme = %scheme.escape_debug(), "a client's credentials are refused");
        fail_authentication(state, xid, ErrorCode::AUTH_FAILED);
    }
    Some(Login::new(&packet.scheme, outcome))
}

/// Processes a `sasl` request. Returns the login for the audit log once the client is accepted or
/// refused, otherwise `None`. If SASL is off, the reply has no token, as in Java.
fn authenticate_sasl(
    config: &AuthConfig,
    tenants: Option<&Tenants>,
    logins: &Logins,
    connection: &Connection,
    state: &mut ConnState,
    xid: Xid,
    body: &[u8],
) -> Option<Login> {
    let Ok(Some(token)) = Reader::new(body).buffer_or_null() else {
        state.close(CloseReason::BadPacket);
        return None;
    };
    let credentials = logins.credentials_for(state);
    let Some(users) = &credentials.users else {
        sasl_reply(state, xid, ErrorCode::OK, None);
        return None;
    };
    let verifier = Verifier {
        config,
        credentials: &credentials,
        users,
        replays: &logins.replays,
        started: logins.started,
        tenants,
    };
    let exchange = match &mut state.identities.sasl {
        Some(exchange) => exchange,
        none => match Exchange::new(token) {
            Ok(exchange) => none.insert(Box::new(exchange)),
            Err(error) => {
                warn!(%error, "closing a client's connection: no random numbers for a SASL challenge");
                state.close(CloseReason::AuthFailed);
                return None;
            }
        },
    };

    let outcome = match verifier.respond(exchange, token) {
        Ok(Reply::Challenge(challenge)) => {
            sasl_reply(state, xid, ErrorCode::OK, Some(&challenge));
            return None;
        }
        Ok(Reply::TryAgain(reason)) => {
            // Clients take a refusal as final, but after a closed connection they try another member.
            warn!(peer = %connection.peer, %reason, "a client has failed to log in by SASL");
            logins.limit.charge(connection.peer.ip());
            state.close(CloseReason::Overloaded);
            Outcome::Failure(reason.to_string())
        }
        Ok(Reply::Authenticated { user, principal, message }) => {
            let name = principal.as_ref().map(ToString::to_string);
            state.identities.is_stranger =
                name.as_ref().is_some_and(|name| is_stranger(config, name, &user));
            state.identities.principal = name.map(Into::into);
            info!(peer = %connection.peer, session = %state.session.id, user = %user.escape_debug(),
                principal = principal.map(tracing::field::display), "a client has logged in by SASL");
            let ids = user_identities(config, &user);
            if state.identities.try_add(ids, config.identity_bytes_max) {
                sasl_reply(state, xid, ErrorCode::OK, message.as_deref());
                Outcome::Success
            } else {
                fail_authentication(state, xid, ErrorCode::AUTH_FAILED);
                report_too_long(connection)
            }
        }
        Err(refused) => {
            logins.limit.charge(connection.peer.ip());
            refuse_sasl(config, connection, state, xid, &refused);
            Outcome::Failure(cut(&refused))
        }
    };
    Some(Login::new("sasl", outcome))
}

/// Answers a failed SASL login, whose reason is `refused`. The client gets an error and is
/// disconnected, unless failed clients are allowed and SASL is not required.
fn refuse_sasl(
    config: &AuthConfig,
    connection: &Connection,
    state: &mut ConnState,
    xid: Xid,
    refused: &str,
) {
    let required = config
        .enforced_schemes
        .as_ref()
        .is_some_and(|schemes| schemes.iter().any(|scheme| scheme == "sasl"));
    warn!(peer = %connection.peer, session = %state.session.id, reason = %cut(refused).escape_debug(),
        "a client has failed to log in by SASL");
    if config.allow_sasl_failed_clients && !required {
        sasl_reply(state, xid, ErrorCode::OK, None);
        return;
    }
    let error =
        if required { ErrorCode::SESSION_CLOSED_REQUIRE_SASL_AUTH } else { ErrorCode::AUTH_FAILED };
    sasl_reply(state, xid, error, None);
    state.close(CloseReason::AuthFailed);
}

/// Appends the reply to a `sasl` request. It has a body even after an error. Source:
/// `zookeeper.jute` SetSASLResponse.
fn sasl_reply(state: &mut ConnState, xid: Xid, error: ErrorCode, token: Option<&[u8]>) {
    let frame = Frame::begin_reply(&mut state.output.buffer, xid, Zxid::ZERO, error);
    state.output.buffer.buffer_or_null(token);
    frame.end(&mut state.output.buffer);
    state.output.packets += 1;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::{LimitState, MemoryUse};
    use std::net::{Ipv4Addr, SocketAddr};
    use zk_protocol::ids::ConnId;
    use zk_protocol::jute::Writer;

    fn credentials(user: &str) -> Vec<u8> {
        let mut out = Writer::new();
        AuthPacket {
            kind: 0,
            scheme: "digest".into(),
            auth: format!("{user}:password").into_bytes(),
        }
        .write(&mut out);
        out.into_vec()
    }

    #[test]
    fn a_delayed_login_does_not_wait_for_later_failures() {
        let logins = Logins::new(&AuthConfig::default());
        let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let connection = Connection::new(
            ConnId(1),
            peer,
            crate::ClientPort::Plain,
            Arc::default(),
            LimitState::default(),
        );
        let admit_after_failures = |now| {
            (0..1_000).for_each(|_| logins.limit.charge(peer.ip()));
            logins.admit(&connection, &mut connection.lock(), now)
        };
        assert_eq!(admit_after_failures(Instant::now()), Err(Wait::Pause));
        let until = connection.lock().identities.delayed_until.unwrap();
        assert_eq!(admit_after_failures(until), Ok(()));
        assert_eq!(admit_after_failures(until), Err(Wait::Pause));
    }

    #[test]
    fn all_identities_of_a_connection_share_one_bound_in_bytes() {
        let config = AuthConfig::default();
        let logins = Logins::new(&config);
        let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        for length in [10, 1_000, 100_000] {
            let memory = Arc::new(MemoryUse::default());
            let connection = Connection::new(
                ConnId(1),
                peer,
                crate::ClientPort::Plain,
                Arc::clone(&memory),
                LimitState::default(),
            );
            let mut state = connection.lock();
            for n in 0..2_000 {
                let user = format!("{}{n}", "x".repeat(length));
                authenticate(
                    &config,
                    &logins,
                    &connection,
                    &mut state,
                    Xid(-4),
                    &credentials(&user),
                );
                if state.close_reason().is_some() {
                    break;
                }
            }
            assert_eq!(state.close_reason(), Some(CloseReason::AuthFailed), "{length}");
            let proven = state.identities.all().iter().filter(|id| id.scheme == "digest");
            let held: usize = proven.map(|id| id.id.len()).sum();
            assert!(held <= config.identity_bytes_max, "{held} bytes are held");
            drop(state);
            assert!((held..=config.identity_bytes_max).contains(&memory.identity_bytes()));
            drop(connection);
            assert_eq!(memory.identity_bytes(), 0);
        }
    }
}
