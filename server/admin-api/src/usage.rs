//! `GET /commands/usage`: the clients, users, subtrees and operations that cause the most load.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::SocketAddr;

/// The period that a report covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Window {
    /// The last minute.
    Minute,
    /// The last hour.
    Hour,
}

/// The load on one member. Each list has the heaviest entries by each [`Measure`], sorted by
/// requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsageReport {
    /// The time that the counts cover, at least 1.
    pub seconds: u64,
    /// The sum over all clients, including those that are not listed.
    pub total: Counts,
    /// By connection.
    pub clients: Vec<Entry<Client>>,
    /// By [`Client::user`].
    pub users: Vec<Entry<String>>,
    /// By subtree.
    pub paths: Vec<Entry<String>>,
    /// By operation, such as `getData`.
    pub operations: Vec<Entry<String>>,
}

/// The load of one client, user, subtree or operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry<K> {
    /// The source of the load. Clients choose user names and paths: escape them for a terminal.
    pub key: K,
    /// The load.
    #[serde(flatten)]
    pub counts: Counts,
}

/// A client's connection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Client {
    /// The client's address and port.
    pub address: SocketAddr,
    /// The session id, such as `0x100000a`.
    pub session: String,
    /// The identity, such as `sasl:alice`; `ip:10.0.0.7` without a login.
    pub user: String,
}

/// Amounts of load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Requests, including refused ones, but not pings and logins.
    pub requests: u64,
    /// Bytes of requests, of replies to reads, and of watch events.
    pub bytes: u64,
    /// Watches that were set.
    pub watches: u64,
    /// Nanoseconds spent on answering reads, and on receiving and applying writes.
    pub time_ns: u64,
    /// Requests that a limit or a quota has delayed or refused.
    pub limited: u64,
}

/// A field of [`Counts`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
#[allow(missing_docs)] // See the fields.
pub enum Measure {
    Requests,
    Bytes,
    Watches,
    Time,
    Limited,
}

impl Measure {
    /// In the order of the fields.
    pub const ALL: [Self; 5] =
        [Self::Requests, Self::Bytes, Self::Watches, Self::Time, Self::Limited];
}

impl fmt::Display for Window {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

impl fmt::Display for Measure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

impl Counts {
    /// The value of one field.
    #[must_use]
    #[inline]
    pub fn get(mut self, measure: Measure) -> u64 {
        *self.get_mut(measure)
    }

    /// One field.
    #[inline]
    pub fn get_mut(&mut self, measure: Measure) -> &mut u64 {
        match measure {
            Measure::Requests => &mut self.requests,
            Measure::Bytes => &mut self.bytes,
            Measure::Watches => &mut self.watches,
            Measure::Time => &mut self.time_ns,
            Measure::Limited => &mut self.limited,
        }
    }

    /// Adds `other` a number of times.
    #[inline]
    pub fn add(&mut self, other: Counts, times: u64) {
        for measure in Measure::ALL {
            let sum = self.get_mut(measure);
            *sum = sum.saturating_add(other.get(measure).saturating_mul(times));
        }
    }
}
