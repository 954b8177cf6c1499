//! What only its members can tell about each cluster of the fleet: memory, disks and certificates.
//!
//! Each member takes a kubectl process. So clusters are read in the background, few at a time, and only while
//! somebody looks at the fleet.

use futures::StreamExt as _;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};
use zk_commands::cluster::{Overview, read_overview};
use zk_commands::target::Target;

pub(crate) const AGE_MAX: Duration = Duration::from_secs(300);
const CLUSTERS_AT_ONCE: usize = 3;
/// Longer than the pause between two loads of the fleet's page.
const UNWATCHED_MAX: Duration = Duration::from_secs(20);

/// A reading and its time.
struct Reading<T>(Instant, T);

impl<T> Reading<T> {
    fn is_due(&self, now: Instant) -> bool {
        now - self.0 > AGE_MAX
    }

    /// A due reading is shown until the next one arrives, unless nobody has looked for a long time.
    fn shown(&self, now: Instant) -> Option<&T> {
        (now - self.0 < 2 * AGE_MAX).then_some(&self.1)
    }
}

#[derive(Default)]
pub(crate) struct Vitals {
    /// By `namespace/name`.
    read: RefCell<BTreeMap<String, Reading<Rc<Overview>>>>,
    asked_at: Cell<Option<Instant>>,
    is_reading: Cell<bool>,
}

impl Vitals {
    /// The last reading of the cluster `name`, unless that was long ago.
    pub(crate) fn of(&self, name: &str) -> Option<Rc<Overview>> {
        self.read.borrow().get(name)?.shown(Instant::now()).cloned()
    }

    /// Begins to read those of the `clusters` that have no recent reading, in their order.
    pub(crate) fn refresh(self: &Rc<Self>, mut clusters: Vec<Target>) {
        self.asked_at.set(Some(Instant::now()));
        if self.is_reading.replace(true) {
            return;
        }
        let read = self.read.borrow();
        clusters.retain(|target| {
            read.get(&target.name()).is_none_or(|last| last.is_due(Instant::now()))
        });

        let vitals = Rc::clone(self);
        tokio::task::spawn_local(async move {
            let is_watched =
                || vitals.asked_at.get().is_some_and(|at| at.elapsed() < UNWATCHED_MAX);
            let read = async |target: Target| {
                if is_watched()
                    && let Some(overview) = read_overview(&target).await
                {
                    vitals
                        .read
                        .borrow_mut()
                        .insert(target.name(), Reading(Instant::now(), Rc::new(overview)));
                }
            };
            futures::stream::iter(clusters).for_each_concurrent(CLUSTERS_AT_ONCE, read).await;
            vitals.is_reading.set(false);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reading_is_repeated_after_five_minutes_and_hidden_after_ten() {
        let reading = Reading(Instant::now(), ());
        let states = [4, 6, 11].map(|minutes| {
            let now = reading.0 + Duration::from_mins(minutes);
            (reading.is_due(now), reading.shown(now).is_some())
        });
        assert_eq!(states, [(false, true), (true, true), (true, false)]);
    }
}
