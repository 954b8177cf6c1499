//! Writes jute's primitives.

use super::Record;

/// A growing buffer of jute's primitives.
#[derive(Debug, Default, Clone)]
pub struct Writer {
    bytes: Vec<u8>,
}

/// Converts a length to jute's int. It fits, because `jute.maxbuffer` bounds requests, data and
/// names far below 2 GiB.
fn length(len: usize) -> i32 {
    i32::try_from(len).expect("every caller bounds lengths far below 2 GiB")
}

impl Writer {
    /// An empty writer.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// A writer that appends to `bytes`.
    #[must_use]
    pub fn append_to(bytes: Vec<u8>) -> Self {
        Writer { bytes }
    }

    /// The number of bytes written.
    #[must_use]
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Whether nothing has been written.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// The bytes written.
    #[must_use]
    pub fn as_slice(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the bytes written.
    #[must_use]
    pub fn into_vec(self) -> Vec<u8> {
        self.bytes
    }

    /// Removes everything after the first `len` bytes.
    pub fn truncate(&mut self, len: usize) {
        self.bytes.truncate(len);
    }

    /// Allocates memory for `len` more bytes.
    pub fn reserve(&mut self, len: usize) {
        self.bytes.reserve(len);
    }

    /// Removes the first `len` bytes, or all if there are fewer.
    pub fn remove_first(&mut self, len: usize) {
        self.bytes.drain(..len.min(self.bytes.len()));
    }

    /// Overwrites the four bytes at `at`, for a length that is known only afterwards.
    ///
    /// # Panics
    /// If there are fewer than four bytes at `at`.
    pub fn set_int(&mut self, at: usize, value: i32) {
        self.bytes[at..at + 4].copy_from_slice(&value.to_be_bytes());
    }

    /// As [`Writer::set_int`], for the length of a buffer.
    pub fn set_length(&mut self, at: usize, len: usize) {
        self.set_int(at, length(len));
    }

    /// Bytes without a length.
    #[inline]
    pub fn raw(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Several fields without lengths. If their sizes are constant, this checks the capacity once.
    #[inline(always)]
    pub(crate) fn fields<const N: usize>(&mut self, fields: [&[u8]; N]) {
        let start = self.len();
        let len: usize = fields.iter().map(|field| field.len()).sum();
        self.bytes.extend(std::iter::repeat_n(0, len));
        let mut rest = &mut self.bytes[start..][..len];
        for field in fields {
            let place;
            (place, rest) = rest.split_at_mut(field.len());
            place.copy_from_slice(field);
        }
    }

    /// One byte.
    pub fn byte(&mut self, value: u8) {
        self.bytes.push(value);
    }

    /// One byte, 1 or 0.
    pub fn boolean(&mut self, value: bool) {
        self.bytes.push(u8::from(value));
    }

    /// Four bytes.
    #[inline]
    pub fn int(&mut self, value: i32) {
        self.raw(&value.to_be_bytes());
    }

    /// Eight bytes.
    #[inline]
    pub fn long(&mut self, value: i64) {
        self.raw(&value.to_be_bytes());
    }

    /// A buffer, after its length.
    #[inline]
    pub fn buffer(&mut self, bytes: &[u8]) {
        self.int(length(bytes.len()));
        self.raw(bytes);
    }

    /// A buffer with what `write` appends.
    pub fn nested(&mut self, write: impl FnOnce(&mut Self)) {
        let length_at = self.len();
        self.int(0);
        let start = self.len();
        write(self);
        self.set_length(length_at, self.len() - start);
    }

    /// A buffer, or -1 for null.
    #[inline]
    pub fn buffer_or_null(&mut self, bytes: Option<&[u8]>) {
        match bytes {
            Some(bytes) => self.buffer(bytes),
            None => self.int(-1),
        }
    }

    /// A string, after its length in bytes.
    #[inline]
    pub fn string(&mut self, text: &str) {
        self.buffer(text.as_bytes());
    }

    /// A string, or -1 for null.
    pub fn string_or_null(&mut self, text: Option<&str>) {
        self.buffer_or_null(text.map(str::as_bytes));
    }

    /// A vector's count.
    pub fn count(&mut self, count: usize) {
        self.int(length(count));
    }

    /// A vector of records.
    pub fn vector<R: Record>(&mut self, items: &[R]) {
        self.count(items.len());
        for item in items {
            item.write(self);
        }
    }

    /// A vector of strings.
    pub fn strings<S: AsRef<str>>(&mut self, items: &[S]) {
        self.count(items.len());
        for item in items {
            self.string(item.as_ref());
        }
    }
}
