//! Gives each connection of a shared ensemble the [`Share`] of its login, and limits sessions.
//!
//! A client needs a connection, and for SASL a session, before it can log in. So a new connection
//! counts against no share: it is a *newcomer*, and [`super::newcomers`] limits their number. With its
//! login or first request, its session is admitted to a share, and counts there until it ends.

use super::FAILOVER_FACTOR;
use super::lockouts::{Cause, Lockouts};
use super::log_use::LogUse;
use super::newcomers::{Newcomers, Stage};
use crate::connection::{
    Budget, CloseReason, ConnState, Connection, Namespace, Rates, Share, Standing, Total,
    is_tenant_of,
};
use crate::connections::Connections;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Instant;
use zk_config::ClientConfig;
use zk_metrics::METRICS;
use zk_protocol::client::{Id, OpCode};
use zk_protocol::ids::SessionId;
use zk_protocol::tenant::{Principal, Tenant, login_of};
use zk_tree::{Database, Tenants};

/// A member admits one session for this many bytes of `connectionMemoryMaxBytes`.
const BYTES_PER_SESSION: usize = 16 << 10;
/// Less than the default limit of TLS handshakes, which refuses the newest one.
const NEWCOMERS_MAX: usize = 768;
/// All clients without a login. No real namespace has a dot.
const ANONYMOUS: Tenant<'_> = Tenant { namespace: ".anonymous", name: "" };
/// The namespace of the users that are no tenants.
const OWNER: &str = ".owner";

#[derive(Default)]
pub(crate) struct Shares {
    /// Whether the table has tenants. Without them, requests take no lock.
    is_shared: AtomicBool,
    sessions_max: AtomicUsize,
    /// See `Admission::set_member_missing`.
    pub(super) is_member_missing: AtomicBool,
    pub(crate) log_use: LogUse,
    lockouts: Arc<Lockouts>,
    /// No other lock of the frontend is taken while this one is held.
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    tenants: Option<Arc<Tenants>>,
    total: Arc<Total>,
    /// By namespace, then by name.
    shares: BTreeMap<String, BTreeMap<String, Arc<Share>>>,
    sessions: BTreeMap<SessionId, CountedSession>,
    /// The logins that each session has had on this member.
    owners: BTreeMap<SessionId, Vec<Owner>>,
    newcomers: Newcomers,
}

/// The login that a session belongs to.
struct Owner {
    id: Id,
    /// `None` unless the login was by Kerberos.
    principal: Option<Box<str>>,
    /// The generation of the credentials that the login was checked against.
    generation: Option<u32>,
}

struct CountedSession(Arc<Share>);

impl Drop for CountedSession {
    fn drop(&mut self) {
        self.0.adjust(Budget::Sessions, 1, 0);
    }
}

impl Shares {
    pub(super) fn new(config: &ClientConfig, lockouts: Arc<Lockouts>) -> Self {
        let shares = Self { lockouts, ..Self::default() };
        shares.set_limits(config);
        shares
    }

    pub(super) fn set_limits(&self, config: &ClientConfig) {
        let by_memory = config.connection_bytes_max / BYTES_PER_SESSION;
        let sessions_max = match config.connections_max() as usize {
            0 => by_memory,
            // The rest is for resumed sessions, newcomers and the superuser.
            connections_max => by_memory.min(connections_max / 2),
        };
        self.sessions_max.store(sessions_max.max(4), Relaxed);
    }

    #[inline]
    pub(crate) fn is_shared(&self) -> bool {
        self.is_shared.load(Relaxed)
    }

    /// The settings in effect. `None` unless the ensemble is shared.
    pub(crate) fn tenants(&self) -> Option<Arc<Tenants>> {
        self.table.lock().tenants.clone()
    }

    /// Applies the tenants' settings, if they have changed.
    #[inline]
    pub(crate) fn follow(&self, db: &Database) {
        let tenants = db.tree.tenants();
        if tenants.is_some() || self.is_shared() {
            let mut table = self.table.lock();
            if table.tenants.as_ref().map(Arc::as_ptr) != tenants.map(Arc::as_ptr) {
                table.set_tenants(tenants);
                self.is_shared.store(tenants.is_some(), Relaxed);
                drop(table);
                self.log_use.set_shares(tenants.map(Arc::as_ref));
            }
        }
    }

