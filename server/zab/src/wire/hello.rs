//! The first message on an election connection, from its initiator.
//! Source: `QuorumCnxManager.java` InitialMessage.

use zk_protocol::ids::ServerId;

/// The version with one address. Java sends it unless `multiAddress.enabled` is set.
const VERSION_1: i64 = -65_536;
/// The version with several addresses, separated by `|`.
const VERSION_2: i64 = -65_535;
/// The longest list of addresses, in bytes.
const ADDRESS_MAX: i32 = 2_048;
/// Bytes of a hello before its addresses.
const HEADER_BYTES: usize = 8 + 8 + 4;

/// Why a hello is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HelloError {
    /// An unknown protocol version.
    #[error("the election protocol version {0} is unknown")]
    Version(i64),
    /// The length of the address list is out of range.
    #[error("invalid length of the address list: {0} bytes")]
    AddressLength(i32),
}

/// The initiator's id, and the election addresses at which it can be dialled back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The initiator's id.
    pub id: ServerId,
    /// Its election addresses; empty in the legacy form.
    pub addresses: String,
}

impl Hello {
    /// Encodes it in version 1.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(HEADER_BYTES + self.addresses.len());
        out.extend(VERSION_1.to_be_bytes());
        out.extend(self.id.0.to_be_bytes());
        let len = i32::try_from(self.addresses.len())
            .expect("an election address is a host name and a port");
        out.extend(len.to_be_bytes());
        out.extend(self.addresses.as_bytes());
        out
    }

    /// Reads a hello and its length from the front of `bytes`; `None` if it is incomplete.
    ///
    /// # Errors
    /// [`HelloError`].
    pub fn decode(bytes: &[u8]) -> Result<Option<(Hello, usize)>, HelloError> {
        let Some((version, rest)) = bytes.split_first_chunk::<8>() else {
            return Ok(None);
        };
        let version = i64::from_be_bytes(*version);
        if version >= 0 {
            // Before the protocol had versions, a hello was only the server id.
            let hello = Hello { id: ServerId(version), addresses: String::new() };
            return Ok(Some((hello, 8)));
        }
        if version != VERSION_1 && version != VERSION_2 {
            return Err(HelloError::Version(version));
        }
        let Some((id, rest)) = rest.split_first_chunk::<8>() else {
            return Ok(None);
        };
        let Some((len, rest)) = rest.split_first_chunk::<4>() else {
            return Ok(None);
        };
        let len = i32::from_be_bytes(*len);
        if !(1..=ADDRESS_MAX).contains(&len) {
            return Err(HelloError::AddressLength(len));
        }
        let len = usize::try_from(len).map_err(|_| HelloError::AddressLength(len))?;
        Ok(rest.get(..len).map(|addresses| {
            let hello = Hello {
                id: ServerId(i64::from_be_bytes(*id)),
                addresses: String::from_utf8_lossy(addresses).into_owned(),
            };
            (hello, HEADER_BYTES + len)
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hello_is_read_back_once_all_of_it_has_come() {
        let hello = Hello { id: ServerId(3), addresses: "zk-2.example:3888".into() };
        let bytes = hello.encode();
        for end in 0..bytes.len() {
            assert_eq!(Hello::decode(&bytes[..end]), Ok(None));
        }
        assert_eq!(Hello::decode(&bytes), Ok(Some((hello, bytes.len()))));
    }

    #[test]
    fn a_hello_with_an_unknown_version_or_a_huge_address_is_refused() {
        assert_eq!(Hello::decode(&(-7_i64).to_be_bytes()), Err(HelloError::Version(-7)));
        let mut bytes = VERSION_1.to_be_bytes().to_vec();
        bytes.extend(1_i64.to_be_bytes());
        bytes.extend(i32::MAX.to_be_bytes());
        assert_eq!(Hello::decode(&bytes), Err(HelloError::AddressLength(i32::MAX)));
    }
}
