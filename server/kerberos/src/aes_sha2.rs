//! AES with HMAC-SHA2, composed from RustCrypto's primitives. Source: RFC 8009.

use aes::cipher::{BlockCipherDecrypt, BlockCipherEncrypt, InnerIvInit, KeyInit};
use cts::{CbcCs3, Decrypt, Encrypt};
use hmac::{Hmac, Mac};
use subtle::ConstantTimeEq;

/// The random block that precedes each plaintext.
pub(crate) type Confounder = [u8; BLOCK_BYTES];

const BLOCK_BYTES: usize = 16;
/// Kerberos encrypts each message from the initial cipher state.
const IV: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];

/// The two encryption types.
#[derive(Clone, Copy)]
pub(crate) enum AesSha2 {
    Aes128Sha256,
    Aes256Sha384,
}

/// The last byte in the label of a derived key. Source: section 5.
#[derive(Clone, Copy)]
enum Purpose {
    Checksum = 0x99,
    Encryption = 0xaa,
    Integrity = 0x55,
}

#[derive(Clone, Copy)]
enum Direction {
    Encrypt,
    Decrypt,
}

impl AesSha2 {
    pub(crate) fn key_bytes(self) -> usize {
        match self {
            Self::Aes128Sha256 => 16,
            Self::Aes256Sha384 => 32,
        }
    }

    pub(crate) fn checksum_bytes(self) -> usize {
        match self {
            Self::Aes128Sha256 => 16,
            Self::Aes256Sha384 => 24,
        }
    }

    /// Encrypts the confounder and `plain`, and appends the integrity tag. `None` if the cipher
    /// fails.
    pub(crate) fn encrypt(
        self,
        key: &[u8],
        usage: u32,
        confounder: &Confounder,
        plain: &[u8],
    ) -> Option<Vec<u8>> {
        let mut message = [confounder, plain].concat();
        self.run_aes(key, usage, Direction::Encrypt, &mut message)?;
        message.extend(self.integrity_tag(key, usage, &message));
        Some(message)
    }

    /// `None` unless the message is authentic. Nothing is decrypted before that is known.
    pub(crate) fn decrypt(self, key: &[u8], usage: u32, message: &[u8]) -> Option<Vec<u8>> {
        let (encrypted, tag) = message.split_at(message.len().checked_sub(self.checksum_bytes())?);
        if self.integrity_tag(key, usage, encrypted).ct_ne(tag).into() {
            return None;
        }
        let mut plain = encrypted.to_vec();
        self.run_aes(key, usage, Direction::Decrypt, &mut plain)?;
        Some(plain.get(BLOCK_BYTES..)?.to_vec())
    }

    pub(crate) fn checksum(self, key: &[u8], usage: u32, message: &[u8]) -> Vec<u8> {
        self.hmac(&self.derive(key, usage, Purpose::Checksum), &[message], self.checksum_bytes())
    }

    fn integrity_tag(self, key: &[u8], usage: u32, encrypted: &[u8]) -> Vec<u8> {
        let key = self.derive(key, usage, Purpose::Integrity);
        self.hmac(&key, &[&IV, encrypted], self.checksum_bytes())
    }

    /// `KDF-HMAC-SHA2` of section 3.
    fn derive(self, key: &[u8], usage: u32, purpose: Purpose) -> Vec<u8> {
        let bytes = match purpose {
            Purpose::Encryption => self.key_bytes(),
            Purpose::Checksum | Purpose::Integrity => self.checksum_bytes(),
        };
        let [counter, usage, bits] = [1, usage, 8 * bytes as u32].map(u32::to_be_bytes);
        self.hmac(key, &[&counter, &usage, &[purpose as u8, 0], &bits], bytes)
    }

    /// The HMAC of the concatenated `parts`, truncated to `bytes`.
    fn hmac(self, key: &[u8], parts: &[&[u8]], bytes: usize) -> Vec<u8> {
        let mut output = match self {
            Self::Aes128Sha256 => mac::<Hmac<sha2::Sha256>>(key, parts),
            Self::Aes256Sha384 => mac::<Hmac<sha2::Sha384>>(key, parts),
        };
        output.truncate(bytes);
        output
    }

    fn run_aes(self, key: &[u8], usage: u32, direction: Direction, data: &mut [u8]) -> Option<()> {
        let key = self.derive(key, usage, Purpose::Encryption);
        match self {
            Self::Aes128Sha256 => run_cbc_cs3::<aes::Aes128>(&key, direction, data),
            Self::Aes256Sha384 => run_cbc_cs3::<aes::Aes256>(&key, direction, data),
        }
    }
}

fn mac<M: Mac + KeyInit>(key: &[u8], parts: &[&[u8]]) -> Vec<u8> {
    let mut mac = M::new_from_slice(key).expect("HMAC takes a key of any length");
    for part in parts {
        mac.update(part);
    }
    mac.finalize().into_bytes().to_vec()
}

