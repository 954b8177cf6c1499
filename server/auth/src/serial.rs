//! Serial numbers that bind a user's certificate to its password. A new password revokes all
//! certificates of the old one, and no list of them is needed.
//!
//! A number has [`MARKER`], a salt, and a hash of the salt and the password. These are the 20 bytes
//! that RFC 5280, 4.1.2.2 allows.

use sha2::{Digest as _, Sha256};

/// Begins such a number. Its first byte keeps the number positive and its length constant.
pub const MARKER: &[u8] = b"zkpw";
const HASH_BYTES: usize = 10;

/// Random bytes that make a serial number unique.
pub type Salt = [u8; 6];

/// The serial number of a certificate that is valid while its user has this password.
#[must_use]
pub fn for_password(password: &str, salt: Salt) -> Vec<u8> {
    let hash = Sha256::new().chain_update(salt).chain_update(password).finalize();
    [MARKER, &salt, &hash[..HASH_BYTES]].concat()
}

/// Whether the serial number was made for this password. `None` if it is bound to no password.
#[must_use]
pub fn matches(serial: &[u8], password: &str) -> Option<bool> {
    let salt = serial.strip_prefix(MARKER)?.first_chunk()?;
    Some(serial == for_password(password, *salt))
}
