//! Values that differ between the recorded run and ours, such as zxids, and which of them correspond.

use crate::golden_client::transcript::Ports;
use harness::wire::password;
use harness::{Outcome, Server};
use std::collections::{BTreeMap, HashMap};
use std::fmt::Debug;

/// Pairs of values of Java's servers and of ours.
#[derive(Default)]
pub(crate) struct Mapping {
    ports: Vec<(u16, u16)>,
    zxids: BTreeMap<i64, i64>,
    sessions: HashMap<i64, i64>,
    /// The passwords of our sessions.
    passwords: HashMap<i64, Vec<u8>>,
    /// The time of each of our transactions, by its zxid.
    times: HashMap<i64, i64>,
}

impl Mapping {
    pub(crate) fn new(java: &[Ports], ours: &[Server]) -> Self {
        let pairs = java.iter().zip(ours).flat_map(|(java, ours)| {
            let ours = [ours.quorum_port, ours.election_port, ours.client.port()];
            java.iter().copied().zip(ours)
        });
        Mapping { ports: pairs.collect(), ..Mapping::default() }
    }

    /// Puts our ports into a `server.N` line.
    pub(crate) fn translate_member(&self, java: &str) -> String {
        let port = |text: &str| {
            let known = self.ports.iter().find(|(java, _)| java.to_string() == text);
            known.map_or_else(|| text.to_owned(), |(_, ours)| ours.to_string())
        };
        // Each port is between colons or at the end.
        java.split(':').map(port).collect::<Vec<_>>().join(":")
    }

    /// Checks the zxid of a transaction: the same everywhere, and in the same order as Java's.
    pub(crate) fn check_transaction(&mut self, java: i64, ours: i64) -> Outcome {
        if java <= 0 {
            return same("zxid", java, ours);
        }
        let known = *self.zxids.entry(java).or_insert(ours);
        same("zxid", known, ours)?;
        let before = self.zxids.range(..java).next_back();
        let after = self.zxids.range(java + 1..).next();
        if before.is_some_and(|(_, before)| *before >= ours)
            || after.is_some_and(|(_, after)| *after <= ours)
        {
            return Err(format!("zxid {ours:#x} is out of order"));
        }
        Ok(())
    }

    /// Checks the last zxid that a server has applied: not before any that a reply has shown.
    pub(crate) fn check_last_zxid(&self, java: i64, ours: i64) -> Outcome {
        if java <= 0 {
            return same("zxid", java, ours);
        }
        match self.zxids.range(..=java).next_back() {
            Some((_, seen)) if ours < *seen => Err(format!("zxid {ours:#x} is before {seen:#x}")),
            _ => Ok(()),
        }
    }

    /// Checks a transaction's time: the same in all replies.
    pub(crate) fn check_time(&mut self, java: i64, ours: i64, zxid: i64) -> Outcome {
        if java <= 0 || zxid == 0 {
            return same("time", java, ours);
        }
        let known = *self.times.entry(zxid).or_insert(ours);
        same("time", known, ours)
    }

    /// Checks a session id and its password in a connect response. A session keeps both.
    pub(crate) fn check_session(&mut self, java: i64, ours: i64, password: &[u8]) -> Outcome {
        if java == 0 || ours == 0 {
            same("session", java, ours)?;
            return same("password", &[0; 16][..], password);
        }
        let known = *self.sessions.entry(java).or_insert(ours);
        same("session", known, ours)?;
        let entry = self.passwords.entry(ours);
        let known = entry.or_insert_with(|| password.to_vec());
        same("password", &known[..], password)?;
        same("password's length", 16, password.len())
    }

    /// Checks a node's owner: a session, or a value that marks containers and TTL nodes.
    pub(crate) fn check_owner(&self, java: i64, ours: i64) -> Outcome {
        let expected = self.sessions.get(&java).copied().unwrap_or(java);
        same("owner", expected, ours)
    }

    /// Puts our session and its password into a connect request.
    pub(crate) fn translate_connect_request(&self, java: &[u8]) -> Vec<u8> {
        const SESSION: std::ops::Range<usize> = 16..24;
        const PASSWORD: std::ops::Range<usize> = 28..44;
        let mut ours = java.to_vec();
        let Some(field) = ours.get_mut(SESSION) else {
            return ours;
        };
        let java_session = i64::from_be_bytes((&*field).try_into().unwrap());
        let Some(session) = self.sessions.get(&java_session) else {
            return ours;
        };
        field.copy_from_slice(&session.to_be_bytes());
        if let Some(field) = ours.get_mut(PASSWORD)
            && *field == password(java_session)
        {
            field.copy_from_slice(&self.passwords[session]);
        }
        ours
    }
}

pub(crate) fn same<T: PartialEq + Debug>(what: &str, expected: T, found: T) -> Outcome {
    if expected == found {
        return Ok(());
    }
    Err(format!("{what}: expected {expected:?}, found {found:?}"))
}
