//! Who may ask: a page of the console itself, in a browser that has the token.
//!
//! The token is no cookie, because a browser sends a cookie to every port of its host.

use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, HOST, ORIGIN};
use hyper::http::uri::Authority;
use std::{fmt, io};
use subtle::ConstantTimeEq;

/// The secret of one start of the console.
pub(crate) struct Token(String);

impl Token {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Token(format!("{:032x}", u128::from_be_bytes(zk_os::random_bytes()?))))
    }

    /// Whether a request has the token.
    pub(crate) fn is_in(&self, headers: &HeaderMap) -> bool {
        let sent =
            headers.get(AUTHORIZATION).and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
        sent.is_some_and(|sent| sent.ct_eq(self.0.as_bytes()).into())
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Whether a request names this machine, and comes from no other site's page. Another site can point a name
/// of its own at 127.0.0.1. Any port is accepted, because SSH may forward another one.
pub(crate) fn is_own(headers: &HeaderMap) -> bool {
    let Some(host) = headers.get(HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok())
    else {
        return false;
    };
    // A picture's request has no origin. A link from elsewhere is followed, and gets only a frame.
    let has = |name: &str, values: &[&str]| {
        headers.get(name).map(|value| values.iter().any(|wanted| value == wanted))
    };
    let is_embedded = has("sec-fetch-site", &["same-origin", "none"]) == Some(false)
        && has("sec-fetch-dest", &["document"]) != Some(true);
    !is_embedded
        && ["127.0.0.1", "localhost", "[::1]"].contains(&host.host())
        && headers.get(ORIGIN).is_none_or(|origin| *origin == format!("http://{host}"))
}
