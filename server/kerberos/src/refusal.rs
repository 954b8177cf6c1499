//! Why a login fails.

use crate::cipher::Cipher;

/// The cause of a failed login, for the log. The server does not send it to the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages document the variants")]
pub enum Refusal {
    #[error("malformed Kerberos token")]
    Malformed,
    #[error("the client uses {0}, which is not supported")]
    Unsupported(&'static str),
    #[error(
        "unknown principal: the ticket is for {0}; check the connect string, the keytab \
         and the principal in the JAAS file"
    )]
    UnknownPrincipal(String),
    #[error("unsupported cipher {0}: give the service principal only AES keys")]
    UnsupportedCipher(Cipher),
    #[error("missing cipher: the keytab has no key of the type {1} for {0}; export it again")]
    MissingCipher(String, Cipher),
    #[error(
        "old key version: the ticket for {service} has version {ticket} and the keytab has \
         {keytab}; {}",
        if .ticket < .keytab { "the client needs a new ticket" } else { "install the new keytab" }
    )]
    KeyVersion { service: String, ticket: u32, keytab: u32 },
    #[error("wrong key: the ticket for {0} is damaged, or from another KDC than the keytab")]
    WrongKey(String),
    #[error("no proof that the client owns the ticket of {0}")]
    NoProof(String),
    #[error("expired ticket of {0}")]
    Expired(String),
    #[error("postdated ticket of {0}: it is not valid yet")]
    NotYetValid(String),
    #[error(
        "untrusted path of realms: the ticket of {client} has passed through {realm:?}; if that \
         realm may vouch for this client, add it to the server's capaths"
    )]
    Transited { client: String, realm: String },
    #[error(
        "clock skew: the clock of {0} differs from that of the server by {1} s; synchronise them"
    )]
    Skew(String, i64),
    #[error("replayed login of {0}")]
    Replay(String),
    #[error("replay cache full: the server cannot check the login of {0}")]
    ReplayCacheFull(String),
    #[error("possible replay: the login of {0} is older than this process, or its clock is behind")]
    BeforeStart(String),
    #[error("possible replay: the ticket of {client} is for another member, {service}")]
    OtherMember { client: String, service: String },
    #[error("the login is finished; reconnect to log in again")]
    Finished,
}

impl Refusal {
    /// Whether an honest client can succeed later, or at another member.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        matches!(self, Self::ReplayCacheFull(_) | Self::BeforeStart(_) | Self::OtherMember { .. })
    }
}

impl From<der::Error> for Refusal {
    fn from(_: der::Error) -> Self {
        Refusal::Malformed
    }
}

pub(crate) type Result<T> = std::result::Result<T, Refusal>;
