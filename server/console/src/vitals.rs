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

#[derive(Default)]
pub(crate) struct Vitals {
    /// By `namespace/name`, with the time of the reading.
    read: RefCell<BTreeMap<String, (Instant, Rc<Overview>)>>,
    asked_at: Cell<Option<Instant>>,
    is_reading: Cell<bool>,
}

impl Vitals {
    /// The last reading of the cluster `name`, unless that was long ago.
    pub(crate) fn of(&self, name: &str) -> Option<Rc<Overview>> {
        let (at, overview) = self.read.borrow().get(name).cloned()?;
        (at.elapsed() < 2 * AGE_MAX).then_some(overview)
    }

    /// Begins to read those of the `clusters` that have no recent reading, in their order.
    pub(crate) fn refresh(self: &Rc<Self>, mut clusters: Vec<Target>) {
        self.asked_at.set(Some(Instant::now()));
        if self.is_reading.replace(true) {
            return;
        }
        let read = self.read.borrow();
        clusters
            .retain(|target| read.get(&target.name()).is_none_or(|(at, _)| at.elapsed() > AGE_MAX));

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
                        .insert(target.name(), (Instant::now(), Rc::new(overview)));
                }
            };
            futures::stream::iter(clusters).for_each_concurrent(CLUSTERS_AT_ONCE, read).await;
            vitals.is_reading.set(false);
        });
    }
}
