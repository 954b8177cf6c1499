//! The client's side of DIGEST-MD5 (RFC 2831), written independently of the server's code.

use md5::{Digest as _, Md5};

/// The values from which both sides compute their proofs.
pub struct Login<'a> {
    /// The user's name.
    pub user: &'a str,
    /// The user's password.
    pub password: &'a str,
    /// From the server's challenge.
    pub realm: &'a str,
    /// The server's random text.
    pub nonce: &'a str,
    /// The client's random text.
    pub cnonce: &'a str,
    /// The name of the service.
    pub uri: &'a str,
    /// The identity that the client asks for, if it sends one.
    pub authzid: Option<&'a str>,
}

/// A client's response to a challenge, and the last message that it then expects from the server.
/// `None` if the challenge lacks its realm or its nonce.
#[must_use]
pub fn responses(
    challenge: &str,
    user: &str,
    password: &str,
    authzid: Option<&str>,
) -> Option<(String, String)> {
    let login = Login {
        user,
        password,
        realm: directive(challenge, "realm")?,
        nonce: directive(challenge, "nonce")?,
        cnonce: "theclients",
        uri: "zookeeper/zk-sasl-md5",
        authzid,
    };

    let authzid = authzid.map(|id| format!(",authzid=\"{id}\"")).unwrap_or_default();
    let response = format!(
        "charset=utf-8,username=\"{user}\",realm=\"{}\",nonce=\"{}\",nc=00000001,\
         cnonce=\"{}\",digest-uri=\"{}\",maxbuf=65536,response={},qop=auth{authzid}",
        login.realm,
        login.nonce,
        login.cnonce,
        login.uri,
        login.response(),
    );
    Some((response, format!("rspauth={}", login.rspauth())))
}

/// Returns the value of a directive in a message, without quotes.
pub fn directive<'a>(message: &'a str, name: &str) -> Option<&'a str> {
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
    pub fn response(&self) -> String {
        self.proof("AUTHENTICATE")
    }

    /// The `rspauth`, which proves to the client that the server knows the password.
    pub fn rspauth(&self) -> String {
        self.proof("")
    }
}
