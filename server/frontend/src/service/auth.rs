//! Authentication of clients. Source: `ZooKeeperServer.java` processPacket and processSasl,
//! `AuthenticationHelper.java`, and the providers named at each scheme.

use super::connection::{CloseReason, ConnState, Connection};
use super::journal::recorded_identities;
use crate::audit::{Login, Outcome};
use std::net::IpAddr;
use tracing::{info, warn};
use zk_auth::digest_md5::{CLIENT_REALM, Exchange, LoginError, Reply};
use zk_config::AuthConfig;
use zk_metrics::METRICS;
use zk_os::random_nonce;
use zk_protocol::client::auth::AuthPacket;
use zk_protocol::client::describe::cut;
use zk_protocol::client::reply::{Frame, write_bare_reply};
use zk_protocol::client::{ErrorCode, Id};
use zk_protocol::ids::{Xid, Zxid};
use zk_protocol::jute::{Reader, Record, text};

/// Why the audit log says that a login failed.
const TOO_LONG: &str = "the credentials exceed identityMaxBytes";

/// An address as Java prints it: IPv6 unabbreviated, IPv4-mapped as IPv4.
/// Source: `Inet6Address.getHostAddress`.
pub(super) fn host_address(ip: IpAddr) -> String {
    match ip.to_canonical() {
        IpAddr::V4(ip) => ip.to_string(),
        IpAddr::V6(ip) => {
            let parts: Vec<String> = ip.segments().iter().map(|part| format!("{part:x}")).collect();
            parts.join(":")
        }
    }
}

/// The name to show for an identity. Source: `AuthenticationProvider.java` getUserName.
pub(super) fn user_name(id: &Id) -> &str {
    match id.scheme.as_str() {
        "digest" => id.id.split(':').next().unwrap_or_default(),
        "ip" | "sasl" | "x509" => &id.id,
        // `world`, `super` and unknown schemes have no provider, so no name.
        _ => "",
    }
}

/// The identities that these credentials prove, `None` if they prove none.
/// Source: `DigestAuthenticationProvider.java`, `IPAuthenticationProvider.java`.
pub fn identities(
    settings: &AuthConfig,
    scheme: &str,
    proof: &[u8],
    ip: IpAddr,
) -> Option<Vec<Id>> {
    match scheme {
        "digest" if settings.digest_enabled => {
            let digest = settings.digest_algorithm.id_of(&text(proof));
            let mut ids = Vec::new();
            if settings.current_super_digest().as_deref() == Some(digest.as_str()) {
                ids.push(Id::new("super", ""));
            }
            ids.push(Id::new("digest", digest));
            Some(ids)
        }
        "ip" => Some(vec![Id::new("ip", host_address(ip))]),
        _ => None,
    }
}

