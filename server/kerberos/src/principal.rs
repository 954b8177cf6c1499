//! The names of clients and services.

use crate::asn1::{Fields, content};
use crate::refusal::{Refusal, Result};
use der::{Reader, SliceReader, Tag};
use std::fmt;

const PART_BYTES_MAX: usize = 255;
const ODD_NAME: Refusal =
    Refusal::Unsupported("a principal of another form than NAME@REALM and NAME/HOST@REALM");

/// `NAME@REALM` or `NAME/HOST@REALM`. No part contains a separator or a control character, so two
/// principals never have the same text, and the text is safe in a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    pub(crate) name: String,
    pub(crate) host: Option<String>,
    pub(crate) realm: String,
}

impl Principal {
    pub(crate) fn new(components: &[&[u8]], realm: &[u8]) -> Result<Self> {
        let part = |bytes: &[u8]| {
            let is_plain = |text: &&str| {
                (1..=PART_BYTES_MAX).contains(&text.len())
                    && !text.contains(|c: char| c.is_control() || "/@\\".contains(c))
            };
            str::from_utf8(bytes).ok().filter(is_plain).map(str::to_owned).ok_or(ODD_NAME)
        };
        let (name, host) = match components {
            [name] => (part(name)?, None),
            [name, host] => (part(name)?, Some(part(host)?)),
            _ => return Err(ODD_NAME),
        };
        Ok(Principal { name, host, realm: part(realm)? })
    }

    /// Reads a field of the type `Realm`, and the `PrincipalName` that follows it.
    pub(crate) fn decode(fields: &Fields<'_>, realm: usize) -> Result<Self> {
        let list = content(Tag::Sequence, fields.fields(realm + 1)?.encoded(1)?)?;
        let (mut reader, mut components) = (SliceReader::new(list)?, Vec::new());
        while !reader.is_finished() && components.len() <= 2 {
            components.push(content(Tag::GeneralString, reader.tlv_bytes()?)?);
        }
        Self::new(&components, content(Tag::GeneralString, fields.encoded(realm)?)?)
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            Some(host) => write!(f, "{}/{host}@{}", self.name, self.realm),
            None => write!(f, "{}@{}", self.name, self.realm),
        }
    }
}
