//! `/commands/usage`: the clients, users, subtrees and operations that cause the most load.

use super::page::{CommandError, Fields, fields};
use axum::http::StatusCode;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval};
use zk_admin_api::usage::Window;
use zk_frontend::Frontend;

/// Advances the windows until dropped.
pub(super) async fn count_seconds(frontend: &Frontend) {
    let started = Instant::now();
    let mut seconds = interval(Duration::from_secs(1));
    seconds.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        frontend.load.start_second(started.elapsed().as_secs());
        seconds.tick().await;
    }
}

pub(super) async fn usage(
    frontend: &Frontend,
    window: Option<&str>,
) -> Result<Fields, CommandError> {
    let window = match window {
        None | Some("minute") => Window::Minute,
        Some("hour") => Window::Hour,
        Some(_) => {
            return Err(CommandError::new(
                StatusCode::BAD_REQUEST,
                "window must be minute or hour",
            ));
        }
    };
    let load = Arc::clone(&frontend.load);
    Ok(tokio::task::spawn_blocking(move || fields(json!(load.report(window)))).await?)
}
