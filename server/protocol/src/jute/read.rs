//! Reads jute's primitives.

use super::{Record, text};
use bytes::Bytes;
use std::borrow::Cow;

/// Why a record can't be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JuteError {
    /// The record is incomplete.
    #[error("the record ends early: {wanted} more bytes expected, {left} left")]
    EndOfInput {
        /// Bytes that the next field needs.
        wanted: usize,
        /// Bytes left.
        left: usize,
    },
    /// A length below -1, or null (-1) where it is not allowed.
    #[error("invalid length {0}")]
    BadLength(i32),
    /// A field has an invalid value.
    #[error("{what} can't be {value}")]
    BadValue {
        /// The field.
        what: &'static str,
        /// The value.
        value: i64,
    },
}

/// A cursor over bytes. Every successful read moves it past the returned value.
#[derive(Debug, Clone)]
pub struct Reader<'a> {
    rest: &'a [u8],
    /// The buffer that contains `rest`, if values may share it.
    shared: Option<&'a Bytes>,
}

impl<'a> Reader<'a> {
    /// A cursor at the start of `bytes`.
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Self {
        Reader { rest: bytes, shared: None }
    }

    /// A cursor whose [`Reader::bytes_or_null`] does not copy. Each such value keeps all of `bytes`
    /// in memory.
    #[must_use]
    pub fn sharing(bytes: &'a Bytes) -> Self {
        Reader { rest: bytes, shared: Some(bytes) }
    }

    /// The bytes not read yet.
    #[must_use]
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Whether no bytes are left.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// The next `len` bytes.
    ///
    /// # Errors
    /// [`JuteError::EndOfInput`] if fewer are left.
    #[inline]
    pub fn take(&mut self, len: usize) -> Result<&'a [u8], JuteError> {
        let Some((head, rest)) = self.rest.split_at_checked(len) else {
            return Err(JuteError::EndOfInput { wanted: len, left: self.rest.len() });
        };
        self.rest = rest;
        Ok(head)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], JuteError> {
        let mut array = [0; N];
        array.copy_from_slice(self.take(N)?);
        Ok(array)
    }

    /// One byte.
    ///
    /// # Errors
    /// [`JuteError::EndOfInput`].
    pub fn byte(&mut self) -> Result<u8, JuteError> {
        Ok(self.array::<1>()?[0])
    }

    /// One byte, true unless it is 0, as Java's `DataInput.readBoolean`.
    ///
    /// # Errors
    /// [`JuteError::EndOfInput`].
    pub fn boolean(&mut self) -> Result<bool, JuteError> {
        Ok(self.byte()? != 0)
    }

    /// Four bytes.
    ///
    /// # Errors
    /// [`JuteError::EndOfInput`].
    #[inline]
    pub fn int(&mut self) -> Result<i32, JuteError> {
        Ok(i32::from_be_bytes(self.array()?))
    }

    /// Eight bytes.
    ///
    /// # Errors
    /// [`JuteError::EndOfInput`].
    #[inline]
    pub fn long(&mut self) -> Result<i64, JuteError> {
        Ok(i64::from_be_bytes(self.array()?))
    }

    /// A buffer, `None` for null (length -1).
    ///
    /// # Errors
    /// [`JuteError`] if the length is below -1 or exceeds the rest.
    #[inline]
    pub fn buffer_or_null(&mut self) -> Result<Option<&'a [u8]>, JuteError> {
        match self.int()? {
            -1 => Ok(None),
            len => {
                let len = usize::try_from(len).map_err(|_| JuteError::BadLength(len))?;
                self.take(len).map(Some)
            }
        }
    }

    /// A buffer that outlives the reader, `None` for null.
    ///
    /// # Errors
    /// As [`Reader::buffer_or_null`].
    pub fn bytes_or_null(&mut self) -> Result<Option<Bytes>, JuteError> {
        Ok(self.buffer_or_null()?.map(|bytes| self.share_or_copy(bytes)))
    }

    /// The next `len` bytes, as a value that outlives the reader. They are copied unless the reader
    /// was created by [`Reader::sharing`].
    ///
    /// # Errors
    /// [`JuteError::EndOfInput`].
    pub fn take_bytes(&mut self, len: usize) -> Result<Bytes, JuteError> {
        self.take(len).map(|bytes| self.share_or_copy(bytes))
    }

    /// Turns a part of the input into an owned value. It is copied unless the reader was created by
    /// [`Reader::sharing`].
    fn share_or_copy(&self, bytes: &[u8]) -> Bytes {
        match self.shared {
            Some(shared) => shared.slice_ref(bytes),
            None => Bytes::copy_from_slice(bytes),
        }
    }

    /// A cursor over the content of a buffer.
    ///
    /// # Errors
    /// As [`Reader::buffer_or_null`].
    pub(crate) fn nested(&mut self) -> Result<Self, JuteError> {
        Ok(Reader::new(self.buffer()?))
    }

    /// A buffer, empty for null.
    ///
    /// # Errors
    /// As [`Reader::buffer_or_null`].
    #[inline]
    pub fn buffer(&mut self) -> Result<&'a [u8], JuteError> {
        Ok(self.buffer_or_null()?.unwrap_or_default())
    }

    /// A string, empty for null. It is copied only if it is not UTF-8: invalid bytes become U+FFFD,
    /// as in Java.
    ///
    /// # Errors
    /// As [`Reader::buffer_or_null`].
    #[inline(always)]
    pub fn text(&mut self) -> Result<Cow<'a, str>, JuteError> {
        Ok(text(self.buffer()?))
    }

    /// A copy of [`Reader::text`].
    ///
    /// # Errors
    /// As [`Reader::buffer_or_null`].
    pub fn string(&mut self) -> Result<String, JuteError> {
        Ok(self.text()?.into_owned())
    }

    /// A string, `None` for null.
    ///
    /// # Errors
    /// As [`Reader::buffer_or_null`].
    pub fn string_or_null(&mut self) -> Result<Option<String>, JuteError> {
        Ok(self.buffer_or_null()?.map(|bytes| text(bytes).into_owned()))
    }

    /// A vector's count, 0 for null (-1) and below. Source: `BinaryInputArchive.java` BinaryIndex.
    /// The count may exceed the input, so don't allocate memory by it.
    ///
    /// # Errors
    /// [`JuteError::EndOfInput`].
    pub fn count(&mut self) -> Result<usize, JuteError> {
        Ok(usize::try_from(self.int()?).unwrap_or(0))
    }

    /// A vector of records, empty for null.
    ///
    /// # Errors
    /// As [`Record::read`].
    pub fn vector<R: Record>(&mut self) -> Result<Vec<R>, JuteError> {
        let count = self.count()?;
        let mut items = Vec::new();
        for _ in 0..count {
            items.push(R::read(self)?);
        }
        Ok(items)
    }

    /// A vector of strings, empty for null.
    ///
    /// # Errors
    /// As [`Reader::string`].
    pub fn strings(&mut self) -> Result<Vec<String>, JuteError> {
        let count = self.count()?;
        let mut items = Vec::new();
        for _ in 0..count {
            items.push(self.string()?);
        }
        Ok(items)
    }
}
