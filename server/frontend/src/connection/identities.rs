//! The identities that a connection's client has proven.

use crate::sasl::Exchange;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;
use zk_protocol::client::Id;
use zk_protocol::tenant::{Principal, Tenant};
use zk_tree::Tenants;

/// Anybody can add `digest` identities, so the session journal has only this many of a connection.
const JOURNAL_DIGESTS_MAX: usize = 3;

/// The identities of a connection, and the state of its logins.
#[derive(Debug)]
pub(crate) struct Identities {
    all: Arc<[Id]>,
    /// `all`, and the markers of the scheme [`Id::USER_DIGEST`], which only the leader needs.
    for_writes: Arc<[Id]>,
    /// The person that the client has declared. It is not in `all`, so that no ACL, limit or other
    /// member sees it.
    person: Option<Arc<str>>,
    /// Memory that they take; 0 while there is only the client's address.
    pub bytes: usize,
    /// The SASL login, also after its end.
    pub(crate) sasl: Option<Box<Exchange>>,
    /// The issuer of the client's certificate.
    pub(crate) issuer: Option<Box<str>>,
    /// The name in the ticket of a login by Kerberos.
    pub(crate) principal: Option<Box<str>>,
    /// Whether that principal needs a tenant to use a shared ensemble.
    pub(crate) is_stranger: bool,
    /// The generation of the credentials that the first login was checked against.
    pub(crate) first_generation: Option<u32>,
    /// The number of `auth` and `sasl` requests.
    pub(crate) login_requests: u8,
    /// Until when the next of these requests waits.
    pub(crate) delayed_until: Option<Instant>,
    /// Whether the session journal has this connection with its current identities.
    pub(crate) are_in_journal: bool,
}

impl Identities {
    pub(super) fn new(ip: IpAddr) -> Self {
        let all: Arc<[Id]> = Arc::from([Id::new("ip", host_address(ip))]);
        Identities {
            for_writes: Arc::clone(&all),
            all,
            person: None,
            bytes: 0,
            sasl: None,
            issuer: None,
            principal: None,
            is_stranger: false,
            first_generation: None,
            login_requests: 0,
            delayed_until: None,
            are_in_journal: false,
        }
    }

    pub(crate) fn all(&self) -> &Arc<[Id]> {
        &self.all
    }

    pub(crate) fn for_writes(&self) -> &Arc<[Id]> {
        &self.for_writes
    }

    pub(crate) fn person(&self) -> Option<Arc<str>> {
        self.person.clone()
    }

    /// Records which person uses this connection. Only the first declaration after a verified login
    /// counts.
    pub(crate) fn declare_person(&mut self, name: &str) {
        if self.person.is_none() && Principal::of(&self.all) != Principal::Anonymous {
            self.person = Some(name.into());
            self.are_in_journal = false;
        }
    }

    /// The principal that has proven this identity. `None` unless it is from Kerberos.
    pub(crate) fn principal_of(&self, id: &Id) -> Option<&str> {
        if id.scheme == "sasl" { self.principal.as_deref() } else { None }
    }

    /// Whether the client logged in by Kerberos, and its principal's tenant has changed since.
    /// Either the client's tenant no longer lists the principal, or the client had no tenant and
    /// has or needs one now.
    pub(crate) fn has_outdated_tenant(&self, tenants: Option<&Tenants>) -> bool {
        let login = self.all.iter().find(|id| id.scheme == "sasl");
        let (Some(login), Some(principal), Some(tenants)) =
            (login, self.principal.as_deref(), tenants)
        else {
            return false;
        };
        match Tenant::of_user(&login.id) {
            Some(_) => !is_tenant_of(Some(tenants), login, Some(principal)),
            None => {
                self.is_stranger
                    || tenants.iter().any(|(_, settings)| settings.stands_for(principal))
            }
        }
    }

    /// The identities that the session journal records.
    pub(crate) fn for_journal(&self) -> impl Iterator<Item = &Id> {
        for_journal(&self.all)
    }

    /// Adds the identities that are new, and returns true. Returns false and adds none if the
    /// connection's identities would then take more than `bytes_max`.
    pub(crate) fn try_add(&mut self, ids: Vec<Id>, bytes_max: usize) -> bool {
        if ids.iter().all(|id| self.for_writes.contains(id)) {
            return true;
        }
        let mut for_writes = self.for_writes.to_vec();
        for id in ids {
            if !for_writes.contains(&id) {
                for_writes.push(id);
            }
        }
        let for_writes: Arc<[Id]> = Arc::from(for_writes);
        let all = Id::without_markers(&for_writes);

        let bytes_of = |ids: &[Id]| {
            size_of_val(ids) + ids.iter().map(|id| id.scheme.len() + id.id.len()).sum::<usize>()
        };
        let copy_bytes = if Arc::ptr_eq(&all, &for_writes) { 0 } else { bytes_of(&all) };
        let bytes = bytes_of(&for_writes) + copy_bytes;
        if bytes > bytes_max {
            return false;
        }
        self.bytes = bytes;
        self.are_in_journal &= for_journal(&all).eq(self.for_journal());
        (self.all, self.for_writes) = (all, for_writes);
        true
    }
}

/// Whether the identity is that of a tenant that stands for the principal.
pub(crate) fn is_tenant_of(tenants: Option<&Tenants>, id: &Id, principal: Option<&str>) -> bool {
    let settings = tenants.and_then(|tenants| tenants.get(Tenant::of_user(&id.id)?));
    settings.zip(principal).is_some_and(|(settings, principal)| settings.stands_for(principal))
}

/// The identities for the session journal: all but those of `digest`, then the first
/// [`JOURNAL_DIGESTS_MAX`] of `digest`.
fn for_journal(ids: &[Id]) -> impl Iterator<Item = &Id> {
    let digests = ids.iter().filter(|id| id.scheme == "digest");
    let proven = ids.iter().filter(|id| id.scheme != "digest");
    proven.chain(digests.take(JOURNAL_DIGESTS_MAX))
}

/// An address as Java prints it: IPv6 unabbreviated, IPv4-mapped as IPv4.
/// Source: `Inet6Address.getHostAddress`.
pub(crate) fn host_address(ip: IpAddr) -> String {
    match ip.to_canonical() {
        IpAddr::V4(ip) => ip.to_string(),
        IpAddr::V6(ip) => {
            let parts: Vec<String> = ip.segments().iter().map(|part| format!("{part:x}")).collect();
            parts.join(":")
        }
    }
}

/// The name to show for an identity. Source: `AuthenticationProvider.java` getUserName.
pub(crate) fn user_name(id: &Id) -> &str {
    match id.scheme.as_str() {
        "digest" => id.id.split(':').next().unwrap_or_default(),
        "ip" | "sasl" | "x509" => &id.id,
        // `world`, `super` and unknown schemes have no provider, so no name.
        _ => "",
    }
}
