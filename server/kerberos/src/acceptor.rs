//! Verifies a client's `AP-REQ`. Source: RFC 4120 sections 3.2.3, 5.3 and 5.5.

use crate::asn1::{self, Fields, Message};
use crate::key::{Key, Usage};
use crate::refusal::{Refusal, Result};
use crate::{Capaths, Keytab, MemberNames, Naming, Principal, ReplayCache};

pub(crate) const VERSION: u32 = 5;
pub(crate) const FLAG_INVALID: u32 = 1 << (31 - 7);
pub(crate) const FLAG_TRANSITED_CHECKED: u32 = 1 << (31 - 12);
/// An authenticator's checksum of this type has the client's flags. Source: RFC 4121 section 4.1.1.
pub(crate) const GSS_CHECKSUM: u32 = 0x8003;
pub(crate) const GSS_FLAGS_OFFSET: usize = 20;
pub(crate) const GSS_FLAG_MUTUAL: u8 = 2;
const US_PER_S: i64 = 1_000_000;

/// What a login is checked against.
pub struct Acceptor<'a> {
    /// The service's keys.
    pub keytab: &'a Keytab,
    /// How principals become identities.
    pub naming: &'a Naming,
    /// The same for all logins.
    pub replays: &'a ReplayCache,
    /// Since when `replays` has all logins, in milliseconds since 1970. `None` accepts older ones too.
    pub replays_since_ms: Option<i64>,
    /// `None` accepts tickets for other members, if the keytab has their keys.
    pub members: Option<&'a MemberNames>,
    /// The trusted paths from other realms.
    pub capaths: &'a Capaths,
    /// Seconds since 1970.
    pub now_s: i64,
    /// By how much the clocks of clients and the KDC may differ from `now_s`.
    pub skew_s: u32,
}

/// Unpredictable bytes for one login.
pub struct Randomness {
    /// The key that the server chooses.
    pub key: [u8; 32],
    /// The first block of the encrypted reply.
    pub confounder: [u8; 16],
}

/// The result of a valid request.
#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) client: Principal,
    pub(crate) identity: String,
    /// Protects the further messages.
    pub(crate) key: Key,
    /// Whether the server has chosen the key.
    pub(crate) is_mutual: bool,
    pub(crate) sequence: u32,
}

