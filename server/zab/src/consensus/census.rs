//! Tells a voter with an empty disk whether its ensemble is new.
//!
//! Such a voter may have acknowledged transactions before it lost its disk. If each other voter has been
//! empty at some time since then, no voter has any of these, and its vote can't discard one.

use super::notification::{Notification, PeerState};
use super::{Core, NowMs};
use std::collections::BTreeMap;
use zk_protocol::ids::{Epoch, ServerId, Zxid};

/// A member repeats its last notification on a new connection, however old that is. One that has a
/// history by now corrects that within this time.
const CONFIRMATION_MS: u64 = 400;

/// What the other voters have, as far as one with an empty disk knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OtherVoters {
    /// All are empty, so the ensemble is new.
    AreEmpty,
    /// These have a history or a leader.
    HaveData(Vec<ServerId>),
    /// None is known to have data, but these have not shown yet that they are empty.
    Unknown(Vec<ServerId>),
}

#[derive(Clone, Copy)]
enum Answer {
    HasData,
    /// Zabra's member, which repeats its notifications while it looks for a leader.
    Empty {
        first: NowMs,
        last: NowMs,
    },
    /// Apache's member, which may be silent for a minute.
    EmptySince(NowMs),
}

/// The other voters' last answers.
#[derive(Default)]
pub(super) struct Census(BTreeMap<ServerId, Answer>);

impl Census {
    pub(super) fn record(
        &mut self,
        core: &Core,
        now: NowMs,
        from: ServerId,
        notification: &Notification,
    ) {
        let Notification { state, vote, reach, .. } = notification;
        // No member votes for a shorter history than its own.
        let (epoch, zxid) = reach.as_ref().map_or((vote.peer_epoch, vote.zxid), |own| own.history);
        let is_empty = *state == PeerState::Looking && epoch <= Epoch(0) && zxid <= Zxid::ZERO;
        let first = match self.0.get(&from) {
            Some(Answer::Empty { first, .. } | Answer::EmptySince(first)) => *first,
            Some(Answer::HasData) | None => now,
        };
        let answer = match reach {
            _ if !is_empty => Answer::HasData,
            Some(_) => Answer::Empty { first, last: now },
            None => Answer::EmptySince(first),
        };
        // Anybody can send a notification, with any id.
        if core.configs.is_voter(from) {
            self.0.insert(from, answer);
        }
    }

    pub(super) fn result(&self, core: &Core, now: NowMs) -> OtherVoters {
        let (mut with_data, mut unknown) = (Vec::new(), Vec::new());
        for id in core.configs.voters().into_iter().filter(|id| *id != core.settings.me) {
            match self.0.get(&id) {
                Some(Answer::HasData) => with_data.push(id),
                Some(Answer::Empty { first, last }) if *last >= first.plus(CONFIRMATION_MS) => {}
                Some(Answer::EmptySince(first)) if now >= first.plus(CONFIRMATION_MS) => {}
                _ => unknown.push(id),
            }
        }
        match (with_data.is_empty(), unknown.is_empty()) {
            (false, _) => OtherVoters::HaveData(with_data),
            (true, false) => OtherVoters::Unknown(unknown),
            (true, true) => OtherVoters::AreEmpty,
        }
    }
}
