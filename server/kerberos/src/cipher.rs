//! The numbers and names of encryption types.

use std::fmt;

/// The number of an encryption type. It is displayed as by `klist -e`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cipher(pub(crate) u32);

impl Cipher {
    // Source: RFC 3962 section 7.
    pub(crate) const AES_128: Self = Cipher(17);
    pub(crate) const AES_256: Self = Cipher(18);
    // Source: RFC 8009 section 7.
    pub(crate) const AES_128_SHA2: Self = Cipher(19);
    pub(crate) const AES_256_SHA2: Self = Cipher(20);
}

impl fmt::Display for Cipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.0 {
            1 => "des-cbc-crc",
            3 => "des-cbc-md5",
            16 => "des3-cbc-sha1",
            17 => "aes128-cts-hmac-sha1-96",
            18 => "aes256-cts-hmac-sha1-96",
            19 => "aes128-cts-hmac-sha256-128",
            20 => "aes256-cts-hmac-sha384-192",
            23 => "arcfour-hmac",
            25 => "camellia128-cts-cmac",
            26 => "camellia256-cts-cmac",
            other => return write!(f, "etype {other}"),
        })
    }
}