    /// Registers a new connection. If there are too many newcomers, it or another one has to yield.
    pub(super) fn add_newcomer(&self, connection: &Connection, connections: &Connections) {
        connection.lock().standing = Standing::Newcomer;
        let max = (self.sessions_max.load(Relaxed) / 4).min(NEWCOMERS_MAX);
        let key = (connection.peer.ip(), connection.id);
        let displaced = self.table.lock().newcomers.add(key, max, Instant::now());
        let Some(displaced) = displaced.and_then(|conn| connections.get(conn)) else {
            return;
        };

        let mut state = displaced.lock();
        // An idle client without a login sends nothing until its first ping.
        if state.is_open() && state.share().is_some() && self.try_admit(&displaced, &mut state) {
            return;
        }
        drop(state);
        report_closing(&displaced, "too many connections have not logged in yet");
        displaced.close(CloseReason::TooManyConnections);
        // A task in its TLS handshake would not notice the close.
        if let Some(task) = displaced.limits.task.get() {
            task.abort();
        }
    }

    /// Records the progress of a newcomer.
    pub(crate) fn set_stage(&self, connection: &Connection, stage: Stage) {
        if self.is_shared() {
            self.table.lock().newcomers.set_stage((connection.peer.ip(), connection.id), stage);
        }
    }

    /// Whether [`Shares::assign`] is due, although the connection's identities are unchanged.
    #[inline]
    pub(crate) fn is_outdated(&self, state: &ConnState) -> bool {
        match state.standing {
            Standing::Unshared => self.is_shared(),
            Standing::Newcomer if state.share().is_none() => true,
            Standing::Newcomer | Standing::Admitted => !self.is_shared(),
        }
    }

    /// Gives an open connection the share of its login, or closes it if that has too many sessions.
    /// The superuser needs no share.
    #[cold]
    pub(crate) fn assign(&self, connection: &Connection, state: &mut ConnState) {
        if !state.is_open() {
            return;
        }
        if !self.is_shared() {
            state.standing = Standing::Unshared;
            state.account.set_share(None);
            return;
        }

        let login = match Principal::of(state.identities.all()) {
            Principal::Superuser => None,
            // The client has logged in by Kerberos before the tenants changed, or before there were any.
            Principal::Tenant(_) | Principal::User(_)
                if state.identities.has_outdated_tenant(self.tenants().as_deref()) =>
            {
                report_closing(
                    connection,
                    "the tenant of the client's Kerberos principal has changed",
                );
                return state.abort(CloseReason::AuthFailed);
            }
            Principal::Tenant(tenant) => Some(tenant),
            Principal::User(name) => Some(Tenant { namespace: OWNER, name }),
            Principal::Anonymous => Some(ANONYMOUS),
        };
        state.account.set_share(login.map(|login| self.table.lock().share(login)));

        let may_still_log_in = login == Some(ANONYMOUS) && state.standing == Standing::Newcomer;
        if !may_still_log_in && !self.try_admit(connection, state) {
            self.refuse(connection, state);
        }
    }

    /// Admits a newcomer as an anonymous client, unless its request is a login. Returns false if the
    /// connection was closed instead.
    #[cold]
    pub(crate) fn admit_newcomer(
        &self,
        connection: &Connection,
        state: &mut ConnState,
        op: OpCode,
    ) -> bool {
        let may_continue = matches!(op, OpCode::AUTH | OpCode::SASL | OpCode::CLOSE_SESSION)
            || self.try_admit(connection, state)
            // A client may send a ping during its login.
            || op == OpCode::PING;
        if !may_continue {
            self.refuse(connection, state);
        }
        may_continue
    }

