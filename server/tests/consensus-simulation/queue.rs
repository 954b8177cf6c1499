//! The event queue.

use std::collections::BTreeMap;

/// Events ordered by time, and by insertion if their times are equal.
pub(crate) struct EventQueue<T> {
    events: BTreeMap<(u64, u64), T>,
    insertions: u64,
}

impl<T> EventQueue<T> {
    pub(crate) fn new() -> Self {
        EventQueue { events: BTreeMap::new(), insertions: 0 }
    }

    pub(crate) fn push(&mut self, time: u64, event: T) {
        self.insertions += 1;
        self.events.insert((time, self.insertions), event);
    }

    /// Removes the first event if it is due at `now`, and returns it with its time.
    pub(crate) fn pop_until(&mut self, now: u64) -> Option<(u64, T)> {
        let first = self.events.first_entry()?;
        let time = first.key().0;
        (time <= now).then(|| (time, first.remove()))
    }
}

#[test]
fn events_are_ordered_by_time_and_then_by_insertion() {
    let mut queue = EventQueue::new();
    for (time, event) in [(5, "c"), (3, "a"), (5, "d"), (4, "b")] {
        queue.push(time, event);
    }
    assert_eq!(queue.pop_until(2), None);
    let mut order = String::new();
    while let Some((_, event)) = queue.pop_until(5) {
        order.push_str(event);
        if event == "b" {
            queue.push(5, "e");
        }
    }
    assert_eq!(order, "abcde");
}
