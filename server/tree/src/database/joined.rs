//! Joins short slices without an allocation.

use arrayvec::ArrayVec;

/// Calls `read` with the parts joined on the stack. `None` if they are too long for that.
#[inline]
pub(super) fn with_joined<const N: usize, T>(
    parts: [&[u8]; N],
    read: impl FnOnce(&[u8]) -> T,
) -> Option<T> {
    const JOINED_BYTES_MAX: usize = 384;
    // Unlike an array, this is not filled with zeros first.
    let mut joined = ArrayVec::<u8, JOINED_BYTES_MAX>::new();
    for part in parts {
        joined.try_extend_from_slice(part).ok()?;
    }
    Some(read(&joined))
}
