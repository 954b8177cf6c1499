//! `POST /commands/hand_over`, not in Java: makes a leader step down for a member that can take
//! over at once, for example before the leader's restart.

use super::context::AdminContext;
use super::page::{CommandError, Fields, fields};
use axum::http::StatusCode;
use serde_json::json;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tracing::info;
use zk_admin_api::commands::HandOver;
use zk_admin_api::member::MemberState;
use zk_protocol::ids::ServerId;

/// How long to wait for the new leader.
const TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Responds once another member leads. Responds with 409 and changes nothing if this member does
/// not lead, or if the members that have caught up are no quorum without it.
pub(super) async fn hand_over(
    context: &AdminContext,
    from: SocketAddr,
) -> Result<Fields, CommandError> {
    let (leads, successor) = {
        let status = context.status.read();
        (status.state == MemberState::Leading, status.successor)
    };
    if !leads || successor.is_none() {
        let text = if leads {
            "too few members have caught up to elect another leader; try again later"
        } else {
            "this member is not the leader"
        };
        return Err(CommandError::new(StatusCode::CONFLICT, text));
    }
    info!(%from, "handing over leadership, as requested");
    if let Some(maintenance) = &context.maintenance {
        maintenance.hand_over();
    }
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(leader) = next_leader(context) {
            return Ok(fields(json!(HandOver { leader })));
        }
        if Instant::now() >= deadline {
            let text = "no other member leads yet; check again with GET /member";
            return Err(CommandError::new(StatusCode::GATEWAY_TIMEOUT, text));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The leader that this member follows, once it serves clients again.
fn next_leader(context: &AdminContext) -> Option<ServerId> {
    let status = context.status.read();
    let leader = status.leader_id?;
    let serves_as_learner = leader != status.server_id && context.frontend.serving().is_some();
    serves_as_learner.then_some(leader)
}
