//! This member's login at another one.

use super::Realm;
use super::directives::{Directives, append_quoted, append_unquoted};
use super::hash::{Login, Side, is_equal};
use crate::Credentials;

/// Why a client ends the exchange.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChallengeError {
    /// The challenge is invalid, or another service's.
    #[error("the challenge {0}")]
    Invalid(&'static str),
    /// The server has not proven that it knows the password.
    #[error("the server does not know the password of user `{0}`")]
    WrongServer(String),
}

/// The response to a server's challenge.
pub struct Response {
    /// The message for the server, which proves that the client knows the password.
    pub message: Vec<u8>,
    user: String,
    rspauth: String,
}

impl Response {
    /// Responds to `challenge`. `cnonce` must be unpredictable and used only once.
    ///
    /// # Errors
    /// [`ChallengeError::Invalid`].
    pub fn new(
        realm: Realm,
        credentials: &Credentials,
        cnonce: &str,
        challenge: &[u8],
    ) -> Result<Self, ChallengeError> {
        let directives = Directives::parse(challenge)
            .map_err(|_| ChallengeError::Invalid("is not a list of directives"))?;
        if directives.get("realm") != Some(realm.host.as_bytes()) {
            return Err(ChallengeError::Invalid("has another realm"));
        }
        let nonce = directives.get("nonce").ok_or(ChallengeError::Invalid("has no nonce"))?;
        let (user, digest_uri) = (credentials.name.as_bytes(), realm.digest_uri());
        let login = Login {
            name: &credentials.name,
            realm: realm.host,
            password: &credentials.password,
            utf8: true,
            nonce,
            cnonce: cnonce.as_bytes(),
            nonce_count: b"00000001",
            digest_uri: digest_uri.as_bytes(),
            authzid: Some(user),
        };
        // Identical to the message of the JDK's client.
        let mut message = Vec::new();
        append_unquoted(&mut message, "charset", b"utf-8");
        append_quoted(&mut message, "username", user);
        append_quoted(&mut message, "realm", realm.host.as_bytes());
        append_quoted(&mut message, "nonce", nonce);
        append_unquoted(&mut message, "nc", login.nonce_count);
        append_quoted(&mut message, "cnonce", login.cnonce);
        append_quoted(&mut message, "digest-uri", login.digest_uri);
        append_unquoted(&mut message, "maxbuf", b"65536");
        let response = login.response_value(Side::Client);
        append_unquoted(&mut message, "response", response.as_bytes());
        append_unquoted(&mut message, "qop", b"auth");
        append_quoted(&mut message, "authzid", user);
        Ok(Response {
            message,
            user: credentials.name.clone(),
            rspauth: login.response_value(Side::Server),
        })
    }

    /// Checks the server's last message.
    ///
    /// # Errors
    /// [`ChallengeError::WrongServer`].
    pub fn verify(self, message: &[u8]) -> Result<(), ChallengeError> {
        let directives = Directives::parse(message).unwrap_or_default();
        let rspauth = directives.get("rspauth").unwrap_or_default();
        if is_equal(rspauth, self.rspauth.as_bytes()) {
            Ok(())
        } else {
            Err(ChallengeError::WrongServer(self.user))
        }
    }
}
