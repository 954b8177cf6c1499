//! The leader decides which passwords new sessions get. See [`SessionPasswords`].

use super::Sessions;
use crate::engine::consensus::Mode;
use std::collections::BTreeSet;
use std::mem;
use std::time::{Duration, Instant};
use tracing::{info, warn};
use zk_leases::LEASE_MS_MAX;
use zk_os::random_bytes;
use zk_protocol::dialect::{Capability, Dialect};
use zk_protocol::ids::{SessionId, WallMs, Zxid};
use zk_tree::SECRET_NODE;
use zk_tree::sessions::{Key, KeyingMode, PasswordSupport, SessionPasswords};
use zk_zab::Zab;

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
    /// The superuser has tried to share the ensemble since the last check.
    is_sharing_requested: bool,
    /// At the last check, the ensemble was shared, and a member needed Apache's passwords.
    has_conflict: bool,
    /// From this time of the session clock on, no client has a keyed password. `None` if this leader has
    /// issued some.
    keys_unused_from: Option<i64>,
    /// The same for the key before a change.
    former_key_unused_from: Option<i64>,
    /// When the key was changed for which this member has last disconnected its clients.
    renewed_for: Option<WallMs>,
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
            has_conflict: false,
            is_sharing_requested: false,
            keys_unused_from: None,
            former_key_unused_from: None,
            renewed_for: None,
            next_check: started,
        }
    }
}

impl Sessions {
    /// Reads the mode from the tree. To be called when this member starts to order transactions.
    pub(crate) fn load_password_mode(&mut self) {
        let all_reconnected_ms = self.all_reconnected_ms();
        let database = self.frontend.replica.read();
        let mode = &mut self.password_mode;
        mode.proposed = SessionPasswords::of(&database);
        if mode.proposed.is_unreadable() {
            warn!(
                "can't read {SECRET_NODE}: sessions with keyed passwords can't reconnect, and new sessions get Apache's passwords; run the release that has written it"
            );
        }
        mode.changed = database.tree.secret().map(|(_, changed)| changed);
        mode.is_ensemble_new = database.last_processed() <= Zxid::ZERO;
        mode.former_key_unused_from = None;
        mode.next_check = Instant::now();
        // No member holds connections then.
        mode.keys_unused_from = mode.proposed.has_obsolete_keys().then_some(all_reconnected_ms);
    }

    /// When each client that is disconnected now has got its password again, or has lost its session.
    fn all_reconnected_ms(&self) -> i64 {
        let database = self.frontend.replica.read();
        let timeouts = database.sessions().iter().map(|(_, timeout_ms)| *timeout_ms);
        let longest_ms =
            timeouts.fold(self.frontend.client_config().max_session_timeout_ms, i32::max);
        // See `Leases::start_term`. The second timeout covers clock drift and the delay of the expiry.
        self.now_ms() + LEASE_MS_MAX + 2 * i64::from(longest_ms)
    }

    /// Disconnects this member's clients once after each change of the key. A client gets its
    /// password only when it connects.
    pub(crate) fn renew_client_passwords(&mut self) {
        let database = self.frontend.replica.read();
        if !SessionPasswords::of(&database).is_changing_key() {
            return;
        }
        let changed = database.tree.secret().map(|(_, changed)| changed);
        drop(database);
        if mem::replace(&mut self.password_mode.renewed_for, changed) != changed {
            info!("disconnecting all clients, so that they get passwords from the new key");
            self.frontend.connections.close_all();
        }
    }

    /// The passwords to propose for a change of the key. `None` if it can't be changed now.
    pub(crate) fn passwords_with_new_key(&self) -> Option<SessionPasswords> {
        self.password_mode.proposed.with_new_key(new_key()?, self.leases.tracker.sessions())
    }

    /// Whether all clients have got a password from the new key.
    fn is_former_key_unused(&mut self, mode: &Mode) -> bool {
        let mut learners = mode.zab().into_iter().flat_map(Zab::learners);
        if learners.any(|learner| !learner.dialect.has(Capability::KeyChanges)) {
            self.password_mode.former_key_unused_from = None;
            return false;
        }
        let all_reconnected_ms = self.all_reconnected_ms();
        self.now_ms()
            >= *self.password_mode.former_key_unused_from.get_or_insert(all_reconnected_ms)
    }

    /// The dialect of a member that this leader knows nothing about. The mode leaves `Apache` only
    /// when all members run Zabra, and it survives their restarts.
    pub(crate) fn presumed_dialect(&self) -> Dialect {
        let PasswordMode { proposed, is_ensemble_new, .. } = &self.password_mode;
        let may_be_mixed = proposed.mode() == KeyingMode::Apache && !is_ensemble_new;
        if may_be_mixed { Dialect::Apache35 } else { Dialect::OLDEST_ZABRA }
    }

    /// To be called when the connected learners may have changed.
    pub(crate) fn make_password_check_due(&mut self) {
        self.password_mode.next_check = Instant::now();
    }

