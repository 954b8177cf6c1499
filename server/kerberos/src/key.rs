//! Keys of the two ciphers of RFC 3962.

use crate::asn1::{self, Fields};
use crate::cipher::Cipher;
use crate::refusal::{Refusal, Result};
use der::Tag;
use picky_krb::crypto::aes::{self, Aes128CtsHmacSha196, Aes256CtsHmacSha196, AesSize};
use std::fmt;
use subtle::ConstantTimeEq;

impl Cipher {
    fn implementation(self) -> Result<(Box<dyn picky_krb::crypto::Cipher>, AesSize)> {
        match self {
            Cipher::AES_128 => Ok((Box::new(Aes128CtsHmacSha196::new()), AesSize::Aes128)),
            Cipher::AES_256 => Ok((Box::new(Aes256CtsHmacSha196::new()), AesSize::Aes256)),
            _ => Err(Refusal::UnsupportedCipher(self)),
        }
    }

    /// Whether the server implements it.
    #[must_use]
    pub fn is_supported(self) -> bool {
        self.implementation().is_ok()
    }
}

/// Source: RFC 4120 section 7.5.1, RFC 4121 section 2.
#[derive(Clone, Copy)]
pub(crate) enum Usage {
    Ticket = 2,
    Authenticator = 11,
    ApRep = 12,
    AcceptorSeal = 22,
    InitiatorSeal = 24,
}

/// A key of a supported cipher.
#[derive(Clone)]
pub(crate) struct Key {
    cipher: Cipher,
    bytes: Vec<u8>,
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Key").field(&self.cipher).finish()
    }
}

impl Key {
    pub(crate) fn new(cipher: Cipher, bytes: &[u8]) -> Result<Self> {
        let fits = cipher.implementation()?.1.key_length() == bytes.len();
        fits.then(|| Key { cipher, bytes: bytes.to_vec() }).ok_or(Refusal::Malformed)
    }

    /// Another key of the same cipher.
    pub(crate) fn with_bytes(&self, random: &[u8; 32]) -> Self {
        Key { cipher: self.cipher, bytes: random[..self.bytes.len()].to_vec() }
    }

    /// Reads a field of the type `EncryptionKey`.
    pub(crate) fn decode(fields: &Fields<'_>, number: usize) -> Result<Self> {
        let key = fields.fields(number)?;
        Key::new(Cipher(key.integer(0)?), key.bytes(1)?)
    }

    pub(crate) fn encode(&self) -> Result<Vec<u8>> {
        self.encode_with_cipher(1, &self.bytes)
    }

    /// Returns an `EncryptedData`. The cipher takes its confounder from the system's random numbers.
    pub(crate) fn encrypt(&self, usage: Usage, plain: &[u8]) -> Result<Vec<u8>> {
        let encrypted = self.cipher.implementation()?.0.encrypt(&self.bytes, usage as i32, plain);
        self.encode_with_cipher(2, &encrypted.map_err(|_| Refusal::Malformed)?)
    }

    fn encode_with_cipher(&self, number: u32, bytes: &[u8]) -> Result<Vec<u8>> {
        let bytes = asn1::encode(Tag::OctetString, bytes)?;
        asn1::sequence(&[(0, asn1::integer(self.cipher.0)?), (number, bytes)])
    }

    /// `None` if the checksum is wrong. The crate's own `decrypt` compares it in variable time.
    pub(crate) fn decrypt(&self, usage: Usage, encrypted: &[u8]) -> Option<Vec<u8>> {
        let (cipher, _) = self.cipher.implementation().ok()?;
        let parts = cipher.decrypt_no_checksum(&self.bytes, usage as i32, encrypted).ok()?;
        let covered = [&parts.confounder[..], &parts.plaintext].concat();
        let expected = cipher.encryption_checksum(&self.bytes, usage as i32, &covered).ok()?;
        bool::from(expected.ct_eq(&parts.checksum)).then_some(parts.plaintext)
    }

    pub(crate) fn checksum(&self, usage: Usage, bytes: &[u8]) -> Result<Vec<u8>> {
        let (_, size) = self.cipher.implementation()?;
        aes::checksum_sha_aes(&self.bytes, usage as i32, bytes, &size)
            .map_err(|_| Refusal::Malformed)
    }
}
