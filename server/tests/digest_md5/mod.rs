//! The client's side of DIGEST-MD5 (RFC 2831), written independently of the server's code.

use md5::{Digest as _, Md5};

/// The values from which both sides compute their proofs.
pub(crate) struct Login<'a> {
    pub(crate) user: &'a str,
    pub(crate) password: &'a str,
    pub(crate) realm: &'a str,
    pub(crate) nonce: &'a str,
    pub(crate) cnonce: &'a str,
    pub(crate) uri: &'a str,
    /// The identity that the client asks for, if it sends one.
    pub(crate) authzid: Option<&'a str>,
}

/// Returns the value of a directive in a message, without quotes.
pub(crate) fn directive<'a>(message: &'a str, name: &str) -> Option<&'a str> {
    let mut rest = message;
    loop {
        let (key, value) = rest.split_once('=')?;
        let (value, more) = match value.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"')?,
            None => value.split_at(value.find(',').unwrap_or(value.len())),
        };
        if key == name {
            return Some(value);
        }
        rest = more.strip_prefix(',')?;
    }
}

fn hex(hash: Md5) -> String {
    let bytes = hash.finalize();
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

impl Login<'_> {
    fn proof(&self, a2: &str) -> String {
        let Login { user, password, realm, nonce, cnonce, uri, authzid } = self;
        let mut a1 = Md5::new();
        a1.update(Md5::digest(format!("{user}:{realm}:{password}")));
        a1.update(format!(":{nonce}:{cnonce}"));
        if let Some(authzid) = authzid {
            a1.update(format!(":{authzid}"));
        }
        let (a1, a2) = (hex(a1), hex(Md5::new_with_prefix(format!("{a2}:{uri}"))));
        let text = format!("{a1}:{nonce}:00000001:{cnonce}:auth:{a2}");
        hex(Md5::new_with_prefix(text))
    }

    /// The `response`, which proves to the server that the client knows the password.
    pub(crate) fn response(&self) -> String {
        self.proof("AUTHENTICATE")
    }

    /// The `rspauth`, which proves to the client that the server knows the password.
    pub(crate) fn rspauth(&self) -> String {
        self.proof("")
    }
}
