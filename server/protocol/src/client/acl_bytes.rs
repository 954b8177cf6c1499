//! An access list that is not decoded yet. Decoding a list of a megabyte takes milliseconds, which
//! a refused request must not cost.

use super::{Acl, Id, Perms, record};
use crate::jute::{JuteError, Reader};
use std::borrow::Cow;
use std::sync::LazyLock;

/// All permissions for `world:anyone`, encoded. Most nodes have this list.
const OPEN_BYTES: &[u8] = b"\0\0\0\x01\0\0\0\x1f\0\0\0\x05world\0\0\0\x06anyone";
/// The list of `OPEN_BYTES`.
pub static OPEN: LazyLock<[Acl; 1]> = LazyLock::new(|| {
    let (perms, id) = (Perms::ALL, Id::new("world", "anyone"));
    [Acl { perms, id }]
});

/// A complete access list, as encoded in a request or a transaction.
#[derive(Clone, Debug)]
pub struct AclBytes<'a>(Reader<'a>);

impl<'a> AclBytes<'a> {
    /// Reads the list at the front of `input`.
    ///
    /// # Errors
    /// [`JuteError`] if the list is malformed.
    pub fn read(input: &mut Reader<'a>) -> Result<Self, JuteError> {
        let list = AclBytes(input.clone());
        record::skip_acl(input)?;
        Ok(list)
    }

    /// The scheme and identity of each entry.
    pub fn identities(&self) -> impl Iterator<Item = (Cow<'a, str>, Cow<'a, str>)> + use<'a> {
        let mut input = self.0.clone();
        let count = input.count().unwrap_or(0);
        (0..count).map_while(move |_| {
            input.int().ok()?;
            Some((input.text().ok()?, input.text().ok()?))
        })
    }

    /// Decodes the list. The open list needs no allocation.
    #[must_use]
    pub fn decode(&self) -> Cow<'static, [Acl]> {
        if self.0.rest().starts_with(OPEN_BYTES) {
            return Cow::Borrowed(&*OPEN);
        }
        Cow::Owned(self.0.clone().vector().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jute::Writer;

    #[test]
    fn only_the_open_list_is_decoded_without_a_copy() {
        let open = OPEN[0].clone();
        let readable = Acl { perms: Perms::READ, ..open.clone() };
        for list in [vec![open.clone()], vec![readable], vec![open; 2], vec![]] {
            let mut out = Writer::new();
            out.vector(&list);
            let bytes = AclBytes::read(&mut Reader::new(out.as_slice())).unwrap();
            assert_eq!(bytes.decode(), list);
            assert_eq!(matches!(bytes.decode(), Cow::Borrowed(_)), list == *OPEN);
        }
    }
}
