//! The messages of one login. Source: RFC 4752 section 3.2, RFC 4121 section 4.
//!
//! | client | server |
//! | --- | --- |
//! | ticket and authenticator | the proof of its own identity, if the client asks for it |
//! | after such a proof, an empty token | offers to continue without a security layer |
//! | accepts | no token |

use crate::Principal;
use crate::acceptor::{Acceptor, Context, Randomness};
use crate::asn1::{self, Message};
use crate::key::{Key, Usage};
use crate::refusal::{Refusal, Result};
use subtle::ConstantTimeEq;

/// Active Directory's tickets have up to 64 KiB, and a client may delegate a second one.
const TOKEN_BYTES_MAX: usize = 160 << 10;
/// The object identifier 1.2.840.113554.1.2.2.
pub(crate) const MECHANISM: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02";
pub(crate) const AP_REQ_ID: &[u8] = &[1, 0];
const AP_REP_ID: &[u8] = &[2, 0];
/// The security layer "none", and its buffer size.
pub(crate) const NO_LAYER: [u8; 4] = [1, 0, 0, 0];

const SENT_BY_ACCEPTOR: u8 = 1;
const SEALED: u8 = 2;
const ACCEPTOR_SUBKEY: u8 = 4;

/// Whether a client's first token is one of GSSAPI. ZooKeeper's clients do not name their mechanism.
#[must_use]
pub fn is_initial_token(token: &[u8]) -> bool {
    // The DER tag `[APPLICATION 0]`. Source: RFC 2743 section 3.1.
    token.first() == Some(&0x60)
}

/// The reply to a client's token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// A token that the client must answer.
    Challenge(Vec<u8>),
    /// The client is authenticated.
    Authenticated {
        /// The name in its ticket.
        principal: Principal,
        /// Its name in access lists.
        identity: String,
    },
}

/// One login on one connection.
pub struct Exchange(State);

enum State {
    New(Randomness),
    ServerProven(Context),
    Offered(Context),
    Finished,
}

impl std::fmt::Debug for Exchange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Exchange").finish_non_exhaustive()
    }
}

impl Exchange {
    /// Starts a login.
    #[must_use]
    pub fn new(random: Randomness) -> Self {
        Exchange(State::New(random))
    }

    /// Whether the client has a challenge to answer.
    #[must_use]
    pub fn awaits_response(&self) -> bool {
        matches!(self.0, State::ServerProven(_) | State::Offered(_))
    }

    /// Handles a client's token.
    ///
    /// # Errors
    /// [`Refusal`], after which the login is finished.
    pub fn respond(&mut self, acceptor: &Acceptor<'_>, token: &[u8]) -> Result<Reply> {
        match std::mem::replace(&mut self.0, State::Finished) {
            _ if token.len() > TOKEN_BYTES_MAX => {
                Err(Refusal::Unsupported("a token above 160 KiB"))
            }
            State::New(random) => {
                let inner = asn1::content(Message::GssToken.tag(), token)?.strip_prefix(MECHANISM);
                let inner =
                    inner.ok_or(Refusal::Unsupported("another mechanism than Kerberos 5"))?;
                let request = inner.strip_prefix(AP_REQ_ID).ok_or(Refusal::Malformed)?;
                match acceptor.accept(request, &random)? {
                    (context, None) => self.offer(context),
                    (context, Some(proof)) => {
                        self.0 = State::ServerProven(context);
                        frame(AP_REP_ID, &proof).map(Reply::Challenge)
                    }
                }
            }
            State::ServerProven(context) if token.is_empty() => self.offer(context),
            State::ServerProven(_) => Err(Refusal::Malformed),
            State::Offered(Context { client, identity, key, .. }) => {
                match unwrap(&key, token).as_deref() {
                    // The layer "none" (1) and three bytes of buffer size. The rest is the
                    // identity that the client asks for, which is ignored: only its ticket counts.
                    Some([1, _, _, _, ..]) => {
                        Ok(Reply::Authenticated { principal: client, identity })
                    }
                    Some(_) => Err(Refusal::Unsupported("a SASL security layer")),
                    None => Err(Refusal::NoProof(client.to_string())),
                }
            }
            State::Finished => Err(Refusal::Finished),
        }
    }

    /// The challenge that offers to continue without a security layer. The login then awaits the
    /// answer.
    fn offer(&mut self, context: Context) -> Result<Reply> {
        let flags = SENT_BY_ACCEPTOR | if context.is_mutual { ACCEPTOR_SUBKEY } else { 0 };
        let offer = wrap(&context.key, Usage::AcceptorSeal, flags, context.sequence, &NO_LAYER)?;
        self.0 = State::Offered(context);
        Ok(Reply::Challenge(offer))
    }
}

/// Puts a Kerberos message into a GSSAPI token. `token_id` says which message it is.
pub(crate) fn frame(token_id: &[u8], message: &[u8]) -> Result<Vec<u8>> {
    asn1::encode(Message::GssToken.tag(), &[MECHANISM, token_id, message].concat())
}

/// A Wrap token without confidentiality.
pub(crate) fn wrap(
    key: &Key,
    usage: Usage,
    flags: u8,
    sequence: u32,
    data: &[u8],
) -> Result<Vec<u8>> {
    // The token id 05 04, the flags, a filler, EC and RRC, and the sequence number. EC is 0 for
    // the checksum, and then gets the checksum's length. Source: RFC 4121 section 4.2.6.2.
    let mut header = [[5, 4, flags, 0xff, 0, 0, 0, 0], u64::from(sequence).to_be_bytes()].concat();
    let checksum = key.checksum(usage, &[data, &header].concat())?;
    header[5] = checksum.len() as u8;
    Ok([&header, data, &checksum].concat())
}

/// The data in a client's Wrap token, if the token is authentic.
fn unwrap(key: &Key, token: &[u8]) -> Option<Vec<u8>> {
    let (header, body) = token.split_first_chunk::<16>()?;
    let (mut header, mut body) = (*header, body.to_vec());
    // The id of a Wrap token, its flags and a filler.
    let [5, 4, flags, 0xff, ..] = header else {
        return None;
    };

    // The fields EC (extra count) and RRC (right rotation count).
    let extra = usize::from(u16::from_be_bytes([header[4], header[5]]));
    let rotation = usize::from(u16::from_be_bytes([header[6], header[7]]));
    let rotation = rotation.checked_rem(body.len())?;
    body.rotate_left(rotation);

    if flags & SEALED != 0 {
        header[6..8].fill(0);
        let plain = key.decrypt(Usage::InitiatorSeal, &body)?;
        let padded = plain.strip_suffix(&header)?;
        return Some(padded[..padded.len().checked_sub(extra)?].to_vec());
    }

    header[4..8].fill(0);
    let (data, checksum) = body.split_at(body.len().checked_sub(key.checksum_bytes().ok()?)?);
    let expected = key.checksum(Usage::InitiatorSeal, &[data, &header].concat()).ok()?;
    bool::from(expected.ct_eq(checksum)).then(|| data.to_vec())
}
