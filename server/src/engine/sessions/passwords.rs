//! The leader decides which passwords new sessions get. See [`SessionPasswords`].

use super::Sessions;
use crate::engine::membership::Peers;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use tracing::{info, warn};
use zk_os::random_bytes;
use zk_protocol::ids::{WallMs, Zxid};
use zk_tree::sessions;
use zk_tree::sessions::{PasswordSupport, SessionPasswords};

/// How often a leader checks whether the mode is to change, unless a learner connects or
/// disconnects.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How new sessions get their passwords, on a leader.
pub(super) struct PasswordMode {
    /// See [`keyed_passwords_delay_ms`](crate::engine::settings::keyed_passwords_delay_ms).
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

impl Sessions {
    /// Reads the mode from the tree. To be called when this member starts to order transactions.
    pub(crate) fn load_password_mode(&mut self) {
        let database = self.frontend.replica.read();
        let mode = &mut self.password_mode;
        mode.proposed = SessionPasswords::of(&database);
        mode.changed = database.tree.secret().map(|(_, changed)| changed);
        mode.is_ensemble_new = database.last_processed() <= Zxid::ZERO;
    }

    /// To be called when the connected learners may have changed.
    pub(crate) fn make_password_check_due(&mut self) {
        self.password_mode.next_check = self.clock.started;
    }

    /// Returns the passwords to propose if the members require or allow another mode.
    pub(crate) fn next_passwords(&mut self, peers: Option<&Peers>) -> Option<SessionPasswords> {
        let now = Instant::now();
        if now < self.password_mode.next_check {
            return None;
        }
        self.password_mode.next_check = now + CHECK_INTERVAL;
        let members = self.password_support(peers);
        self.password_mode.was_mixed |= members == PasswordSupport::SomeNeedApache;
        let PasswordMode { delay_ms, proposed, changed, is_ensemble_new, was_mixed, .. } =
            &self.password_mode;
        let mode = proposed.mode();
        // A new ensemble has no Apache server to return to.
        let is_new = *is_ensemble_new && !was_mixed && changed.is_none();
        let delay_ms = delay_ms.filter(|_| !is_new).unwrap_or(0);
        let unchanged_ms = changed.map_or(0, |changed| zk_os::now().0.saturating_sub(changed.0));
        let next = mode.next(members, unchanged_ms, delay_ms);
        if next == mode {
            return None;
        }
        let new_key = match random_bytes() {
            Ok(key) => key,
            Err(error) => {
                warn!(%error, "no random numbers for the key of session passwords; retrying");
                return None;
            }
        };
        let sessions = self.tracker.sessions();
        let passwords = proposed.with_mode(next, new_key, sessions)?;
        match next {
            sessions::KeyingMode::Keyed => info!("new sessions get keyed passwords"),
            sessions::KeyingMode::Waiting => info!(
                delay_ms,
                "all members can check keyed session passwords; new sessions get them after the delay"
            ),
            sessions::KeyingMode::Apache => info!(
                "new sessions get Apache's passwords: a member is an Apache server, or has keyedPasswordsDelayMs=-1 or observerMasterPort"
            ),
        }
        Some(passwords)
    }

    pub(crate) fn set_proposed_passwords(&mut self, passwords: SessionPasswords, now: WallMs) {
        self.password_mode.proposed = passwords;
        self.password_mode.changed = Some(now);
    }

    /// Which members can check keyed passwords.
    fn password_support(&self, peers: Option<&Peers>) -> PasswordSupport {
        if self.password_mode.delay_ms.is_none() {
            return PasswordSupport::SomeNeedApache;
        }
        let Some(peers) = peers else {
            return PasswordSupport::AllCheckKeyed;
        };
        let connected = peers.learners.keyed_password_support();
        if connected.iter().any(|(_, checks_keyed)| !checks_keyed) {
            return PasswordSupport::SomeNeedApache;
        }
        let connected: BTreeSet<_> = connected.into_iter().map(|(id, _)| id).collect();
        let mut members = peers.member_ids();
        if members.all(|id| id == self.me || connected.contains(&id)) {
            PasswordSupport::AllCheckKeyed
        } else {
            PasswordSupport::SomeAreMissing
        }
    }
}