/// Encrypts or decrypts `data` in place, in CBC mode with ciphertext stealing. `None` for less than
/// a block of data, or a key of the wrong length.
fn run_cbc_cs3<C>(key: &[u8], direction: Direction, data: &mut [u8]) -> Option<()>
where
    C: KeyInit + BlockCipherEncrypt + BlockCipherDecrypt,
{
    let cipher = C::new_from_slice(key).ok()?;
    // `cts` 0.7 would encrypt a single block twice.
    if let Ok(block) = (&mut *data).try_into() {
        match direction {
            Direction::Encrypt => cipher.encrypt_block(block),
            Direction::Decrypt => cipher.decrypt_block(block),
        }
        return Some(());
    }
    let mode = CbcCs3::inner_iv_slice_init(cipher, &IV).ok()?;
    match direction {
        Direction::Encrypt => mode.encrypt(data).ok(),
        Direction::Decrypt => mode.decrypt(data).ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const USAGE: u32 = 2;
    /// The plaintexts of appendix A count from 0, and have these lengths.
    const LENGTHS: [u8; 4] = [0, 6, 16, 21];

    fn bytes(hex: &str) -> Vec<u8> {
        let pairs = (0..hex.len()).step_by(2).map(|at| &hex[at..at + 2]);
        pairs.map(|pair| u8::from_str_radix(pair, 16).unwrap()).collect()
    }

    /// Each sample has a confounder and a ciphertext. The checksum is that of the longest plaintext.
    fn check(cipher: AesSha2, key: &str, samples: [(&str, &str); 4], checksum: &str) {
        let key = bytes(key);
        for (length, (confounder, message)) in LENGTHS.into_iter().zip(samples) {
            let (plain, message) = (Vec::from_iter(0..length), bytes(message));
            let confounder = bytes(confounder).try_into().unwrap();
            assert_eq!(cipher.encrypt(&key, USAGE, &confounder, &plain).unwrap(), message);
            assert_eq!(cipher.decrypt(&key, USAGE, &message), Some(plain));

            for at in 0..message.len() {
                let mut damaged = message.clone();
                damaged[at] ^= 1;
                assert_eq!(cipher.decrypt(&key, USAGE, &damaged), None);
                assert_eq!(cipher.decrypt(&key, USAGE, &message[..at]), None);
            }
        }
        assert_eq!(cipher.checksum(&key, USAGE, &Vec::from_iter(0..21)), bytes(checksum));
    }

    #[test]
    fn aes128_matches_the_vectors_of_the_rfc_and_refuses_damaged_ones() {
        let samples = [
            (
                "7E5895EAF2672435BAD817F545A37148",
                "EF85FB890BB8472F4DAB20394DCA781DAD877EDA39D50C870C0D5A0A8E48C718",
            ),
            (
                "7BCA285E2FD4130FB55B1A5C83BC5B24",
                "84D7F30754ED987BAB0BF3506BEB09CFB55402CEF7E6877CE99E247E52D16ED4421DFDF8976C",
            ),
            (
                "56AB21713FF62C0A1457200F6FA9948F",
                "3517D640F50DDC8AD3628722B3569D2AE07493FA8263254080EA65C1008E8FC2\
                 95FB4852E7D83E1E7C48C37EEBE6B0D3",
            ),
            (
                "A7A4E29A4728CE10664FB64E49AD3FAC",
                "720F73B18D9859CD6CCB4346115CD336C70F58EDC0C4437C5573544C31C813BCE1E6D072C1\
                 86B39A413C2F92CA9B8334A287FFCBFC",
            ),
        ];
        let key = "3705D96080C17728A0E800EAB6E0D23C";
        check(AesSha2::Aes128Sha256, key, samples, "D78367186643D67B411CBA9139FC1DEE");
    }

    #[test]
    fn aes256_matches_the_vectors_of_the_rfc_and_refuses_damaged_ones() {
        let samples = [
            (
                "F764E9FA15C276478B2C7D0C4E5F58E4",
                "41F53FA5BFE7026D91FAF9BE959195A058707273A96A40F0A01960621AC612748B9BBFBE7EB4CE3C",
            ),
            (
                "B80D3251C1F6471494256FFE712D0B9A",
                "4ED7B37C2BCAC8F74F23C1CF07E62BC7B75FB3F637B9\
                 F559C7F664F69EAB7B6092237526EA0D1F61CB20D69D10F2",
            ),
            (
                "53BF8A0D105265D4E276428624CE5E63",
                "BC47FFEC7998EB91E8115CF8D19DAC4BBBE2E163E87DD37F49BECA92027764F6\
                 8CF51F14D798C2273F35DF574D1F932E40C4FF255B36A266",
            ),
            (
                "763E65367E864F02F55153C7E3B58AF1",
                "40013E2DF58E8751957D2878BCD2D6FE101CCFD556CB1EAE79DB3C3EE86429F2B2A602AC86\
                 FEF6ECB647D6295FAE077A1FEB517508D2C16B4192E01F62",
            ),
        ];
        let key = "6D404D37FAF79F9DF0D33568D320669800EB4836472EA8A026D16B7182460C52";
        check(
            AesSha2::Aes256Sha384,
            key,
            samples,
            "45EE791567EEFCA37F4AC1E0222DE80D43C3BFA06699672A",
        );
    }

    #[test]
    fn an_authentic_message_without_a_whole_confounder_is_refused() {
        let (cipher, key) = (AesSha2::Aes128Sha256, [1; 16]);
        for length in 0..BLOCK_BYTES {
            let mut message = vec![0; length];
            message.extend(cipher.integrity_tag(&key, USAGE, &message));
            assert_eq!(cipher.decrypt(&key, USAGE, &message), None);
        }
    }
}