    /// Counts the session against its share, and records the session's login. Returns false, and
    /// changes nothing, if the share has too many sessions.
    fn try_admit(&self, connection: &Connection, state: &mut ConnState) -> bool {
        let sessions_max = match state.standing {
            // Sharing an ensemble closes no connection.
            Standing::Unshared => usize::MAX,
            _ if state.session.is_resumed || self.is_member_missing.load(Relaxed) => {
                self.sessions_max.load(Relaxed) * FAILOVER_FACTOR
            }
            Standing::Newcomer | Standing::Admitted => self.sessions_max.load(Relaxed),
        };
        let mut table = self.table.lock();
        if let Some(share) = state.share()
            && !table.count_session(state.session.id, share, sessions_max)
        {
            return false;
        }

        table.newcomers.remove((connection.peer.ip(), connection.id));
        if let Some(id) = login_of(state.identities.all()) {
            let owners = table.owners.entry(state.session.id).or_default();
            let principal = state.identities.principal_of(id).map(Box::from);
            if owners.iter().all(|owner| owner.id != *id || owner.principal != principal) {
                owners.push(Owner {
                    id: id.clone(),
                    principal,
                    generation: state.identities.first_generation,
                });
            }
        }
        drop(table);

        if Principal::of(state.identities.all()) != Principal::Anonymous {
            self.lockouts.forget(state.session.id, Cause::NoLogin);
        }
        state.standing = Standing::Admitted;
        true
    }

    fn refuse(&self, connection: &Connection, state: &mut ConnState) {
        report_closing(
            connection,
            "the client's login has used up its share of this member's sessions",
        );
        state.abort(CloseReason::TooManyConnections);
    }

    /// Forgets a connection that has ended.
    pub(crate) fn remove(&self, connection: &Connection, state: &ConnState, db: &Database) {
        let session = state.session.id;
        let mut table = self.table.lock();
        table.newcomers.remove((connection.peer.ip(), connection.id));
        // No transaction ends a local session.
        if !db.sessions().contains_key(&session)
            && state.close_reason() != Some(CloseReason::SessionMoved)
        {
            table.remove_session(session);
        }
    }

    pub(crate) fn end_session(&self, session: SessionId) {
        if self.is_shared() {
            self.table.lock().remove_session(session);
            self.lockouts.forget(session, Cause::NoLogin);
        }
    }

    /// Forgets the sessions whose end this member has learned from a snapshot.
    pub(crate) fn retain_sessions(&self, db: &Database) {
        let mut table = self.table.lock();
        table.sessions.retain(|session, _| db.sessions().contains_key(session));
        table.owners.retain(|session, _| db.sessions().contains_key(session));
    }

    /// The sessions of revoked logins, except those that were checked against the credentials of `generation`.
    pub(crate) fn revoked_sessions(
        &self,
        generation: u32,
        is_revoked: impl Fn(&Id) -> bool,
    ) -> Vec<SessionId> {
        let table = self.table.lock();
        let has_ended = |owner: &Owner| {
            owner.generation != Some(generation)
                && is_revoked(&owner.id)
                && !table.stands_for(owner)
        };
        table.sessions_of(has_ended)
    }

    /// The sessions of principals that their tenant no longer stands for.
    pub(crate) fn sessions_of_dropped_principals(&self) -> Vec<SessionId> {
        let table = self.table.lock();
        table.sessions_of(|owner| {
            owner.principal.is_some()
                && Tenant::of_user(&owner.id.id).is_some()
                && !table.stands_for(owner)
        })
    }
}

impl Table {
    fn stands_for(&self, owner: &Owner) -> bool {
        is_tenant_of(self.tenants.as_deref(), &owner.id, owner.principal.as_deref())
    }

    fn sessions_of(&self, matches: impl Fn(&Owner) -> bool) -> Vec<SessionId> {
        let found = self.owners.iter().filter(|(_, owners)| owners.iter().any(&matches));
        found.map(|(session, _)| *session).collect()
    }

