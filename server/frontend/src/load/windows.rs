//! The load of the last minute and hour. Each window consists of slots that expire one by one.

use super::sketch::{Sketch, heaviest};
use std::sync::Arc;
use zk_admin_api::usage::{Client, Counts, UsageReport, Window};

const SLOTS: usize = 6;
/// A request counts for the subtrees of its path's first names.
const DEPTH_MAX: usize = 4;
/// The longest path or user name that is stored.
const KEY_BYTES_MAX: usize = 160;

/// Clones share their slots, so that a report needs no lock while it is computed.
#[derive(Clone, Debug, Default)]
pub(super) struct LoadWindows {
    now_s: u64,
    /// By [`Window`]; the current slot comes first.
    windows: [[Arc<Slot>; SLOTS]; 2],
}

#[derive(Clone, Debug, Default)]
struct Slot {
    total: Counts,
    clients: Sketch<Client>,
    users: Sketch<String>,
    paths: Sketch<String>,
    operations: Sketch<String>,
}

/// The time that each of the window's [`SLOTS`] slots covers.
fn slot_seconds(window: Window) -> u64 {
    match window {
        Window::Minute => 10,
        Window::Hour => 600,
    }
}

/// The part of a client's text that is stored.
pub(crate) fn shorten(text: &str) -> &str {
    &text[..text.floor_char_boundary(KEY_BYTES_MAX)]
}

impl LoadWindows {
    /// Sets the seconds since the start, and replaces the slots that have expired by empty ones.
    pub(super) fn advance(&mut self, now_s: u64) {
        for window in [Window::Minute, Window::Hour] {
            let (slots, length) = (&mut self.windows[window as usize], slot_seconds(window));
            for _ in (self.now_s / length..now_s / length).take(SLOTS) {
                slots.rotate_right(1);
                slots[0] = Arc::default();
            }
        }
        self.now_s = now_s;
    }

    /// Adds work to the current slot of each window: to the total, the client, its user, the
    /// operation, and the subtrees of `path`. `path` is empty if the operation has none.
    pub(super) fn add(&mut self, client: &Client, operation: &str, path: &str, counts: Counts) {
        let path = shorten(path);
        for [current, ..] in &mut self.windows {
            let slot = Arc::make_mut(current);
            slot.total.add(counts, 1);
            slot.clients.add(client, counts);
            slot.users.add(&client.user, counts);
            slot.operations.add(operation, counts);
            let ends = path.match_indices('/').map(|(at, _)| at).chain([path.len()]);
            for end in ends.filter(|end| *end > 0).take(DEPTH_MAX) {
                slot.paths.add(&path[..end], counts);
            }
        }
    }

    /// The total load of a window, and its heaviest clients, users, subtrees and operations.
    pub(super) fn report(&self, window: Window) -> UsageReport {
        let slots = || self.windows[window as usize].iter();
        let mut total = Counts::default();
        slots().for_each(|slot| total.add(slot.total, 1));
        let length = slot_seconds(window);
        let covered = (SLOTS as u64 - 1) * length + self.now_s % length;
        UsageReport {
            // The current second has begun.
            seconds: covered.min(self.now_s) + 1,
            total,
            clients: heaviest(slots().map(|slot| &slot.clients)),
            users: heaviest(slots().map(|slot| &slot.users)),
            paths: heaviest(slots().map(|slot| &slot.paths)),
            operations: heaviest(slots().map(|slot| &slot.operations)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(windows: &mut LoadWindows, path: &str) {
        let client = Client {
            address: ([10, 0, 0, 1], 1).into(),
            session: "0x1".to_owned(),
            user: "sasl:alice".to_owned(),
        };
        let counts = Counts { requests: 1, ..Counts::default() };
        windows.add(&client, "getData", path, counts);
    }

    #[test]
    fn load_expires_after_a_minute_and_after_an_hour() {
        let mut windows = LoadWindows::default();
        request(&mut windows, "/a");
        let mut at = |now_s| {
            windows.advance(now_s);
            let reports = [Window::Minute, Window::Hour].map(|window| windows.report(window));
            reports.map(|report| (report.seconds, report.total.requests))
        };
        assert_eq!(at(59), [(60, 1), (60, 1)]);
        assert_eq!(at(60), [(51, 0), (61, 1)]);
        assert_eq!(at(3599), [(60, 0), (3600, 1)]);
        assert_eq!(at(3600), [(51, 0), (3001, 0)]);
    }

    #[test]
    fn subtrees_are_listed_with_limited_depth_and_length() {
        let mut windows = LoadWindows::default();
        let long = format!("/{}", "é".repeat(1000));
        for path in ["/a/b/c/d/1", "/a/b/c/d/2", "/a/x", "/", "", &long] {
            request(&mut windows, path);
        }
        let paths = windows.report(Window::Minute).paths;
        let paths: Vec<_> = paths.iter().map(|path| (&*path.key, path.counts.requests)).collect();
        assert_eq!(
            paths,
            [
                ("/a", 3),
                ("/a/b", 2),
                ("/a/b/c", 2),
                ("/a/b/c/d", 2),
                ("/", 1),
                ("/a/x", 1),
                (&long[..159], 1)
            ]
        );
    }
}
