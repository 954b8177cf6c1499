//! Disconnects the clients of users who were removed from `sasl.usersFile`.
//!
//! Their sessions stay: a client may rely on its locks until its session would have expired.

use crate::connection::CloseReason;
use crate::frontend::Frontend;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tracing::info;
use zk_auth::Users;
use zk_config::read_users;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Disconnects removed users until it is dropped. Returns at once if there is no file of users.
pub async fn watch_users_file(frontend: Arc<Frontend>) {
    let mut previous = None;
    while let Some(path) = frontend.config.auth.sasl_users_file.clone() {
        let frontend = Arc::clone(&frontend);
        let check = move || {
            // A file that is unreadable, or is just being written, removes nobody.
            let users = Users::parse(&read_users(&path).ok()?);
            if previous.as_ref() == Some(&users) {
                disconnect_unknown_users(&frontend, &users);
            }
            Some(users)
        };
        previous = spawn_blocking(check).await.unwrap_or_default();
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

fn disconnect_unknown_users(frontend: &Frontend, in_file: &Users) {
    let auth = &frontend.config.auth;
    let is_unknown = |name: &&str| {
        let mut lists = auth.sasl_users.iter().chain([in_file]);
        lists.all(|users| users.password(name).is_none())
    };
    for connection in frontend.connections.all() {
        let state = connection.lock();
        let user = state.identities.all().iter().filter_map(|id| auth.user_of(id)).find(is_unknown);
        if let (None, Some(user)) = (state.close_reason(), user) {
            info!(peer = %connection.peer, session = %state.session.id, user = %user.escape_debug(),
                "closing a client's connection: its user was removed from sasl.usersFile");
            drop(state);
            connection.close(CloseReason::AuthFailed);
        }
    }
}