    #[cold]
    fn set_tenants(&mut self, tenants: Option<&Arc<Tenants>>) {
        let Some(tenants) = tenants else {
            *self = Table::default();
            return;
        };
        self.tenants = Some(Arc::clone(tenants));
        let mut last_namespace = None;
        for (tenant, settings) in tenants.iter() {
            let share = self.find(tenant).unwrap_or_else(|| self.insert(tenant));
            let own =
                Rates { requests: settings.requests_per_second, bytes: settings.bytes_per_second };
            share.rates.write().set(own);

            if last_namespace.replace(tenant.namespace) != Some(tenant.namespace) {
                let quota = tenants.namespace_quota(tenant.namespace);
                let all =
                    Rates { requests: quota.requests_per_second, bytes: quota.bytes_per_second };
                share.namespace.rates.write().set(all);
            }
        }
        self.divide_reserve();
    }

    fn share(&mut self, login: Tenant<'_>) -> Arc<Share> {
        self.find(login).unwrap_or_else(|| {
            let share = self.insert(login);
            self.divide_reserve();
            share
        })
    }

    fn find(&self, login: Tenant<'_>) -> Option<Arc<Share>> {
        self.shares.get(login.namespace)?.get(login.name).cloned()
    }

    fn insert(&mut self, login: Tenant<'_>) -> Arc<Share> {
        let by_name = self.shares.entry(login.namespace.to_owned()).or_default();
        let namespace = match by_name.values().next() {
            Some(other) => Arc::clone(&other.namespace),
            None => Arc::new(Namespace::new(login.namespace)),
        };
        let share = Arc::new(Share::new(namespace, Arc::clone(&self.total)));
        by_name.insert(login.name.to_owned(), Arc::clone(&share));
        share
    }

    /// Counts the logins that have settings or are in use, and forgets the others.
    fn divide_reserve(&mut self) {
        let has_settings =
            |tenant: Tenant<'_>| self.tenants.as_ref().and_then(|all| all.get(tenant)).is_some();
        self.shares.retain(|namespace, by_name| {
            by_name.retain(|name, share| {
                Arc::strong_count(share) > 1 || has_settings(Tenant { namespace, name })
            });
            if let Some(any) = by_name.values().next() {
                any.namespace.logins.store(by_name.len(), Relaxed);
            }
            !by_name.is_empty()
        });
        self.total.namespaces.store(self.shares.len(), Relaxed);
    }

    fn remove_session(&mut self, session: SessionId) {
        self.sessions.remove(&session);
        self.owners.remove(&session);
    }

    /// Returns false, and changes nothing, if the share has too many sessions.
    fn count_session(&mut self, session: SessionId, share: &Arc<Share>, max: usize) -> bool {
        if self.sessions.get(&session).is_some_and(|counted| Arc::ptr_eq(&counted.0, share)) {
            return true;
        }
        let is_allowed = share.allows(Budget::Sessions, 1, max);
        if is_allowed {
            share.adjust(Budget::Sessions, 0, 1);
            self.sessions.insert(session, CountedSession(Arc::clone(share)));
        }
        is_allowed
    }
}

fn report_closing(connection: &Connection, reason: &str) {
    METRICS.connections_over_limit.add(1);
    tracing::warn!(peer = %connection.peer, "closing a client's connection: {reason}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_logins_gain_little_and_many_namespaces_leave_each_login_its_reserve() {
        const MAX: usize = 120_000;
        let mut table = Table::default();
        let mut login = |namespace: usize, name: usize| {
            table.share(Tenant { namespace: &namespace.to_string(), name: &name.to_string() })
        };
        let crowd: Vec<_> = (0..100).map(|name| login(0, name)).collect();
        let others: Vec<_> = (1..300).map(|namespace| login(namespace, 0)).collect();
        let fill = |share: &Arc<Share>| {
            let allowed = (0..MAX).take_while(|_| share.allows(Budget::Watches, 1, MAX));
            allowed.inspect(|_| share.adjust(Budget::Watches, 0, 1)).count()
        };
        assert_eq!(fill(&crowd[0]), MAX / 4);
        assert!(crowd[1..].iter().all(|share| fill(share) == 1));
        assert_eq!(fill(&others[0]), MAX / 4);
        assert!(others[1..].iter().all(|share| fill(share) >= MAX / 4 / 300));
    }
}
