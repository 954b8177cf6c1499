//! Sends the password to no program that merely has a member's port. See [`zk_auth::member_proof`].

use super::{MemberAddress, Target, TargetError};
use zk_admin_api::commands::Proof;
use zk_auth::member_proof::{Challenge, Prover};
use zk_auth::password_hash::PasswordHash;

impl Target {
    /// Makes the program at a guessed address prove that it knows the password's digest. Call this
    /// before the password is sent. An address that the user has named needs no proof, and neither
    /// does one with TLS.
    pub(super) async fn check_member(&self, member: &MemberAddress) -> Result<(), TargetError> {
        let (Some(id), Some(credentials)) = (member.guessed_for, self.proof_for(member)) else {
            return Ok(());
        };
        if member.endpoint.uses_tls {
            return Ok(());
        }
        let unproven = || TargetError::Unproven(member.name.clone());
        let nonce = u64::from_be_bytes(zk_os::random_bytes().map_err(|_| unproven())?);
        let challenge = Challenge { nonce, member: id, port: member.endpoint.address.port };

        // Only the members know their algorithm.
        for algorithm in PasswordHash::ALL {
            let digest = algorithm.id_of(&credentials);
            let path =
                format!("/proof?nonce={nonce}&proof={}", challenge.prove(Prover::Tool, &digest));
            match self.get(member, &path).await {
                Ok(Proof { proof, .. }) if challenge.accepts(Prover::Member, &digest, &proof) => {
                    return Ok(());
                }
                // The member has refused this digest, so try the next algorithm.
                Err(TargetError::Page { status: 403, .. }) => {}
                Ok(_) | Err(TargetError::Page { .. }) => break,
                Err(error) => return Err(error),
            }
        }
        Err(unproven())
    }
}
