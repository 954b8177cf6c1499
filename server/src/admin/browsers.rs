//! Keeps web pages away from the AdminServer. A browser on the member's host, or behind
//! `kubectl port-forward`, connects over loopback, which the AdminServer trusts.

use super::connection::Origin;
use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use std::net::{IpAddr, SocketAddr};

/// Refuses the requests of web pages. `listener` is the AdminServer's own address.
pub(super) async fn refuse_web_pages(
    State(listener): State<SocketAddr>,
    mut request: Request,
    next: Next,
) -> Response {
    if is_from_web_page(request.headers()) {
        let text =
            "The AdminServer serves no web pages. Send the request without the header Origin.\n";
        return (StatusCode::FORBIDDEN, text).into_response();
    }

    // A site can make its own name resolve to 127.0.0.1 (DNS rebinding). Only the name then betrays it.
    if has_dns_name(request.headers())
        && let Some(origin) = request.extensions_mut().get_mut::<Origin>()
    {
        if listener.ip().is_loopback() && origin.subject.is_none() {
            let text = "This AdminServer listens on loopback. Address it as localhost or by its IP address.\n";
            return (StatusCode::FORBIDDEN, text).into_response();
        }
        origin.is_over_loopback = false;
    }
    next.run(request).await
}

/// Browsers send `Origin` with every POST, and `Sec-Fetch-Site` with every request to loopback. A person
/// who types the address or follows a link of `/commands` passes. Source: the Fetch standard.
fn is_from_web_page(headers: &HeaderMap) -> bool {
    let site = headers.get("sec-fetch-site");
    headers.contains_key(header::ORIGIN)
        || site.is_some_and(|site| site != "none" && site != "same-origin")
}

/// Whether the header `Host` has a name other than `localhost`, rather than an IP address. An invalid
/// header counts as such a name.
fn has_dns_name(headers: &HeaderMap) -> bool {
    let Some(host) = headers.get(header::HOST) else {
        return false;
    };
    let Ok(authority) = Authority::try_from(host.as_bytes()) else {
        return true;
    };
    let name = authority.host().trim_matches(['[', ']']);
    !name.eq_ignore_ascii_case("localhost") && name.parse::<IpAddr>().is_err()
}
