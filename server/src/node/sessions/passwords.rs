//! Session passwords: checks those that this member may not be able to check yet, and changes on the
//! leader which ones new sessions get. See [`SessionPasswords`].

use super::NodeError;
use super::engine::{Engine, Mode};
use super::requests::{SyncOrigin, wall_now};
use crate::ids::{ConnId, SessionId, WallMs, Xid, Zxid};
use crate::proto::OpCode;
use crate::service::random_bytes;
use crate::sessions::{self, Members, Password, SessionPasswords};
use crate::txn::Request;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::{info, warn};

/// How often a leader checks whether the mode is to change, unless a learner connects or
/// disconnects.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A client's password that is checked once this member has applied what the leader has committed.
pub(super) struct UncheckedPassword {
    pub(super) conn: ConnId,
    pub(super) session: SessionId,
    pub(super) timeout_ms: i32,
    pub(super) password: Password,
}

/// How new sessions get their passwords, on a leader.
pub(super) struct PasswordMode {
    /// See [`keyed_passwords_delay_ms`](super::settings::keyed_passwords_delay_ms).
    delay_ms: Option<i64>,
    /// As of the last proposal.
    proposed: SessionPasswords,
    /// When the mode last changed.
    changed: Option<WallMs>,
    /// There was no transaction before this leader's first one.
    is_ensemble_new: bool,
    /// This leader has had a member that needs Apache's passwords.
    was_mixed: bool,
    next_check: Instant,
}

impl PasswordMode {
    pub(super) fn new(delay_ms: Option<i64>, started: Instant) -> Self {
        PasswordMode {
            delay_ms,
            proposed: SessionPasswords::default(),
            changed: None,
            is_ensemble_new: false,
            was_mixed: false,
            next_check: started,
        }
    }
}

impl Engine {
    /// Checks a password after a sync, then continues with the revalidation.
    pub(super) fn check_password_after_sync(
        &mut self,
        unchecked: UncheckedPassword,
    ) -> Result<(), NodeError> {
        if !self.serving || !self.service.is_connected(unchecked.conn) {
            return Ok(());
        }
        let sync = Request {
            session: unchecked.session,
            xid: Xid(0),
            op: OpCode::SYNC,
            body: Bytes::new(),
            auth: Arc::from([]),
        };
        self.sync(&sync, SyncOrigin::Password(unchecked))
    }

    pub(super) fn finish_password_check(&mut self, unchecked: &UncheckedPassword) {
        let UncheckedPassword {
            conn,
            session,
            timeout_ms,
            password,
        } = unchecked;
        if self.service.check_password(*conn, *session, password) {
            self.revalidate(*conn, *session, *timeout_ms);
        }
    }

    /// Reads the mode from the tree. To be called when this member starts to order transactions.
    pub(super) fn load_password_mode(&mut self) {
        let database = self.service.database.read();
        let mode = &mut self.sessions.password_mode;
        mode.proposed = SessionPasswords::of(&database);
        mode.changed = database.tree.secret().map(|(_, changed)| changed);
        mode.is_ensemble_new = database.last_processed() <= Zxid::ZERO;
    }

    /// Proposes another mode if the members' releases require or allow it.
    pub(super) fn update_password_mode(&mut self) -> Result<(), NodeError> {
        let now = Instant::now();
        let is_due = self.status_is_stale || now >= self.sessions.password_mode.next_check;
        if !is_due || !self.serving || !self.orders_transactions() {
            return Ok(());
        }
        self.sessions.password_mode.next_check = now + CHECK_INTERVAL;
        let members = self.password_support();
        self.sessions.password_mode.was_mixed |= members == Members::SomeNeedApache;
        let PasswordMode {
            delay_ms,
            proposed,
            changed,
            is_ensemble_new,
            was_mixed,
            ..
        } = &self.sessions.password_mode;
        let mode = proposed.mode();
        // A new ensemble has no earlier release to return to.
        let is_new = *is_ensemble_new && !was_mixed && changed.is_none();
        let delay_ms = delay_ms.filter(|_| !is_new).unwrap_or(0);
        let unchanged_ms = changed.map_or(0, |changed| wall_now().0.saturating_sub(changed.0));
        let next = mode.next(members, unchanged_ms, delay_ms);
        if next == mode {
            return Ok(());
        }
        let new_key = match random_bytes() {
            Ok(key) => key,
            Err(error) => {
                warn!(%error, "no random numbers for the key of session passwords; retrying");
                return Ok(());
            }
        };
        let sessions = self.sessions.tracker.sessions();
        let Some(passwords) = proposed.with_mode(next, new_key, sessions) else {
            return Ok(());
        };
        match next {
            sessions::Mode::Keyed => info!("new sessions get keyed passwords"),
            sessions::Mode::Waiting => info!(
                delay_ms,
                "all members can check keyed session passwords; new sessions get them after the delay"
            ),
            sessions::Mode::Apache => info!(
                "new sessions get Apache's passwords: a member is an Apache server or an earlier build, or has keyedPasswordsDelayMs=-1 or observerMasterPort"
            ),
        }
        self.propose_passwords(passwords)
    }

    fn propose_passwords(&mut self, passwords: SessionPasswords) -> Result<(), NodeError> {
        let Some(zxid) = self.next_zxid()? else {
            return Ok(());
        };
        let now = wall_now();
        let entry = {
            let database = self.service.database.read();
            let preparer = &mut self.writes.preparer;
            preparer.prepare_secret(&database, passwords.encode(), zxid, now)
        };
        self.sessions.password_mode.proposed = passwords;
        self.sessions.password_mode.changed = Some(now);
        self.propose_entry(entry)
    }

    /// Which members can check keyed passwords.
    fn password_support(&self) -> Members {
        if self.sessions.password_mode.delay_ms.is_none() {
            return Members::SomeNeedApache;
        }
        let Mode::Member(member) = &self.mode else {
            return Members::AllCheckKeyed;
        };
        let peers = &member.peers;
        let connected = peers.learners.keyed_password_support();
        if connected.iter().any(|(_, checks_keyed)| !checks_keyed) {
            return Members::SomeNeedApache;
        }
        let connected: BTreeSet<_> = connected.into_iter().map(|(id, _)| id).collect();
        let configurations = [Some(&peers.active), peers.proposed.as_ref()];
        let mut members = configurations
            .into_iter()
            .flatten()
            .flat_map(|ensemble| ensemble.members.keys());
        if members.all(|id| *id == self.me || connected.contains(id)) {
            Members::AllCheckKeyed
        } else {
            Members::SomeAreMissing
        }
    }
}