impl Acceptor<'_> {
    /// Verifies the ticket and the authenticator of an `AP-REQ`, and records the login against
    /// replays. Returns the login's context, and an `AP-REP` if the client asks for mutual
    /// authentication. That reply has a key made of `random`, so a recording of such a login is
    /// useless at any server.
    pub(crate) fn accept(
        &self,
        request: &[u8],
        random: &Randomness,
    ) -> Result<(Context, Option<Vec<u8>>)> {
        let request = Message::ApReq.decode(request)?;
        // Fields of the request: 0 version, 1 message type, 3 ticket, 4 encrypted authenticator.
        if (request.integer(0)?, request.integer(1)?) != (VERSION, Message::ApReq as u32) {
            return Err(Refusal::Malformed);
        }

        let (service, ticket) =
            self.keytab.decrypt(&Message::Ticket.decode(request.encoded(3)?)?)?;
        // Fields of the ticket: 0 flags, 1 session key, 2 and 3 client, 4 transited realms.
        let ticket = Message::EncTicketPart.decode(&ticket)?;
        let (session_key, client) = (Key::decode(&ticket, 1)?, Principal::decode(&ticket, 2)?);

        let no_proof = || Refusal::NoProof(client.to_string());
        let encrypted = request.fields(4)?.bytes(2)?;
        let plain = session_key.decrypt(Usage::Authenticator, encrypted).ok_or_else(no_proof)?;
        // Fields of the authenticator: 1 and 2 client, 4 microseconds, 5 time, 6 subkey, 7
        // sequence number.
        let authenticator = Message::Authenticator.decode(&plain)?;
        if Principal::decode(&authenticator, 1)? != client {
            return Err(no_proof());
        }
        let is_mutual = gss_flags(&authenticator)? & GSS_FLAG_MUTUAL != 0;
        let (micros, time_s) = (authenticator.integer(4)?, authenticator.time(5)?);
        let subkey = authenticator.optional(6, Key::decode)?;
        let sequence = authenticator.optional(7, Fields::integer)?.unwrap_or(0);

        self.check_ticket(&ticket, &client, time_s)?;
        if ticket.flags(0)? & FLAG_TRANSITED_CHECKED == 0 {
            let checked =
                self.capaths.check(&client.realm, &service.realm, ticket.fields(4)?.bytes(1)?);
            checked.map_err(|realm| Refusal::Transited { client: client.to_string(), realm })?;
        }

        let time_us = time_s * US_PER_S + i64::from(micros) % US_PER_S;
        if !is_mutual {
            self.check_is_for_this_process(&client, service, time_us)?;
        }
        let checksum = *encrypted.last_chunk().ok_or(Refusal::Malformed)?;
        let oldest_us = (self.now_s - i64::from(self.skew_s)) * US_PER_S;
        self.replays.insert(&client.to_string(), (time_us, checksum), oldest_us)?;

        let (key, reply) = if is_mutual {
            let key = session_key.with_bytes(&random.key);
            let part = Message::EncApRepPart.encode(&[
                (0, asn1::time(time_s)?),
                (1, asn1::integer(micros)?),
                (2, key.encode()?),
                (3, asn1::integer(sequence)?),
            ])?;
            let reply = Message::ApRep.encode(&[
                (0, asn1::integer(VERSION)?),
                (1, asn1::integer(Message::ApRep as u32)?),
                (2, session_key.encrypt(Usage::ApRep, &random.confounder, &part)?),
            ])?;
            (key, Some(reply))
        } else {
            (subkey.unwrap_or(session_key), None)
        };
        let identity = self.naming.identity(&client, self.keytab.realm());
        Ok((Context { client, identity, key, is_mutual, sequence }, reply))
    }

    /// Refuses a login whose first use only the replay cache of another process would know.
    fn check_is_for_this_process(
        &self,
        client: &Principal,
        service: &Principal,
        time_us: i64,
    ) -> Result<()> {
        if self.replays_since_ms.is_some_and(|since_ms| time_us / 1000 < since_ms) {
            return Err(Refusal::BeforeStart(client.to_string()));
        }
        if self.members.is_some_and(|members| members.is_other_member(service)) {
            return Err(Refusal::OtherMember {
                client: client.to_string(),
                service: service.to_string(),
            });
        }
        Ok(())
    }

    /// Refuses a ticket that is expired, not valid yet or anonymous, and a client whose clock
    /// (`client_s`, in seconds since 1970) differs too much from the server's.
    fn check_ticket(&self, ticket: &Fields<'_>, client: &Principal, client_s: i64) -> Result<()> {
        // Fields of the ticket: 0 flags, 5 time of authentication, 6 start, 7 end.
        let (flags, skew_s) = (ticket.flags(0)?, i64::from(self.skew_s));
        let start_s = ticket.optional(6, Fields::time)?.unwrap_or(ticket.time(5)?);
        if ticket.time(7)? < self.now_s - skew_s {
            Err(Refusal::Expired(client.to_string()))
        } else if (client_s - self.now_s).abs() > skew_s {
            Err(Refusal::Skew(client.to_string(), client_s - self.now_s))
        } else if start_s > self.now_s + skew_s || flags & FLAG_INVALID != 0 {
            Err(Refusal::NotYetValid(client.to_string()))
        } else if client.name == "WELLKNOWN" {
            // Anybody can get one. Source: RFC 8062.
            Err(Refusal::Unsupported("an anonymous ticket"))
        } else {
            Ok(())
        }
    }
}

/// The lowest byte of the client's GSSAPI flags, which are in the authenticator's checksum (field
/// 3).
fn gss_flags(authenticator: &Fields<'_>) -> Result<u8> {
    let checksum = authenticator.fields(3)?;
    match (checksum.integer(0)?, checksum.bytes(1)?.get(GSS_FLAGS_OFFSET)) {
        (GSS_CHECKSUM, Some(flags)) => Ok(*flags),
        _ => Err(Refusal::Malformed),
    }
}
