//! Applies changed passwords and keytabs, and disconnects the clients of the old passwords.
//!
//! Their sessions stay: a client may rely on its locks until its session would have expired.

use crate::connection::{CloseReason, user_name};
use crate::credentials::CredentialFiles;
use crate::frontend::Frontend;
use std::sync::Arc;
use std::thread;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tracing::info;
use zk_protocol::client::Id;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long changed files must stay the same. A file that is just being written removes nobody.
const SETTLE_TIME: Duration = Duration::from_millis(200);

/// Applies changes until it is dropped. Returns at once if no file is configured.
pub async fn watch_credentials(frontend: Arc<Frontend>) {
    let config = &frontend.config.auth;
    if config.sasl_users_file.is_none()
        && config.superuser_file().is_none()
        && config.kerberos.is_none()
    {
        return;
    }
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let frontend = Arc::clone(&frontend);
        let _panic_is_logged = spawn_blocking(move || apply_changes(&frontend)).await;
    }
}

fn apply_changes(frontend: &Frontend) {
    let (config, old) = (&frontend.config.auth, frontend.logins.credentials());
    let files = CredentialFiles::read(config);
    if files == old.files {
        return;
    }
    thread::sleep(SETTLE_TIME);
    if files != CredentialFiles::read(config) {
        return;
    }
    let new = Arc::new(old.with_files(config, files));
    // A login holds its connection's lock. So it uses the new credentials, or the loop sees it.
    frontend.logins.set_credentials(Arc::clone(&new));
    let has_changed = |id: &&Id| old.secret_of(config, id) != new.secret_of(config, id);
    for connection in frontend.connections.all() {
        let state = connection.lock();
        if state.identities.first_generation != Some(new.generation)
            && let Some(id) = state.identities.all().iter().find(has_changed)
        {
            info!(peer = %connection.peer, session = %state.session.id, user = %user_name(id).escape_debug(),
                "closing a client's connection: its user was removed or has a new password");
            drop(state);
            connection.close(CloseReason::AuthFailed);
        }
    }
}