    /// Sharing needs keyed passwords. By asking for it, the superuser declares that no missing member is
    /// Apache's server, and that none will return.
    pub(crate) fn request_keyed_passwords(&mut self) {
        self.password_mode.is_sharing_requested = true;
        self.make_password_check_due();
    }

    /// Returns the passwords to propose if the members require or allow another mode. The default
    /// ones need no node.
    pub(crate) fn next_passwords(&mut self, mode: &Mode) -> Option<SessionPasswords> {
        let now = Instant::now();
        if now < self.password_mode.next_check || self.password_mode.proposed.is_unreadable() {
            return None;
        }
        self.password_mode.next_check = now + CHECK_INTERVAL;

        if self.password_mode.proposed.is_changing_key() && self.is_former_key_unused(mode) {
            info!("deleting the former key of session passwords");
            return Some(self.password_mode.proposed.without_former_keys());
        }

        let members = self.password_support(mode);
        self.password_mode.was_mixed |= members == PasswordSupport::SomeNeedApache;
        let is_requested = mem::take(&mut self.password_mode.is_sharing_requested);
        let is_shared = self.frontend.replica.read().tree.tenants().is_some();
        let has_conflict = is_shared && members == PasswordSupport::SomeNeedApache;
        let had_conflict = mem::replace(&mut self.password_mode.has_conflict, has_conflict);
        if has_conflict && !had_conflict {
            warn!(
                "a member can't use keyed session passwords, but this ensemble keeps them because it is shared between tenants; remove keyedPasswordsDelayMs=-1 and observerMasterPort from all members, and replace any Apache server, which does not isolate tenants"
            );
        }

        let PasswordMode { delay_ms, proposed, changed, is_ensemble_new, was_mixed, .. } =
            &self.password_mode;
        // A new or restored ensemble has no Apache server to return to, so it waits for nobody.
        let is_new = changed.map_or(*is_ensemble_new, |changed| changed == WallMs(0))
            && !was_mixed
            && !mode.member().is_some_and(|member| member.dialects.has_apache_member());
        let needs_keyed =
            is_shared || ((is_requested || is_new) && members != PasswordSupport::SomeNeedApache);
        let mode = proposed.mode();
        let delay_ms = delay_ms.unwrap_or(0);
        let unchanged_ms = changed.map_or(0, |changed| zk_os::now().0.saturating_sub(changed.0));
        let next = if needs_keyed {
            KeyingMode::Keyed
        } else {
            mode.next(members, unchanged_ms, delay_ms)
        };

        let are_keys_unused =
            self.password_mode.keys_unused_from.is_some_and(|from_ms| self.now_ms() >= from_ms);
        if next == KeyingMode::Apache && proposed.has_keys() && are_keys_unused {
            info!("deleting the keys of session passwords: all clients have Apache's passwords");
            return Some(SessionPasswords::default());
        }
        if next == mode {
            return None;
        }

        // In an older ensemble, another member may have local sessions with the first number.
        let first = (!is_new).then(|| SessionPasswords::mark_first(SessionId(0)));
        let sessions = self.leases.tracker.sessions().chain(first);
        let passwords = proposed.with_mode(next, new_key()?, sessions)?;
        match next {
            KeyingMode::Keyed => info!("new sessions get keyed passwords"),
            KeyingMode::Waiting => info!(
                delay_ms,
                "all members can check keyed session passwords; new sessions get them after the delay"
            ),
            KeyingMode::Apache => info!(
                "new sessions get Apache's passwords: a member is an Apache server, or has keyedPasswordsDelayMs=-1 or observerMasterPort"
            ),
        }
        Some(passwords)
    }

    pub(crate) fn set_proposed_passwords(&mut self, passwords: SessionPasswords, now: WallMs) {
        if passwords.mode() == KeyingMode::Keyed {
            self.password_mode.keys_unused_from = None;
        }
        self.password_mode.former_key_unused_from = None;
        self.password_mode.proposed = passwords;
        self.password_mode.changed = Some(now);
    }

    /// Which members can check keyed passwords.
    fn password_support(&self, mode: &Mode) -> PasswordSupport {
        if self.password_mode.delay_ms.is_none() {
            return PasswordSupport::SomeNeedApache;
        }
        let Some(member) = mode.member() else {
            return PasswordSupport::AllCheckKeyed;
        };
        if member.zab.learners().any(|learner| !learner.dialect.has(Capability::KeyedPasswords)) {
            return PasswordSupport::SomeNeedApache;
        }
        let connected: BTreeSet<_> = member.zab.learners().map(|learner| learner.id).collect();
        let mut members = member.peers.member_ids();
        if members.all(|id| id == self.me || connected.contains(&id)) {
            PasswordSupport::AllCheckKeyed
        } else {
            PasswordSupport::SomeAreMissing
        }
    }
}

fn new_key() -> Option<Key> {
    let key = random_bytes();
    key.inspect_err(|error| warn!(%error, "no random numbers for the key of session passwords"))
        .ok()
}
