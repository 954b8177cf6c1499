//! A client's login at this server.

use super::Realm;
use super::directives::{Directives, append_quoted, append_unquoted};
use super::hash::{Login, Side, is_equal};
use crate::Users;

/// Source: RFC 2831 section 2.1.2.
const MESSAGE_BYTES_MAX: usize = 4096;

/// The reply to a client's message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// A challenge that the client must answer.
    Challenge(Vec<u8>),
    /// The client is authenticated.
    Authenticated {
        /// The client's user name.
        user: String,
        /// The last message, which proves to the client that the server knows the password.
        message: Vec<u8>,
    },
}

/// Why a login failed. The server does not send the reason to the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoginError {
    /// The message is invalid.
    #[error("the response {0}")]
    Malformed(&'static str),
    /// The nonce is not this connection's.
    #[error("the response belongs to another challenge")]
    WrongChallenge,
    /// The client asks for an unsupported realm, service, charset or security layer.
    #[error("the response asks for {0}, which is not supported")]
    Unsupported(&'static str),
    /// The user does not exist.
    #[error("unknown user `{0}`")]
    UnknownUser(String),
    /// The server has an empty password for the user.
    #[error("user `{0}` has an empty password in the server's configuration; set one")]
    EmptyPassword(String),
    /// The password is wrong.
    #[error("wrong password for user `{0}`")]
    WrongPassword(String),
    /// The login has already succeeded or failed.
    #[error("the login is finished; reconnect to log in again")]
    Finished,
}

/// One login on one connection. It ends with the client's first response, so that a client can't
/// try several passwords on one challenge.
#[derive(Debug)]
pub struct Exchange {
    realm: Realm,
    nonce: String,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    New,
    Challenged,
    Finished,
}

impl Exchange {
    /// Starts a login. `nonce` must be unpredictable and used only once.
    #[must_use]
    pub fn new(realm: Realm, nonce: String) -> Self {
        Exchange { realm, nonce, state: State::New }
    }

    /// Whether the client's next message ends the login.
    #[must_use]
    pub fn awaits_response(&self) -> bool {
        self.state == State::Challenged
    }

    /// Handles a client's message. The content of the first one is ignored.
    ///
    /// # Errors
    /// [`LoginError`], after which the login is finished.
    pub fn respond(&mut self, users: &Users, message: &[u8]) -> Result<Reply, LoginError> {
        match self.state {
            State::New => {
                self.state = State::Challenged;
                Ok(Reply::Challenge(self.challenge()))
            }
            State::Challenged => {
                self.state = State::Finished;
                self.check(users, message)
            }
            State::Finished => Err(LoginError::Finished),
        }
    }

    /// The server's first message, with the realm and the nonce. It is identical to that of the
    /// JDK's server.
    fn challenge(&self) -> Vec<u8> {
        let mut out = Vec::new();
        append_quoted(&mut out, "realm", self.realm.host.as_bytes());
        append_quoted(&mut out, "nonce", self.nonce.as_bytes());
        append_unquoted(&mut out, "charset", b"utf-8");
        append_unquoted(&mut out, "algorithm", b"md5-sess");
        out
    }

    /// Verifies the client's response to the challenge: first its directives, then its proof of the
    /// password. Returns [`Reply::Authenticated`] with the server's own proof.
    fn check(&self, users: &Users, message: &[u8]) -> Result<Reply, LoginError> {
        if message.len() > MESSAGE_BYTES_MAX {
            return Err(LoginError::Malformed("is too long"));
        }
        let directives = Directives::parse(message)
            .map_err(|_| LoginError::Malformed("is not a list of directives"))?;
        let utf8 = match directives.get("charset") {
            None => false,
            Some(charset) if charset.eq_ignore_ascii_case(b"utf-8") => true,
            Some(_) => return Err(LoginError::Unsupported("another charset than utf-8")),
        };
        let text = |bytes: &[u8]| {
            if utf8 {
                String::from_utf8_lossy(bytes).into_owned()
            } else {
                bytes.iter().copied().map(char::from).collect()
            }
        };
        let name = directives.get("username").map(text).unwrap_or_default();
        if name.is_empty() {
            return Err(LoginError::Malformed("has no username"));
        }
        if directives.get("realm") != Some(self.realm.host.as_bytes()) {
            return Err(LoginError::Unsupported("another realm"));
        }
        if directives.get("nonce") != Some(self.nonce.as_bytes()) {
            return Err(LoginError::WrongChallenge);
        }
        // Each nonce is valid once, so that a recorded response can't be replayed.
        if directives.get("nc").is_some_and(|count| count != b"00000001") {
            return Err(LoginError::WrongChallenge);
        }
        let cnonce = directives.get("cnonce").ok_or(LoginError::Malformed("has no cnonce"))?;
        if directives.get("qop").is_some_and(|qop| qop != b"auth") {
            return Err(LoginError::Unsupported("a security layer"));
        }
        let uri = directives.get("digest-uri").unwrap_or_default();
        if !uri.eq_ignore_ascii_case(self.realm.digest_uri().as_bytes()) {
            return Err(LoginError::Unsupported("another service"));
        }
        let response =
            directives.get("response").ok_or(LoginError::Malformed("has no response"))?;
        let Some(password) = users.password(&name) else {
            return Err(LoginError::UnknownUser(name));
        };
        // Usually a variable that was not set in a template.
        if password.is_empty() {
            return Err(LoginError::EmptyPassword(name));
        }
        let login = Login {
            name: &name,
            realm: self.realm.host,
            password,
            utf8,
            nonce: self.nonce.as_bytes(),
            cnonce,
            nonce_count: b"00000001",
            digest_uri: uri,
            authzid: directives.get("authzid"),
        };
        if !is_equal(login.response_value(Side::Client).as_bytes(), response) {
            return Err(LoginError::WrongPassword(name));
        }
        // Like Java, ignores the authzid: the user name is the identity.
        let mut message = Vec::new();
        append_unquoted(&mut message, "rspauth", login.response_value(Side::Server).as_bytes());
        Ok(Reply::Authenticated { user: name, message })
    }
}
