//! Applies changed passwords and keytabs, and disconnects the clients of the old passwords.
//!
//! A client may rely on its locks until its session would have expired, so no session ends at once. But
//! resuming a session needs no login, and a revoked client could keep its locks for ever. So on a shared
//! ensemble, this member closes such a session once its timeout has passed.

use crate::connection::{CloseReason, is_tenant_of, user_name};
use crate::consensus::WriteRequest;
use crate::credentials::CredentialFiles;
use crate::frontend::Frontend;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};
use tokio::task::spawn_blocking;
use tracing::info;
use zk_protocol::client::{Id, OpCode};
use zk_protocol::ids::{ConnId, SessionId};
use zk_protocol::txn::Request;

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
    let mut revoked_at = BTreeMap::new();
    let mut checked_tenants = None;
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let shared = Arc::clone(&frontend);
        // A panic is logged.
        let mut revoked = spawn_blocking(move || apply_changes(&shared)).await.unwrap_or_default();
        let tenants = frontend.admission.shares.tenants();
        if config.kerberos.is_some()
            && tenants.as_ref().map(Arc::as_ptr) != checked_tenants.as_ref().map(Arc::as_ptr)
        {
            disconnect_outdated_principals(&frontend);
            revoked.extend(frontend.admission.shares.sessions_of_dropped_principals());
            checked_tenants = tenants;
        }
        for session in revoked {
            revoked_at.entry(session).or_insert_with(Instant::now);
        }
        close_revoked_sessions(&frontend, &mut revoked_at);
    }
}

/// Closes the connections of Kerberos clients whose principal's tenant has changed since their
/// login.
fn disconnect_outdated_principals(frontend: &Frontend) {
    for connection in frontend.connections.all() {
        let state = connection.lock();
        // Read under the connection's lock, so that the settings are not older than its login.
        let tenants = frontend.admission.shares.tenants();
        if state.identities.has_outdated_tenant(tenants.as_deref()) {
            info!(peer = %connection.peer, session = %state.session.id,
                "closing a client's connection: the tenant of the client's Kerberos principal has changed");
            drop(state);
            connection.close(CloseReason::AuthFailed);
        }
    }
}

/// Asks the ensemble to close each session that was revoked at least its timeout ago. Each call
/// repeats the request, because an election can lose it. Removes the ended sessions from
/// `revoked_at`.
fn close_revoked_sessions(frontend: &Frontend, revoked_at: &mut BTreeMap<SessionId, Instant>) {
    if revoked_at.is_empty() || frontend.serving().is_none() {
        return;
    }
    let db = frontend.replica.read();
    let mut closes = Vec::new();
    revoked_at.retain(|session, at| {
        let Some(timeout_ms) = db.sessions().get(session) else {
            return false;
        };
        if at.elapsed() >= Duration::from_millis(timeout_ms.unsigned_abs().into()) {
            let request = Request::internal(*session, OpCode::CLOSE_SESSION, Bytes::new());
            closes.push(WriteRequest { conn: ConnId(0), number: 0, request, permit: None });
        }
        true
    });
    drop(db);

    if !closes.is_empty() {
        info!(
            sessions = closes.len(),
            "closing sessions: their user was removed or has a new password"
        );
        frontend.submit(closes);
    }
}

/// Reads the credential files. If they have changed, puts them into effect, and disconnects the
/// clients whose password has changed. Returns the sessions that have to end. Blocks.
fn apply_changes(frontend: &Frontend) -> Vec<SessionId> {
    let (config, old) = (&frontend.config.auth, frontend.logins.credentials());
    let files = CredentialFiles::read(config);
    if files == old.files {
        return Vec::new();
    }
    thread::sleep(SETTLE_TIME);
    if files != CredentialFiles::read(config) {
        return Vec::new();
    }
    let new = Arc::new(old.with_files(config, files));
    // A login holds its connection's lock. So it uses the new credentials, or the loop sees it.
    frontend.logins.set_credentials(Arc::clone(&new));
    let tenants = frontend.admission.shares.tenants();
    let has_changed = |id: &&Id| old.secret_of(config, id) != new.secret_of(config, id);
    for connection in frontend.connections.all() {
        let state = connection.lock();
        // A tenant's principals don't depend on its password.
        let needs_secret =
            |id: &&Id| !is_tenant_of(tenants.as_deref(), id, state.identities.principal_of(id));
        if state.identities.first_generation != Some(new.generation)
            && let Some(id) = state.identities.all().iter().filter(needs_secret).find(has_changed)
        {
            info!(peer = %connection.peer, session = %state.session.id, user = %user_name(id).escape_debug(),
                "closing a client's connection: the client's user was removed or has a new password");
            drop(state);
            connection.close(CloseReason::AuthFailed);
        }
    }
    frontend.admission.shares.revoked_sessions(new.generation, |id| has_changed(&id))
}
