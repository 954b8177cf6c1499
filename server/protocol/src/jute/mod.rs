//! Jute, ZooKeeper's serialization format: big-endian integers, strings and buffers after a
//! four-byte length (-1 is null), vectors after a four-byte count.
//! Source: `BinaryInputArchive.java`, `BinaryOutputArchive.java`.
//!
//! Reading never panics or recurses, and its allocations are bounded by the input's length.

mod read;
mod text;
mod write;

pub use read::{JuteError, Reader};
pub use text::text;
pub use write::Writer;

/// A record with one binary form, read and written field by field.
pub trait Record: Sized {
    /// Reads the record from the front of `input`.
    ///
    /// # Errors
    /// [`JuteError`] if the record is incomplete or invalid.
    fn read(input: &mut Reader<'_>) -> Result<Self, JuteError>;

    /// Appends the record's bytes to `out`.
    fn write(&self, out: &mut Writer);

    /// The bytes that [`Record::to_vec`] allocates in advance. The record may be longer.
    fn size_hint(&self) -> usize {
        0
    }

    /// Encodes the record.
    #[must_use]
    fn to_vec(&self) -> Vec<u8> {
        let mut out = Writer::append_to(Vec::with_capacity(self.size_hint()));
        self.write(&mut out);
        out.into_vec()
    }

    /// Reads a record from `bytes`, ignoring trailing bytes, as Java does.
    ///
    /// # Errors
    /// As [`Record::read`].
    fn from_slice(bytes: &[u8]) -> Result<Self, JuteError> {
        Self::read(&mut Reader::new(bytes))
    }
}
