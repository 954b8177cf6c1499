//! Kerberos messages are sequences of numbered fields (RFC 4120 section 5). Reading them neither
//! recurses nor allocates.

use crate::refusal::{Refusal, Result};
use der::asn1::{AnyRef, GeneralizedTime};
use der::{Decode, Encode, Reader, SliceReader, Tag, TagNumber, Tagged};

/// The application tags of messages.
#[derive(Clone, Copy)]
pub(crate) enum Message {
    GssToken = 0,
    Ticket = 1,
    Authenticator = 2,
    EncTicketPart = 3,
    ApReq = 14,
    ApRep = 15,
    EncApRepPart = 27,
}

impl Message {
    pub(crate) fn tag(self) -> Tag {
        TagNumber(self as u32).application(true)
    }

    pub(crate) fn decode(self, bytes: &[u8]) -> Result<Fields<'_>> {
        Fields::decode(content(self.tag(), bytes)?)
    }

    pub(crate) fn encode(self, fields: &[(u32, Vec<u8>)]) -> Result<Vec<u8>> {
        encode(self.tag(), &sequence(fields)?)
    }
}

/// The encoded fields of a sequence, by their numbers. `EncTicketPart` has the most.
pub(crate) struct Fields<'a>([Option<&'a [u8]>; 11]);

impl<'a> Fields<'a> {
    /// Splits a sequence into its fields. A repeated or unexpected field number is malformed.
    fn decode(bytes: &'a [u8]) -> Result<Self> {
        let mut fields = Fields(Default::default());
        let mut reader = SliceReader::new(content(Tag::Sequence, bytes)?)?;
        while !reader.is_finished() {
            let field = AnyRef::decode(&mut reader)?;
            match fields.0.get_mut(field.tag().number().value() as usize) {
                Some(slot @ None) if field.tag().is_context_specific() => {
                    *slot = Some(field.value());
                }
                _ => return Err(Refusal::Malformed),
            }
        }
        Ok(fields)
    }

    /// Reads the field with `read`. `None` if the sequence lacks the field.
    pub(crate) fn optional<T>(
        &self,
        number: usize,
        read: impl FnOnce(&Self, usize) -> Result<T>,
    ) -> Result<Option<T>> {
        self.0[number].map(|_| read(self, number)).transpose()
    }

    /// The DER encoding of a required field.
    pub(crate) fn encoded(&self, number: usize) -> Result<&'a [u8]> {
        self.0[number].ok_or(Refusal::Malformed)
    }

    pub(crate) fn fields(&self, number: usize) -> Result<Self> {
        Self::decode(self.encoded(number)?)
    }

    pub(crate) fn bytes(&self, number: usize) -> Result<&'a [u8]> {
        content(Tag::OctetString, self.encoded(number)?)
    }

    /// Reads an integer field as 32 bits: some implementations encode large unsigned numbers as
    /// negative ones.
    pub(crate) fn integer(&self, number: usize) -> Result<u32> {
        Ok(i64::from_der(self.encoded(number)?)? as u32)
    }

    /// Seconds since 1970.
    pub(crate) fn time(&self, number: usize) -> Result<i64> {
        Ok(GeneralizedTime::from_der(self.encoded(number)?)?.to_unix_duration().as_secs() as i64)
    }

    /// Reads the first 32 bits of a bit string. Flag 0 is the highest bit.
    pub(crate) fn flags(&self, number: usize) -> Result<u32> {
        let bytes = content(Tag::BitString, self.encoded(number)?)?;
        // Byte 0 only counts the unused bits.
        Ok(u32::from_be_bytes([1, 2, 3, 4].map(|at| bytes.get(at).copied().unwrap_or(0))))
    }
}

/// The content of a value that has this tag.
pub(crate) fn content(tag: Tag, bytes: &[u8]) -> Result<&[u8]> {
    let value = AnyRef::from_der(bytes)?;
    (value.tag() == tag).then_some(value.value()).ok_or(Refusal::Malformed)
}

pub(crate) fn encode(tag: Tag, content: &[u8]) -> Result<Vec<u8>> {
    Ok(AnyRef::new(tag, content)?.to_der()?)
}

pub(crate) fn integer(value: u32) -> Result<Vec<u8>> {
    Ok(value.to_der()?)
}

pub(crate) fn time(seconds: i64) -> Result<Vec<u8>> {
    let since_1970 = std::time::Duration::from_secs(seconds as u64);
    Ok(GeneralizedTime::from_unix_duration(since_1970)?.to_der()?)
}

/// Encodes a sequence from pairs of a field's number and its encoded value.
pub(crate) fn sequence(fields: &[(u32, Vec<u8>)]) -> Result<Vec<u8>> {
    let mut content = Vec::new();
    for (number, field) in fields {
        content.extend(encode(TagNumber(*number).context_specific(true), field)?);
    }
    encode(Tag::Sequence, &content)
}
