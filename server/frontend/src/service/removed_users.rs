//! Disconnects the clients of users who were removed from `sasl.usersFile`.
//!
//! Their sessions stay: a client may rely on its locks until its session would have expired.

use super::{CloseReason, Service};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tracing::info;
use zk_auth::Users;
use zk_config::read_users;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

impl Service {
    /// Runs until it is dropped, unless there is no file of users.
    pub async fn watch_users_file(self: Arc<Self>) {
        let mut previous = None;
        while let Some(path) = self.settings.auth.sasl_users_file.clone() {
            let service = Arc::clone(&self);
            let check = move || {
                // A file that is unreadable, or is just being written, removes nobody.
                let users = Users::parse(&read_users(&path).ok()?);
                if previous.as_ref() == Some(&users) {
                    service.disconnect_unknown_users(&users);
                }
                Some(users)
            };
            previous = spawn_blocking(check).await.unwrap_or_default();
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    fn disconnect_unknown_users(&self, in_file: &Users) {
        let auth = &self.settings.auth;
        let is_unknown = |name: &&str| {
            let mut lists = auth.sasl_users.iter().chain([in_file]);
            lists.all(|users| users.password(name).is_none())
        };
        self.for_each_connection(|connection| {
            let state = connection.state.lock();
            let mut users = state.auth.iter().filter_map(|id| auth.user_of(id));
            if let (None, Some(user)) = (state.close, users.find(is_unknown)) {
                info!(peer = %connection.peer, session = %state.session, user = %user.escape_debug(),
                    "closing a client's connection: its user was removed from sasl.usersFile");
                drop(state);
                connection.close(CloseReason::AuthFailed);
            }
        });
    }
}
