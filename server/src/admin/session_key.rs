//! `POST /commands/change_session_key`, not in Java: replaces the key of the sessions' passwords.

use super::context::AdminContext;
use super::page::{CommandError, Fields};
use axum::http::StatusCode;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tracing::info;
use zk_frontend::Serving;
use zk_tree::sessions::{KeyingMode, SessionPasswords};

/// How long to wait for the commit.
const TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Responds once the new key is committed. Responds with 409 and changes nothing if it can't be changed now.
pub(super) async fn change_session_key(
    context: &AdminContext,
    from: SocketAddr,
) -> Result<Fields, CommandError> {
    let passwords = || SessionPasswords::of(&context.frontend.replica.read());
    let refuse = |text: &str| Err(CommandError::new(StatusCode::CONFLICT, text));
    if !matches!(context.frontend.serving(), Some(Serving::Leader | Serving::Standalone)) {
        return refuse("this member is not the leader");
    }
    if passwords().mode() != KeyingMode::Keyed {
        return refuse("sessions get Apache's passwords now, which have no key");
    }
    if passwords().is_changing_key() {
        return refuse(
            "the last change is not complete: it takes two session timeouts, and waits for members of 0.1.0",
        );
    }
    info!(%from, "changing the key of session passwords, as requested");
    if let Some(maintenance) = &context.maintenance {
        maintenance.change_session_key();
    }
    let deadline = Instant::now() + TIMEOUT;
    while !passwords().is_changing_key() {
        if Instant::now() >= deadline {
            let text = "the new key is not committed yet; try again";
            return Err(CommandError::new(StatusCode::GATEWAY_TIMEOUT, text));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(Fields::default())
}
