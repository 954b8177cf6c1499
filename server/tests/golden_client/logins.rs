//! Logins by SASL. Each has a nonce of its own, so that ours are computed from the recorded ones.

use harness::Encoder;
use harness::digest_md5::{Login, directive};
use std::collections::HashMap;

/// The logins of a scene, by connection.
pub(crate) struct Logins<'a> {
    passwords: &'a [(String, String)],
    challenges: HashMap<String, Challenge>,
}

struct Challenge {
    java_nonce: String,
    our_nonce: String,
    /// The `rspauth` of Java's server and the one that ours has to send.
    proofs: Option<(String, String)>,
}

const REQUEST_HEADER: usize = 8;
const REPLY_HEADER: usize = 16;

/// The token in a request or reply.
fn token(packet: &[u8], header: usize) -> Option<&str> {
    std::str::from_utf8(packet.get(header + 4..)?).ok()
}

fn with_token(header: &[u8], token: &str) -> Vec<u8> {
    [header, &Encoder::default().string(token).0].concat()
}

impl<'a> Logins<'a> {
    pub(crate) fn new(passwords: &'a [(String, String)]) -> Self {
        Logins { passwords, challenges: HashMap::new() }
    }

    /// Turns a request to Java's server into one to ours, by computing the response to our nonce.
    pub(crate) fn translate_request(&mut self, connection: &str, java: &[u8]) -> Vec<u8> {
        let challenge = self.challenges.get_mut(connection);
        let (Some(challenge), Some(java_token)) = (challenge, token(java, REQUEST_HEADER)) else {
            return java.to_vec();
        };
        let field = |name| directive(java_token, name);
        let (Some(response), Some(user)) = (field("response"), field("username")) else {
            return java.to_vec();
        };
        let mut our_token = java_token.replace(&challenge.java_nonce, &challenge.our_nonce);
        if let Some((_, password)) = self.passwords.iter().find(|(name, _)| name == user) {
            let login = |nonce| Login {
                user,
                password,
                realm: field("realm").unwrap(),
                nonce,
                cnonce: field("cnonce").unwrap(),
                uri: field("digest-uri").unwrap(),
                authzid: field("authzid"),
            };
            let java_login = login(&challenge.java_nonce);
            let our_login = login(&challenge.our_nonce);
            // The response to a wrong password stays as it is: it is wrong for our nonce, too.
            if java_login.response() == response {
                challenge.proofs = Some((java_login.rspauth(), our_login.rspauth()));
                our_token = our_token.replace(response, &our_login.response());
            }
        }
        with_token(&java[..REQUEST_HEADER], &our_token)
    }

    /// Turns a reply of Java's server into the one that ours has to send.
    pub(crate) fn translate_reply(
        &mut self,
        connection: &str,
        java: &[u8],
        ours: &[u8],
    ) -> Vec<u8> {
        let tokens = (token(java, REPLY_HEADER), token(ours, REPLY_HEADER));
        let (Some(java_token), Some(our_token)) = tokens else {
            return java.to_vec();
        };
        let nonces = (directive(java_token, "nonce"), directive(our_token, "nonce"));
        if let (Some(java_nonce), Some(our_nonce)) = nonces {
            let challenge = Challenge {
                java_nonce: java_nonce.to_owned(),
                our_nonce: our_nonce.to_owned(),
                proofs: None,
            };
            self.challenges.insert(connection.to_owned(), challenge);
            let expected = java_token.replace(java_nonce, our_nonce);
            return with_token(&java[..REPLY_HEADER], &expected);
        }
        let challenge = self.challenges.get(connection);
        match challenge.and_then(|challenge| challenge.proofs.as_ref()) {
            Some((java_proof, our_proof)) => {
                assert_eq!(java_token, format!("rspauth={java_proof}"));
                with_token(&java[..REPLY_HEADER], &format!("rspauth={our_proof}"))
            }
            None => java.to_vec(),
        }
    }
}
