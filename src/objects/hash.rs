//! Short hashes for detecting changes.

use crate::hex::hexadecimal;
use sha2::{Digest, Sha256};

/// The first 64 bits of SHA-256, in hexadecimal. That is short enough for people to compare.
pub(crate) fn short_hash(bytes: &[u8]) -> String {
    hexadecimal(&Sha256::digest(bytes)[..8])
}
