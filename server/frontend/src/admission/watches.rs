//! Limits watches: `watchMaxBytes`, `sessionWatchMaxBytes`, a login's share, and `watchesPerSession`.
//!
//! The limits on memory stop growth. Above them is a reserve, for watches that clients already depend on:
//!
//! - all watches while a member is missing, because its clients have come here;
//! - the watches that a session restores after a reconnect;
//! - watches that replace fired ones;
//! - the first few watches of a session, which locks and elections need.
//!
//! A refusal closes the connection. Every client notices that, and tries another member.

use super::FAILOVER_FACTOR;
use crate::connection::{Budget, Share};
use std::sync::Arc;
use zk_protocol::client::Id;
use zk_protocol::ids::ConnId;
use zk_tree::{WatcherType, Watches};

/// The memory of a session's first few watches.
const FEW_WATCHES_BYTES: usize = 4 << 10;

/// A connection's watches exceed a limit. The text completes the warning "the client's watches exceed …".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WatchesFull(pub(crate) &'static str);

const SUBTREE_IS_FULL: WatchesFull =
    WatchesFull("the number allowed in a subtree (the setting limit.NAME.watchesPerSession)");

/// The limits on the watches of one connection.
pub(crate) struct WatchLimits<'a> {
    pub(crate) conn: ConnId,
    pub(crate) auth: &'a [Id],
    pub(crate) share: Option<&'a Arc<Share>>,
    /// The most memory that the connection's watches have taken.
    pub(crate) peak_bytes: &'a mut usize,
    pub(crate) is_member_missing: bool,
}

impl WatchLimits<'_> {
    /// Checks a watch that a read sets.
    pub(crate) fn admit(
        &mut self,
        watches: &Watches,
        path: &str,
        kind: WatcherType,
    ) -> Result<(), WatchesFull> {
        let is_subtree_full = watches.subtree_limits().iter().any(|limit| {
            limit.watches_per_session.is_some_and(|max| {
                limit.covers(path)
                    && limit.applies_to(self.auth)
                    && watches.len_in_subtree(self.conn, &limit.path) >= max.get()
                    && !watches.contains(path, self.conn, kind)
            })
        });
        if is_subtree_full {
            return Err(SUBTREE_IS_FULL);
        }
        self.admit_bytes(watches, watches.cost_of(path, self.conn, kind))
    }

    /// Checks further watches that take this much memory.
    pub(crate) fn admit_bytes(
        &mut self,
        watches: &Watches,
        bytes: usize,
    ) -> Result<(), WatchesFull> {
        if bytes == 0 {
            return Ok(());
        }
        let (limits, own_bytes) = (watches.limits(), watches.bytes_of(self.conn) + bytes);
        let grows = own_bytes > *self.peak_bytes;
        if grows && own_bytes > limits.session_bytes_max {
            return Err(WatchesFull("sessionWatchMaxBytes"));
        }

        let with_reserve = limits.bytes_max.saturating_mul(FAILOVER_FACTOR);
        let may_use_reserve = !grows || own_bytes <= FEW_WATCHES_BYTES || self.is_member_missing;
        let mut bytes_max = if may_use_reserve { with_reserve } else { limits.bytes_max };
        if let Some(share) = self.share {
            let uncharged = bytes + watches.uncharged_bytes(self.conn, &**share);
            if !share.allows(Budget::Watches, uncharged, bytes_max) {
                return Err(WatchesFull("the share of watchMaxBytes that one login may use"));
            }
            // What other logins take of the reserve must not stop this one.
            bytes_max = with_reserve;
        }
        if watches.bytes() + bytes > bytes_max {
            return Err(WatchesFull("watchMaxBytes"));
        }
        *self.peak_bytes = own_bytes.max(*self.peak_bytes);
        Ok(())
    }

    /// Records that the session had watches of this size on its last connection. It gets them back even if
    /// its own limit was lowered since.
    pub(crate) fn expect_restored(&mut self, bytes: usize) {
        *self.peak_bytes = self.peak_bytes.saturating_add(bytes);
    }

    /// Checks the number of watches after a setWatches.
    pub(crate) fn check_subtrees(&self, watches: &Watches) -> Result<(), WatchesFull> {
        let is_exceeded = watches.subtree_limits().iter().any(|limit| {
            let count = || watches.len_in_subtree(self.conn, &limit.path);
            limit.watches_per_session.is_some_and(|max| count() > max.get())
                && limit.applies_to(self.auth)
        });
        if is_exceeded { Err(SUBTREE_IS_FULL) } else { Ok(()) }
    }
}
