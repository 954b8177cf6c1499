//! What the console keeps for each ensemble that somebody looks at: its forwarded ports, a session, and the
//! samples of its load.

use crate::samples::Samples;
use crate::vitals::Vitals;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{OnceCell, watch};
use tokio::time::{Instant, sleep, sleep_until};
use zk_admin_api::usage::{Measure, Window};
use zk_client::{Session, SessionOptions};
use zk_commands::process::{Exit, Failure};
use zk_commands::target::{Fleet, Target};
use zk_commands::top::{Monitor, View};

pub(crate) const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);
/// After this long without a request for a cluster, the console drops it and ends its kubectl processes.
const UNUSED_MAX: Duration = Duration::from_secs(600);

/// The ensembles that the console can show.
pub(crate) struct Ensembles {
    pub(crate) fleet: Fleet,
    pub(crate) vitals: Rc<Vitals>,
    /// By `namespace/name`. The only ensemble without Kubernetes has the empty name.
    open: RefCell<BTreeMap<String, Rc<OnceCell<Rc<Ensemble>>>>>,
}

/// An ensemble that somebody looks at.
pub(crate) struct Ensemble {
    /// Its ZooKeeperCluster is as old as the current series of samples.
    target: RefCell<Target>,
    pub(crate) samples: RefCell<Samples>,
    /// The latest view of the load, or why there is none. `None` until the first attempt has ended.
    latest: watch::Sender<Option<Result<Rc<View>, String>>>,
    session: OnceCell<Session>,
    used_at: Cell<Instant>,
}

impl Ensembles {
    /// Begins at once to sample an only ensemble.
    pub(crate) fn new(fleet: Fleet) -> Rc<Self> {
        let ensembles =
            Rc::new(Ensembles { fleet, vitals: Rc::default(), open: RefCell::default() });
        if !ensembles.has_fleet() {
            let all = Rc::clone(&ensembles);
            tokio::task::spawn_local(async move { all.get(None).await.map(drop) });
        }
        ensembles
    }

    pub(crate) fn has_fleet(&self) -> bool {
        matches!(self.fleet, Fleet::Clusters(_))
    }

    /// The cluster `name`, or the only ensemble. The first call finds it, and begins to sample it.
    pub(crate) async fn get(self: &Rc<Self>, name: Option<&str>) -> Result<Rc<Ensemble>, Failure> {
        let name = if self.has_fleet() { name.unwrap_or_default() } else { "" };
        let slot = Rc::clone(self.open.borrow_mut().entry(name.to_owned()).or_default());
        let open = async || {
            let target = match &self.fleet {
                Fleet::One(target) => Target::clone(target),
                Fleet::Clusters(clusters) => clusters.find(name).await?,
            };
            let ensemble = Rc::new(Ensemble {
                target: RefCell::new(target),
                samples: RefCell::default(),
                latest: watch::Sender::new(None),
                session: OnceCell::new(),
                used_at: Cell::new(Instant::now()),
            });
            tokio::task::spawn_local(Rc::clone(self).keep(name.to_owned(), Rc::clone(&ensemble)));
            Ok::<_, Failure>(ensemble)
        };
        let ensemble = slot.get_or_try_init(open).await?;
        ensemble.used_at.set(Instant::now());
        Ok(Rc::clone(ensemble))
    }

    /// Samples an ensemble while it is in use, and then forgets it.
    async fn keep(self: Rc<Self>, name: String, ensemble: Rc<Ensemble>) {
        let unused = async {
            while ensemble.used_at.get().elapsed() < UNUSED_MAX {
                sleep_until(ensemble.used_at.get() + UNUSED_MAX).await;
            }
        };
        let sample = async {
            loop {
                if let Err(failure) = ensemble.sample().await {
                    ensemble.latest.send_replace(Some(Err(failure.message)));
                    sleep(REFRESH_INTERVAL).await;
                }
            }
        };
        tokio::select! {
            () = unused, if self.has_fleet() => {}
            () = sample => {}
        }
        self.open.borrow_mut().remove(&name);
    }
}

impl Ensemble {
    pub(crate) fn target(&self) -> Target {
        self.target.borrow().clone()
    }

    /// Reads the members again and again. Fails if the ensemble has none. Returns during an adoption,
    /// because that changes which members can be asked.
    async fn sample(&self) -> Result<(), Failure> {
        let target = self.target().refreshed().await?;
        self.target.replace(target.clone());
        let (mut monitor, began) = (Monitor::new(&target).await?, Instant::now());
        while !target.is_being_adopted() || began.elapsed() < REFRESH_INTERVAL {
            let next = Instant::now() + SAMPLE_INTERVAL;
            let view = monitor.read(Window::Minute, Measure::Requests).await;
            self.samples.borrow_mut().add(zk_os::now(), &view.members);
            self.latest.send_replace(Some(Ok(Rc::new(view))));
            sleep_until(next).await;
        }
        Ok(())
    }

    /// The members, and the load of the last minute. Waits only for the first sample.
    pub(crate) async fn view(&self) -> Result<Rc<View>, Failure> {
        let mut latest = self.latest.subscribe();
        let view = latest.wait_for(Option::is_some).await.ok().and_then(|view| view.clone());
        view.expect("`self` has the sender").map_err(|text| Failure::new(Exit::Unavailable, text))
    }

    /// The session through which the pages read nodes.
    pub(crate) async fn session(&self) -> Result<&Session, Failure> {
        let options = SessionOptions { replaces_expired: true, ..SessionOptions::default() };
        Ok(self.session.get_or_try_init(async || self.target().open_session(options).await).await?)
    }
}
