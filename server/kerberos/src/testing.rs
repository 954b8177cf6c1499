//! A client that issues its own tickets, including those that no KDC would issue.

#![allow(clippy::unwrap_used)]

use crate::acceptor::{GSS_CHECKSUM, GSS_FLAG_MUTUAL, GSS_FLAGS_OFFSET, VERSION};
use crate::asn1::{Message, encode, integer, sequence, time};
use crate::cipher::Cipher;
use crate::exchange::{AP_REQ_ID, NO_LAYER, frame, wrap};
use crate::key::{Key, Usage};
use crate::refusal::Result;
use crate::{Acceptor, Capaths, Exchange, Keytab, Naming, Randomness, ReplayCache, Reply};
use der::Tag;

const SERVICE_KEY: [u8; 32] = [1; 32];

/// A keytab for `zk@R`, the service that all tickets name.
#[must_use]
pub fn keytab() -> Vec<u8> {
    keytab_of(&["zk"])
}

/// A keytab that has the same key under a name with these components.
#[must_use]
pub fn keytab_of(service: &[&str]) -> Vec<u8> {
    let mut entry = vec![0, service.len() as u8];
    for part in ["R"].iter().chain(service) {
        entry.extend([0, part.len() as u8]);
        entry.extend(part.bytes());
    }
    entry.extend([&[0; 8][..], &[7, 0, 18, 0, 32], &SERVICE_KEY].concat());
    [&[5, 2, 0, 0, 0, entry.len() as u8], &entry[..]].concat()
}

pub(crate) fn session_key() -> Key {
    Key::new(Cipher(17), &[2; 16]).unwrap()
}

/// The content of a ticket and an authenticator.
#[derive(Clone, Copy, Default)]
pub struct Client<'a> {
    pub(crate) name: &'a [&'a str],
    pub(crate) time_s: i64,
    pub(crate) start_s: i64,
    pub(crate) end_s: i64,
    pub(crate) flags: u32,
    /// The client's realm.
    pub realm: &'a str,
    /// The encoded realms between that and the service's.
    pub transited: &'a str,
    /// The fraction of a second in the authenticator's time.
    pub micros: u32,
    /// Whether it asks the server for a proof.
    pub is_mutual: bool,
    /// The size of the ticket's authorisation data.
    pub pac_bytes: usize,
}

impl<'a> Client<'a> {
    /// A client of the realm `R` with these components in its name, and a valid ticket.
    #[must_use]
    pub fn new(name: &'a [&'a str], now_s: i64) -> Self {
        Client {
            name,
            realm: "R",
            time_s: now_s,
            start_s: now_s,
            end_s: now_s + 3600,
            ..Client::default()
        }
    }

    /// The ticket's encrypted part and the authenticator, before their encryption.
    #[must_use]
    pub fn parts(&self) -> [Vec<u8>; 2] {
        [self.ticket().unwrap(), self.authenticator().unwrap()]
    }

    /// The tokens of a login without mutual authentication.
    #[must_use]
    pub fn tokens(&self) -> [Vec<u8>; 2] {
        let [ticket, authenticator] = self.parts();
        let last = wrap(&session_key(), Usage::InitiatorSeal, 0, 0, &NO_LAYER);
        [initial_token(&ticket, &authenticator).unwrap(), last.unwrap()]
    }

    fn ticket(&self) -> Result<Vec<u8>> {
        Message::EncTicketPart.encode(&[
            (0, encode(Tag::BitString, &u64::from(self.flags).to_be_bytes()[3..])?),
            (1, session_key().encode()?),
            (2, string(self.realm)?),
            (3, name(self.name)?),
            (4, typed(1, self.transited.as_bytes())?),
            (5, time(self.start_s)?),
            (7, time(self.end_s)?),
            (10, encode(Tag::Sequence, &typed(1, &vec![0; self.pac_bytes])?)?),
        ])
    }

    fn authenticator(&self) -> Result<Vec<u8>> {
        let mut checksum = [0; 24];
        checksum[GSS_FLAGS_OFFSET] = if self.is_mutual { GSS_FLAG_MUTUAL } else { 0 };
        Message::Authenticator.encode(&[
            (0, integer(VERSION)?),
            (1, string(self.realm)?),
            (2, name(self.name)?),
            (3, typed(GSS_CHECKSUM, &checksum)?),
            (4, integer(self.micros)?),
            (5, time(self.time_s)?),
        ])
    }
}

/// Encrypts any bytes in place of [`Client::parts`].
pub fn initial_token(ticket: &[u8], authenticator: &[u8]) -> Result<Vec<u8>> {
    let ticket = Message::Ticket.encode(&[
        (0, integer(VERSION)?),
        (1, string("R")?),
        (2, name(&["zk"])?),
        (3, Key::new(Cipher(18), &SERVICE_KEY)?.encrypt(Usage::Ticket, &[0; 16], ticket)?),
    ])?;
    let request = Message::ApReq.encode(&[
        (0, integer(VERSION)?),
        (1, integer(Message::ApReq as u32)?),
        (2, encode(Tag::BitString, &[0; 5])?),
        (3, ticket),
        (4, session_key().encrypt(Usage::Authenticator, &[0; 16], authenticator)?),
    ])?;
    frame(AP_REQ_ID, &request)
}

/// Sends tokens to a new server, whose random bytes are zeros. Returns the identity that they prove.
pub fn log_in(naming: &Naming, now_s: i64, tokens: &[Vec<u8>]) -> Result<Option<String>> {
    let (keytab, replays) = (&Keytab::parse(&keytab(), "*").unwrap(), &ReplayCache::default());
    let capaths = &Capaths::default();
    let acceptor = Acceptor {
        keytab,
        naming,
        replays,
        replays_since_ms: None,
        members: None,
        capaths,
        now_s,
        skew_s: 300,
    };
    let mut exchange = Exchange::new(Randomness { key: [0; 32], confounder: [0; 16] });
    tokens.iter().try_fold(None, |_, token| match exchange.respond(&acceptor, token)? {
        Reply::Challenge(_) => Ok(None),
        Reply::Authenticated { identity, .. } => Ok(Some(identity)),
    })
}

fn string(text: &str) -> Result<Vec<u8>> {
    encode(Tag::GeneralString, text.as_bytes())
}

fn name(components: &[&str]) -> Result<Vec<u8>> {
    let strings = components.iter().copied().map(string).collect::<Result<Vec<_>>>()?;
    sequence(&[(0, integer(1)?), (1, encode(Tag::Sequence, &strings.concat())?)])
}

fn typed(kind: u32, bytes: &[u8]) -> Result<Vec<u8>> {
    sequence(&[(0, integer(kind)?), (1, encode(Tag::OctetString, bytes)?)])
}