/// Whether the credentials that proved `ids` had the superuser's name and another password.
fn is_wrong_superuser_password(settings: &AuthConfig, ids: &[Id]) -> bool {
    let has_name = |id| {
        let digest = settings.current_super_digest();
        digest.is_some_and(|digest| digest.split(':').next() == Some(user_name(id)))
    };
    matches!(ids, [id] if id.scheme == "digest" && has_name(id))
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

fn verify(settings: &AuthConfig, packet: &AuthPacket, ip: IpAddr, known: &[Id]) -> AuthOutcome {
    if let Some(ids) = identities(settings, &packet.scheme, &packet.auth, ip) {
        return AuthOutcome::Authenticated(ids);
    }
    match packet.scheme.as_str() {
        // The TLS handshake has verified the certificate, so there is nothing to add.
        // Source: X509AuthenticationProvider.java.
        "x509" if known.iter().any(|id| id.scheme == "x509") => {
            AuthOutcome::Authenticated(Vec::new())
        }
        // Source: EnsembleAuthenticationProvider.java.
        "ensemble" if settings.ensemble_enabled => {
            let name = String::from_utf8_lossy(&packet.auth);
            let known = settings.ensemble_names.as_ref();
            let matches = known.is_some_and(|known| known.iter().any(|known| *known == name));
            if name.is_empty() || known.is_none() {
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

fn size_bytes(ids: &[Id]) -> usize {
    let texts = ids.iter().map(|id| id.scheme.len() + id.id.len());
    size_of_val(ids) + texts.sum::<usize>()
}

impl ConnState {
    /// Adds identities. Returns false, and adds none, if all would take more than `bytes_max`.
    pub fn add_identities(&mut self, ids: Vec<Id>, bytes_max: usize) -> bool {
        let mut all = self.auth.to_vec();
        for id in ids {
            if !all.contains(&id) {
                all.push(id);
            }
        }
        let bytes = size_bytes(&all);
        if bytes > bytes_max {
            return false;
        }
        self.identity_bytes = bytes;
        self.is_in_journal &= recorded_identities(&all).eq(recorded_identities(&self.auth));
        self.auth = all.into();
        true
    }

    /// Whether the client has authenticated with one of the required schemes.
    pub(super) fn is_authenticated(&self, settings: &AuthConfig) -> bool {
        settings.enforced_schemes.as_ref().is_none_or(|schemes| {
            let proven = |id: &Id| schemes.contains(&id.scheme);
            self.auth.iter().any(proven)
        })
    }

    pub(super) fn refuse_unauthenticated(&mut self, connection: &Connection, xid: Xid) {
        warn!(peer = %connection.peer, session = %self.session,
            "closing a client's connection: it has not authenticated with any of enforce.auth.schemes");
        self.fail_authentication(xid, ErrorCode::SESSION_CLOSED_REQUIRE_SASL_AUTH);
    }

    fn fail_authentication(&mut self, xid: Xid, error: ErrorCode) {
        write_bare_reply(&mut self.out, xid, Zxid::ZERO, error);
        self.out_packets += 1;
        self.close(CloseReason::AuthFailed);
    }

    /// Processes an `auth` request. The reply does not wait for earlier requests. Returns the
    /// login's result, `None` if the request is malformed.
    pub(super) fn authenticate(
        &mut self,
        settings: &AuthConfig,
        connection: &Connection,
        xid: Xid,
        body: &[u8],
    ) -> Option<Login> {
        let peer = connection.peer;
        let bytes_max = settings.identity_bytes_max;
        // Checked before anything is computed from the credentials, such as a hash.
        if body.len() > bytes_max {
            info!(%peer, bytes = body.len(), identityMaxBytes = bytes_max,
                "a client's credentials are refused: they are too long");
            self.fail_authentication(xid, ErrorCode::AUTH_FAILED);
            return Some(Login::new("", Outcome::Failure(TOO_LONG.to_owned())));
        }
        let Ok(packet) = AuthPacket::read(&mut Reader::new(body)) else {
            self.close(CloseReason::BadPacket);
            return None;
        };
        let verified = verify(settings, &packet, peer.ip(), &self.auth);
        let is_wrong_password = matches!(&verified,
            AuthOutcome::Authenticated(ids) if is_wrong_superuser_password(settings, ids));
        let mut outcome = match verified {
            AuthOutcome::Authenticated(ids) => match self.add_identities(ids, bytes_max) {
                true => Outcome::Success,
                false => Outcome::Failure(TOO_LONG.to_owned()),
            },
            AuthOutcome::Failed => ErrorCode::AUTH_FAILED.into(),
            AuthOutcome::OtherEnsemble => {
                warn!(%peer, "closing a client's connection: it expects another ensemble (ensembleAuthName)");
                self.close(CloseReason::AuthFailed);
                let reason = "the client expects another ensemble".to_owned();
                return Some(Login::new(&packet.scheme, Outcome::Failure(reason)));
            }
        };
        if outcome == Outcome::Success {
            write_bare_reply(&mut self.out, xid, Zxid::ZERO, ErrorCode::OK);
            self.out_packets += 1;
            // The scheme accepts any password, as in Java. But guesses must be visible.
            if is_wrong_password {
                outcome = Outcome::Failure("wrong password for the superuser".to_owned());
            }
        } else {
            // Anybody can send a name of many kilobytes.
            let scheme = format!("{:.64}", packet.scheme);
            info!(%peer, scheme = %scheme.escape_debug(), "a client's credentials are refused");
            self.fail_authentication(xid, ErrorCode::AUTH_FAILED);
        }
        Some(Login::new(&packet.scheme, outcome))
    }

    /// Processes a `sasl` request. If no users are configured, the reply has no token, as in Java.
    /// Returns the login's result, `None` if it continues.
    pub(super) fn authenticate_sasl(
        &mut self,
        settings: &AuthConfig,
        connection: &Connection,
        xid: Xid,
        body: &[u8],
    ) -> Option<Login> {
        let Ok(Some(token)) = Reader::new(body).buffer_or_null() else {
            self.close(CloseReason::BadPacket);
            return None;
        };
        let Some(users) = settings.current_sasl_users() else {
            self.sasl_reply(xid, ErrorCode::OK, None);
            return None;
        };
        let exchange = match &mut self.sasl {
            Some(exchange) => exchange,
            none => match random_nonce() {
                Ok(nonce) => none.insert(Box::new(Exchange::new(CLIENT_REALM, nonce))),
                Err(error) => {
                    warn!(%error, "closing a client's connection: no random numbers for a SASL challenge");
                    self.close(CloseReason::AuthFailed);
                    return None;
                }
            },
        };
        let outcome = match exchange.respond(&users, token) {
            Ok(Reply::Challenge(challenge)) => {
                self.sasl_reply(xid, ErrorCode::OK, Some(&challenge));
                return None;
            }
            Ok(Reply::Authenticated { user, message }) => {
                info!(peer = %connection.peer, session = %self.session, user = %user.escape_debug(),
                    "a client has logged in by SASL");
                let is_super = settings.sasl_super_users.contains(&user);
                let mut ids = vec![Id::new("sasl", user)];
                if is_super {
                    ids.push(Id::new("super", ""));
                }
                if self.add_identities(ids, settings.identity_bytes_max) {
                    self.sasl_reply(xid, ErrorCode::OK, Some(&message));
                    Outcome::Success
                } else {
                    self.fail_authentication(xid, ErrorCode::AUTH_FAILED);
                    Outcome::Failure(TOO_LONG.to_owned())
                }
            }
            Err(refused) => {
                self.refuse_sasl(settings, connection, xid, &refused);
                Outcome::Failure(cut(&refused.to_string()))
            }
        };
        Some(Login::new("sasl", outcome))
    }

    fn refuse_sasl(
        &mut self,
        settings: &AuthConfig,
        connection: &Connection,
        xid: Xid,
        refused: &LoginError,
    ) {
        let required = settings
            .enforced_schemes
            .as_ref()
            .is_some_and(|schemes| schemes.iter().any(|scheme| scheme == "sasl"));
        warn!(peer = %connection.peer, session = %self.session, reason = %refused.to_string().escape_debug(),
            "a client has failed to log in by SASL");
        if settings.allow_sasl_failed_clients && !required {
            self.sasl_reply(xid, ErrorCode::OK, None);
            return;
        }
        let error = if required {
            ErrorCode::SESSION_CLOSED_REQUIRE_SASL_AUTH
        } else {
            ErrorCode::AUTH_FAILED
        };
        self.sasl_reply(xid, error, None);
        self.close(CloseReason::AuthFailed);
    }

    /// Source: `zookeeper.jute` SetSASLResponse, which follows the header of an error too.
    fn sasl_reply(&mut self, xid: Xid, error: ErrorCode, token: Option<&[u8]>) {
        let frame = Frame::begin_reply(&mut self.out, xid, Zxid::ZERO, error);
        self.out.buffer_or_null(token);
        frame.end(&mut self.out);
        self.out_packets += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::ConnectionMemory;
    use std::net::{Ipv4Addr, SocketAddr};
    use std::sync::Arc;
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
    fn all_identities_of_a_connection_share_one_bound_in_bytes() {
        let settings = AuthConfig::default();
        let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        for length in [10, 1_000, 100_000] {
            let memory = Arc::new(ConnectionMemory::new(usize::MAX));
            let connection = Connection::new(ConnId(1), peer, &memory);
            let mut state = connection.state.lock();
            for n in 0..2_000 {
                let user = format!("{}{n}", "x".repeat(length));
                state.authenticate(&settings, &connection, Xid(-4), &credentials(&user));
                if state.close.is_some() {
                    break;
                }
            }
            assert_eq!(state.close, Some(CloseReason::AuthFailed), "{length}");
            let proven = state.auth.iter().filter(|id| id.scheme == "digest");
            let held: usize = proven.map(|id| id.id.len()).sum();
            assert!(held <= settings.identity_bytes_max, "{held} bytes are held");
            drop(state);
            assert!((held..=settings.identity_bytes_max).contains(&memory.identity_bytes()));
            drop(connection);
            assert_eq!(memory.identity_bytes(), 0);
        }
    }
}
