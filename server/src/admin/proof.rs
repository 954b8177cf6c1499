//! `GET /proof`: shows a tool that this is a member of its ensemble. See [`zk_auth::member_proof`].

use super::context::AdminContext;
use axum::Json;
use axum::extract::{ConnectInfo, Query, State};
use axum::http::StatusCode;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;
use zk_admin_api::commands::Proof;
use zk_auth::member_proof::{Challenge, Prover};

/// Checks the tool's proof that it knows the superuser's password, and responds with this member's
/// proof, or with 403. `port` is the AdminServer's. A wrong proof is a guess of the password, and
/// counts as a failed login.
pub(super) async fn prove(
    State((context, port)): State<(Arc<AdminContext>, u16)>,
    Query(Proof { nonce, proof }): Query<Proof>,
    ConnectInfo(from): ConnectInfo<SocketAddr>,
) -> Result<Json<Proof>, StatusCode> {
    let logins = &context.frontend.logins;
    if let Some(delay) = logins.limit.delay(from.ip(), Instant::now()) {
        tokio::time::sleep(delay).await;
    }

    let challenge = Challenge { nonce, member: context.status.read().server_id, port };
    match &logins.credentials().super_digest {
        Some(digest) if challenge.accepts(Prover::Tool, digest, &proof) => {
            Ok(Json(Proof { nonce, proof: challenge.prove(Prover::Member, digest) }))
        }
        _ => {
            logins.limit.charge(from.ip());
            Err(StatusCode::FORBIDDEN)
        }
    }
}
