//! Who may run a command of the AdminServer. Source: `Commands.java` handleAuthentication.

use super::audit::mark_as_superuser;
use super::connection::Origin;
use super::page::CommandError;
use axum::http::StatusCode;
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use std::net::IpAddr;
use std::time::Instant;
use zk_config::AdminConfig;
use zk_frontend::{Frontend, identities};
use zk_protocol::client::Id;

#[derive(Clone, Copy)]
pub(super) enum Access {
    Anybody,
    /// The superuser, or a client that `admin.needClientAuth` or `admin.trustLoopback` admits.
    Trusted,
    /// Java checks the root node's ACL instead, which allows everybody by default (`Commands.java`
    /// handleAuthorization).
    Superuser,
}

impl Access {
    /// Fails unless the request's client has this access. A request that is allowed because its client
    /// is the superuser is marked for the audit log.
    pub(super) async fn check(
        self,
        config: &AdminConfig,
        frontend: &Frontend,
        request: &Parts,
        from: IpAddr,
    ) -> Result<(), CommandError> {
        let origin = request.extensions.get::<Origin>();
        // With `admin.needClientAuth`, the router has checked the client.
        let is_trusted = config.need_client_auth
            || (config.trust_loopback && origin.is_some_and(|origin| origin.is_over_loopback));
        let checked = match self {
            Access::Anybody => return Ok(()),
            Access::Trusted if is_trusted => return Ok(()),
            Access::Trusted | Access::Superuser => {
                check_superuser(config, frontend, request, from).await
            }
        };
        match (self, checked) {
            (_, Ok(())) => {
                mark_as_superuser(request);
                Ok(())
            }
            // Not logged: `top` asks every second.
            (Access::Trusted, Err(CommandError::Refused(status, _))) => {
                let text = "log in as the superuser to read this page, or set admin.trustLoopback=true for \
                            the users of this host";
                Err(CommandError::new(status, text))
            }
            (_, refused) => refused,
        }
    }
}

/// Checks that a request has the header `Authorization: digest super:PASSWORD`, or comes from a client
/// with the certificate of `admin.superUser`.
async fn check_superuser(
    config: &AdminConfig,
    frontend: &Frontend,
    request: &Parts,
    from: IpAddr,
) -> Result<(), CommandError> {
    let subject = request.extensions.get::<Origin>().and_then(|origin| origin.subject.as_ref());
    if subject.is_some() && subject == config.super_user.as_ref() {
        return Ok(());
    }
    let Some(header) = request.headers.get(AUTHORIZATION) else {
        let text = "Auth info is missing for the command";
        return Err(CommandError::Refused(StatusCode::UNAUTHORIZED, text));
    };
    let (auth, logins) = (&frontend.config.auth, &frontend.logins);
    if let Some(delay) = logins.limit.delay(from, Instant::now()) {
        tokio::time::sleep(delay).await;
    }
    let header = String::from_utf8_lossy(header.as_bytes());
    let (scheme, proof) = header.split_once(' ').unwrap_or((&header, ""));
    let Some(ids) = identities(auth, &logins.credentials(), scheme, proof.as_bytes(), from) else {
        return Err(CommandError::Refused(StatusCode::UNAUTHORIZED, "Not authenticated"));
    };
    let credentials = logins.credentials();
    let is_superuser =
        |id: &Id| id.scheme == "digest" && Some(&id.id) == credentials.super_digest.as_ref();
    if !ids.iter().any(is_superuser) {
        logins.limit.charge(from);
        let text = "Not authorized: only the superuser of \
                    DigestAuthenticationProvider.superDigest may run this command";
        return Err(CommandError::Refused(StatusCode::FORBIDDEN, text));
    }
    Ok(())
}
