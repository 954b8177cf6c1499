//! Keys of the AES ciphers: with SHA-1 (RFC 3962), and with SHA-2 (RFC 8009).

use crate::aes_sha2::{AesSha2, Confounder};
use crate::asn1::{self, Fields};
use crate::cipher::Cipher;
use crate::refusal::{Refusal, Result};
use der::Tag;
use picky_krb::crypto::aes::{self, Aes128CtsHmacSha196, Aes256CtsHmacSha196, AesSize};
use std::fmt;
use subtle::ConstantTimeEq;

enum Implementation {
    Sha1(Box<dyn picky_krb::crypto::Cipher>, AesSize),
    Sha2(AesSha2),
}

impl Cipher {
    fn implementation(self) -> Result<Implementation> {
        use Implementation::{Sha1, Sha2};
        match self {
            Cipher::AES_128 => Ok(Sha1(Box::new(Aes128CtsHmacSha196::new()), AesSize::Aes128)),
            Cipher::AES_256 => Ok(Sha1(Box::new(Aes256CtsHmacSha196::new()), AesSize::Aes256)),
            Cipher::AES_128_SHA2 => Ok(Sha2(AesSha2::Aes128Sha256)),
            Cipher::AES_256_SHA2 => Ok(Sha2(AesSha2::Aes256Sha384)),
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
        let key_bytes = match cipher.implementation()? {
            Implementation::Sha1(_, size) => size.key_length(),
            Implementation::Sha2(sha2) => sha2.key_bytes(),
        };
        if bytes.len() != key_bytes {
            return Err(Refusal::Malformed);
        }
        Ok(Key { cipher, bytes: bytes.to_vec() })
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

    /// The key as an `EncryptionKey`.
    pub(crate) fn encode(&self) -> Result<Vec<u8>> {
        self.encode_with_cipher(1, &self.bytes)
    }

    /// Returns an `EncryptedData`. `picky-krb` takes its own confounder from the system's random numbers.
    pub(crate) fn encrypt(
        &self,
        usage: Usage,
        confounder: &Confounder,
        plain: &[u8],
    ) -> Result<Vec<u8>> {
        let encrypted = match self.cipher.implementation()? {
            Implementation::Sha1(sha1, _) => sha1.encrypt(&self.bytes, usage as i32, plain).ok(),
            Implementation::Sha2(sha2) => {
                sha2.encrypt(&self.bytes, usage as u32, confounder, plain)
            }
        };
        self.encode_with_cipher(2, &encrypted.ok_or(Refusal::Malformed)?)
    }

    /// A sequence with the cipher's number in field 0, and `bytes` in the field `number`.
    fn encode_with_cipher(&self, number: u32, bytes: &[u8]) -> Result<Vec<u8>> {
        let bytes = asn1::encode(Tag::OctetString, bytes)?;
        asn1::sequence(&[(0, asn1::integer(self.cipher.0)?), (number, bytes)])
    }

    /// `None` if the checksum is wrong.
    pub(crate) fn decrypt(&self, usage: Usage, encrypted: &[u8]) -> Option<Vec<u8>> {
        match self.cipher.implementation().ok()? {
            // The crate's own `decrypt` compares the checksum in variable time.
            Implementation::Sha1(sha1, _) => {
                let parts = sha1.decrypt_no_checksum(&self.bytes, usage as i32, encrypted).ok()?;
                let covered = [&parts.confounder[..], &parts.plaintext].concat();
                let expected =
                    sha1.encryption_checksum(&self.bytes, usage as i32, &covered).ok()?;
                bool::from(expected.ct_eq(&parts.checksum)).then_some(parts.plaintext)
            }
            Implementation::Sha2(sha2) => sha2.decrypt(&self.bytes, usage as u32, encrypted),
        }
    }

    pub(crate) fn checksum(&self, usage: Usage, bytes: &[u8]) -> Result<Vec<u8>> {
        match self.cipher.implementation()? {
            Implementation::Sha1(_, size) => {
                aes::checksum_sha_aes(&self.bytes, usage as i32, bytes, &size)
                    .map_err(|_| Refusal::Malformed)
            }
            Implementation::Sha2(sha2) => Ok(sha2.checksum(&self.bytes, usage as u32, bytes)),
        }
    }

    pub(crate) fn checksum_bytes(&self) -> Result<usize> {
        Ok(match self.cipher.implementation()? {
            Implementation::Sha1(..) => aes::AES_MAC_SIZE,
            Implementation::Sha2(sha2) => sha2.checksum_bytes(),
        })
    }
}
