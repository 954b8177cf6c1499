//! Joins short slices without an allocation.

/// Calls `read` with the parts joined on the stack. `None` if they are too long for that.
#[inline]
pub(super) fn with_joined<const N: usize, T>(
    parts: [&[u8]; N],
    read: impl FnOnce(&[u8]) -> T,
) -> Option<T> {
    const JOINED_BYTES_MAX: usize = 384;
    if parts.iter().map(|part| part.len()).sum::<usize>() > JOINED_BYTES_MAX {
        return None;
    }
    let (mut joined, mut end) = ([0; JOINED_BYTES_MAX], 0);
    for part in parts {
        joined[end..end + part.len()].copy_from_slice(part);
        end += part.len();
    }
    Some(read(&joined[..end]))
}
