//! Remembers authenticators for as long as their time would be accepted.
//!
//! A full cache forgets the older half of the principal that has the most entries, and refuses that
//! principal's authenticators of the forgotten time. So it never accepts a replay, and a flood of
//! logins harms only its own principal.

use crate::Principal;
use crate::refusal::{Refusal, Result};
use regex_lite::Regex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

pub(crate) const ENTRIES_MAX: usize = 1 << 16;
const PRUNE_INTERVAL_US: u64 = 60_000_000;

/// An authenticator's time in microseconds, and the end of its checksum.
type Entry = (i64, [u8; 8]);

/// Tells the principals of other members from those that this member answers to.
#[derive(Clone, Debug)]
pub struct MemberNames {
    all: Regex,
    own: String,
}

impl MemberNames {
    /// `pattern` matches the first label of each member's host name, such as `zk-[0-9]+`.
    ///
    /// # Errors
    /// What is wrong with the pattern.
    pub fn new(pattern: &str, own_host: &str) -> std::result::Result<Self, String> {
        let all = Regex::new(&format!("(?i)^(?:{pattern})$")).map_err(|error| error.to_string())?;
        let own = first_label(own_host).to_owned();
        if !all.is_match(&own) {
            return Err(format!("does not match `{own}`, this member's name in its server.N"));
        }
        Ok(Self { all, own })
    }

    /// Whether the host in the service's principal is that of a member other than this one.
    pub(crate) fn is_other_member(&self, service: &Principal) -> bool {
        let name = service.host.as_deref().map(first_label);
        name.is_some_and(|name| !name.eq_ignore_ascii_case(&self.own) && self.all.is_match(name))
    }
}

impl PartialEq for MemberNames {
    fn eq(&self, other: &Self) -> bool {
        self.all.as_str() == other.all.as_str() && self.own == other.own
    }
}

fn first_label(host: &str) -> &str {
    host.split_once('.').map_or(host, |(label, _)| label)
}

/// The authenticators that this process has accepted.
#[derive(Debug, Default)]
pub struct ReplayCache(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    clients: BTreeMap<String, Used>,
    count: usize,
    pruned_before_us: i64,
}

#[derive(Debug, Default)]
struct Used {
    entries: BTreeSet<Entry>,
    forgotten_before: Entry,
}

impl ReplayCache {
    /// Records an authenticator of `client`. Fails if it was used before, or if a full cache cannot
    /// rule that out. The caller has refused those before `oldest_us`, so their entries can be
    /// dropped.
    pub(crate) fn insert(&self, client: &str, entry: Entry, oldest_us: i64) -> Result<()> {
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Another thread may have read the clock a little earlier.
        let expired_us = oldest_us - PRUNE_INTERVAL_US as i64;
        if table.pruned_before_us.abs_diff(expired_us) >= PRUNE_INTERVAL_US {
            table.prune(expired_us);
        }
        if table.count >= ENTRIES_MAX {
            table.halve_largest();
        }

        let is_forgotten =
            table.clients.get(client).is_some_and(|known| entry < known.forgotten_before);
        if is_forgotten || table.count >= ENTRIES_MAX {
            return Err(Refusal::ReplayCacheFull(client.to_owned()));
        }
        if !table.clients.entry(client.to_owned()).or_default().entries.insert(entry) {
            return Err(Refusal::Replay(client.to_owned()));
        }
        table.count += 1;
        Ok(())
    }
}

impl Table {
    fn prune(&mut self, before_us: i64) {
        self.clients.retain(|_, used| {
            used.entries = used.entries.split_off(&(before_us, [0; 8]));
            !used.entries.is_empty()
        });
        self.count = self.clients.values().map(|used| used.entries.len()).sum();
        self.pruned_before_us = before_us;
    }

    /// Forgets the older half of the entries of the client that has the most, and records up to
    /// where.
    fn halve_largest(&mut self) {
        if let Some(used) = self.clients.values_mut().max_by_key(|used| used.entries.len())
            && let Some(&middle) = used.entries.iter().nth(used.entries.len() / 2)
        {
            self.count -= used.entries.len() / 2;
            *used = Used { entries: used.entries.split_off(&middle), forgotten_before: middle };
        }
    }
}
