//! The keys of a service. Source: MIT Kerberos, "Keytab file format", version 2.

use crate::asn1::Fields;
use crate::cipher::Cipher;
use crate::key::{Key, Usage};
use crate::{Principal, Refusal};
use std::cmp::Reverse;

/// Bounds the work for a stranger's ticket.
const KEYS_TRIED_MAX: usize = 3;

/// What is wrong with a keytab.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeytabError {
    /// It has another format, or ends within an entry.
    #[error("is not a complete keytab")]
    Malformed,
    /// No login could succeed with it.
    #[error("has no AES key for the principal {0}")]
    NoKey(String),
}

/// One key of a principal.
#[derive(Clone, Debug)]
pub struct KeytabEntry {
    /// The service.
    pub principal: Principal,
    /// The key version number.
    pub version: u32,
    /// The encryption type.
    pub cipher: Cipher,
    /// `None` if the cipher is not supported.
    key: Option<Key>,
}

/// The keys of the principals that the server accepts tickets for.
#[derive(Clone, Debug, Default)]
pub struct Keytab {
    /// In the order of the file.
    pub entries: Vec<KeytabEntry>,
}

impl Keytab {
    /// Reads the keys of `principal`. Its realm is optional, and `*` stands for all principals.
    ///
    /// # Errors
    /// [`KeytabError`] unless the file has a usable key.
    pub fn parse(bytes: &[u8], principal: &str) -> Result<Self, KeytabError> {
        let mut entries = read_entries(bytes).ok_or(KeytabError::Malformed)?;
        entries.retain(|entry| {
            let name = entry.principal.to_string();
            let forms = ["*", &name, name.split('@').next().unwrap_or_default()];
            forms.iter().any(|form| form.eq_ignore_ascii_case(principal))
        });
        if entries.iter().all(|entry| entry.key.is_none()) {
            return Err(KeytabError::NoKey(principal.to_owned()));
        }
        Ok(Keytab { entries })
    }

    /// The realm of all keys. `None` if they have several.
    pub(crate) fn realm(&self) -> Option<&str> {
        let mut realms = self.entries.iter().map(|entry| entry.principal.realm.as_str());
        realms.next().filter(|first| realms.all(|realm| realm == *first))
    }

    /// Returns the principal whose key decrypts a ticket, and the decrypted part.
    ///
    /// Anybody can change the name and the version in a ticket, so they only select keys. Active
    /// Directory ignores the case of names, and its keytabs often have a wrong version. An account's
    /// aliases have the same key, and Java accepts them too. Source: `ServiceCreds.java` getEKeys.
    pub(crate) fn decrypt(&self, ticket: &Fields<'_>) -> Result<(&Principal, Vec<u8>), Refusal> {
        // Fields of the ticket: 1 and 2 service, 3 encrypted part (0 cipher, 1 key version, 2
        // bytes).
        let service = Principal::decode(ticket, 1)?.to_string();
        let part = ticket.fields(3)?;
        let (cipher, encrypted) = (Cipher(part.integer(0)?), part.bytes(2)?);
        let version = part.optional(1, Fields::integer)?;

        let is_named =
            |entry: &&KeytabEntry| entry.principal.to_string().eq_ignore_ascii_case(&service);
        let mut entries: Vec<_> = self.entries.iter().filter(is_named).collect();
        let is_known = !entries.is_empty();
        if !is_known {
            entries.extend(&self.entries);
        }
        entries.retain(|entry| entry.cipher == cipher);
        // Old tools write only the lowest 8 bits.
        let fits =
            |entry: &KeytabEntry| version.is_none_or(|wanted| wanted as u8 == entry.version as u8);
        entries.sort_by_key(|entry| Reverse((fits(entry), entry.version)));

        let decrypted = entries.iter().take(KEYS_TRIED_MAX).find_map(|entry| {
            Some((&entry.principal, entry.key.as_ref()?.decrypt(Usage::Ticket, encrypted)?))
        });
        decrypted.ok_or_else(|| match (entries.first(), version) {
            _ if !is_known => Refusal::UnknownPrincipal(service),
            _ if !cipher.is_supported() => Refusal::UnsupportedCipher(cipher),
            (None, _) => Refusal::MissingCipher(service, cipher),
            (Some(newest), Some(ticket)) if !fits(newest) => {
                Refusal::KeyVersion { service, ticket, keytab: newest.version }
            }
            _ => Refusal::WrongKey(service),
        })
    }
}

/// Parses a keytab, which begins with the bytes 5 and 2. `None` if it is malformed or incomplete.
fn read_entries(bytes: &[u8]) -> Option<Vec<KeytabEntry>> {
    let (mut rest, mut entries) = (bytes.strip_prefix(&[5, 2])?, Vec::new());
    while !rest.is_empty() {
        let length = take_number(&mut rest, 4)? as i32;
        let record = &mut rest.split_off(..length.unsigned_abs() as usize)?;
        match length {
            0 => break,
            // A deleted entry.
            ..0 => continue,
            1.. => {}
        }

        let (count, realm) = (take_number(record, 2)?, take_counted_bytes(record)?);
        let components =
            (0..count).map(|_| take_counted_bytes(record)).collect::<Option<Vec<_>>>()?;
        let _name_type_and_time = record.split_off(..8)?;
        let short_version = take_number(record, 1)?;
        let cipher = Cipher(take_number(record, 2)?);
        let key = Key::new(cipher, take_counted_bytes(record)?).ok();
        let version =
            take_number(record, 4).filter(|version| *version != 0).unwrap_or(short_version);
        // A machine's keytab can have names of other forms, for other services.
        if let Ok(principal) = Principal::new(&components, realm) {
            entries.push(KeytabEntry { principal, version, cipher, key });
        }
    }
    Some(entries)
}

/// Removes a big-endian number of `bytes` bytes from the start of `rest`.
fn take_number(rest: &mut &[u8], bytes: usize) -> Option<u32> {
    Some(rest.split_off(..bytes)?.iter().fold(0, |high, low| high << 8 | u32::from(*low)))
}

/// Removes a length of two bytes from the start of `rest`, and then as many bytes.
fn take_counted_bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = take_number(rest, 2)?;
    rest.split_off(..length as usize)
}
