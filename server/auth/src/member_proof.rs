//! Before a tool sends the superuser's password to an address that it has only guessed, the program
//! there proves that it knows the password's digest already.
//!
//! The tool proves the same first, so that strangers get nothing to guess passwords against. Both proofs
//! name the member and its port, so an impostor can't pass the challenge on to a real member.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;
use zk_protocol::ids::ServerId;

/// Who proves its knowledge.
#[derive(Clone, Copy, Debug)]
pub enum Prover {
    /// In the request.
    Tool,
    /// In the response.
    Member,
}

/// What both sides sign.
#[derive(Clone, Copy, Debug)]
pub struct Challenge {
    /// A random number that the tool chooses.
    pub nonce: u64,
    /// The member that the tool expects.
    pub member: ServerId,
    /// The port of that member's AdminServer.
    pub port: u16,
}

impl Challenge {
    /// The proof, as a text for a URL. `digest` is the superuser's `name:hash`.
    #[must_use]
    pub fn prove(self, prover: Prover, digest: &str) -> String {
        URL_SAFE_NO_PAD.encode(self.mac(prover, digest).finalize().into_bytes())
    }

    /// Checks a proof in constant time.
    #[must_use]
    pub fn accepts(self, prover: Prover, digest: &str, proof: &str) -> bool {
        let bytes = URL_SAFE_NO_PAD.decode(proof).unwrap_or_default();
        self.mac(prover, digest).verify_slice(&bytes).is_ok()
    }

    /// The HMAC over the challenge, with the superuser's digest as its key. It includes the prover,
    /// so that the tool's proof can't be sent back as the member's.
    fn mac(self, prover: Prover, digest: &str) -> Hmac<Sha256> {
        let Challenge { nonce, member, port } = self;
        let prover = match prover {
            Prover::Tool => "tool",
            Prover::Member => "member",
        };
        let mac =
            Hmac::new_from_slice(digest.as_bytes()).expect("a key of HMAC can have any length");
        mac.chain_update(format!("{prover} {nonce} {member} {port}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proof_is_valid_for_one_side_nonce_member_port_and_password() {
        let asked = Challenge { nonce: 1, member: ServerId(2), port: 8080 };
        let accepts = |signed: Challenge, prover, digest| {
            asked.accepts(Prover::Member, "super:a", &signed.prove(prover, digest))
        };
        assert!(accepts(asked, Prover::Member, "super:a"));
        assert!(!accepts(asked, Prover::Tool, "super:a"));
        assert!(!accepts(asked, Prover::Member, "super:b"));
        for other in [
            Challenge { nonce: 2, ..asked },
            Challenge { member: ServerId(3), ..asked },
            Challenge { port: 9090, ..asked },
        ] {
            assert!(!accepts(other, Prover::Member, "super:a"), "{other:?}");
        }
    }
}
