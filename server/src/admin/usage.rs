//! `/commands/usage`: the clients, users, subtrees and operations that cause the most load.

use super::backup::require_superuser;
use super::commands::object;
use super::connection::Origin;
use super::http::{AdminState, error_body, page};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use serde_json::json;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval};
use zk_admin_api::usage::Window;
use zk_frontend::Service;

const NAME: &str = "usage";

/// Advances the windows until dropped.
pub(super) async fn count_seconds(service: Arc<Service>) {
    let started = Instant::now();
    let mut seconds = interval(Duration::from_secs(1));
    seconds.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        service.usage.start_second(started.elapsed().as_secs());
        seconds.tick().await;
    }
}

/// The page names users and paths regardless of access lists, so it is not public.
pub(super) async fn usage(
    admin: &AdminState,
    window: Option<&str>,
    request: &Parts,
    from: SocketAddr,
) -> Response {
    let origin = request.extensions.get::<Origin>();
    // With `admin.needClientAuth`, the router has checked the caller.
    let is_trusted = admin.config.need_client_auth || origin.is_some_and(|it| it.is_over_loopback);
    if !is_trusted && let Err(refusal) = require_superuser(admin, request, from.ip()) {
        // Not logged: `top` asks every second.
        let text = "log in as the superuser to read this page from another host";
        return page(refusal.0, NAME, error_body(text));
    }
    let window = match window {
        None | Some("minute") => Window::Minute,
        Some("hour") => Window::Hour,
        Some(_) => {
            return page(
                StatusCode::BAD_REQUEST,
                NAME,
                error_body("window must be minute or hour"),
            );
        }
    };
    let service = Arc::clone(&admin.service);
    match tokio::task::spawn_blocking(move || json!(service.usage.report(window))).await {
        Ok(report) => page(StatusCode::OK, NAME, object(report)),
        Err(error) => page(StatusCode::INTERNAL_SERVER_ERROR, NAME, error_body(&error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::Certificates;
    use axum::http::Request;
    use zk_config::AdminConfig;
    use zk_frontend::Settings;
    use zk_tree::Database;

    #[tokio::test]
    async fn from_another_host_only_the_superuser_gets_the_page() {
        let mut settings = Settings::default();
        settings.auth.super_digest = Some(settings.auth.digest_algorithm.id_of("super:secret"));
        let service = Service::new(settings, Database::new(), 0);
        let from = SocketAddr::from(([10, 0, 0, 1], 1));
        let admin = AdminState::new(
            crate::admin::AdminContext::new(service).into(),
            AdminConfig::default(),
            Certificates::none(),
            true,
            from,
        );
        for (login, window, status) in [
            ("", "hour", 401),
            ("digest super:guess", "hour", 403),
            ("digest super:secret", "hour", 200),
            ("digest super:secret", "day", 400),
        ] {
            let request = Request::builder().extension(Origin::default());
            let (request, ()) =
                request.header("Authorization", login).body(()).unwrap().into_parts();
            assert_eq!(usage(&admin, Some(window), &request, from).await.status(), status);
        }
    }
}
