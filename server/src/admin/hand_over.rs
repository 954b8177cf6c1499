//! `POST /commands/hand_over`, not in Java: makes a leader step down for a member that can take
//! over at once, for example before the leader's restart.

use super::backup::{refuse, require_superuser};
use super::commands::object;
use super::http::{AdminState, error_body, page};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use serde_json::json;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tracing::info;
use zk_admin_api::commands::HandOver;
use zk_frontend::MemberState;
use zk_protocol::ids::ServerId;

/// How long to wait for the new leader.
const TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const NAME: &str = "hand_over";

/// Responds once another member leads. Responds with 409 and changes nothing if this member does
/// not lead, or if the members that have caught up are no quorum without it.
pub(super) async fn hand_over(admin: &AdminState, request: &Parts, from: SocketAddr) -> Response {
    if let Err(refusal) = require_superuser(admin, request, from.ip()) {
        return refuse(NAME, from, refusal);
    }
    let (leads, successor) = {
        let status = admin.service.status.read();
        (status.state == MemberState::Leading, status.successor)
    };
    if !leads || successor.is_none() {
        let text = if leads {
            "too few members have caught up to elect another leader; try again later"
        } else {
            "this member is not the leader"
        };
        return page(StatusCode::CONFLICT, NAME, error_body(text));
    }
    info!(%from, "handing over leadership, as requested");
    if let Some(consensus) = admin.service.consensus() {
        consensus.hand_over();
    }
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(leader) = next_leader(admin) {
            return page(StatusCode::OK, NAME, object(json!(HandOver { leader })));
        }
        if Instant::now() >= deadline {
            let text = "no other member leads yet; check again with GET /member";
            return page(StatusCode::GATEWAY_TIMEOUT, NAME, error_body(text));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The leader that this member follows, once it serves clients again.
fn next_leader(admin: &AdminState) -> Option<ServerId> {
    let status = admin.service.status.read();
    let follows = status.leader_id.filter(|leader| *leader != status.server_id);
    follows.filter(|_| admin.service.serving().is_some())
}
