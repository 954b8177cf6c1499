//! Writes watch events to the connections that may see them.

use super::{Origin, add_to_wake_list};
use crate::admission::{EventWork, Work};
use crate::connection::{CloseReason, ConnState, Connection, EventPath};
use crate::connections::Registry;
use crate::frontend::Frontend;
use crate::load::LARGE_BYTES;
use std::sync::Arc;
use zk_admin_api::usage::Counts;
use zk_metrics::METRICS;
use zk_protocol::client::{OpCode, Perms};
use zk_protocol::tenant::{Access, Principal};
use zk_tree::{EventKind, EventSink, FiredEvent, Recipient, Tenants};

/// Writes events one by one, so that the memory of each is counted before the next.
pub(super) struct Delivery<'a, 'registry> {
    pub frontend: &'a Frontend,
    pub registry: &'a Registry,
    pub origin: &'a mut Origin<'registry>,
    pub wake: &'a mut Vec<Arc<Connection>>,
    /// Counts the events, and costly ones several times.
    pub events: &'a mut usize,
    pub work: &'a mut EventWork,
    pub tenants: Option<Arc<Tenants>>,
    /// The path of the current event, if it is long, for each share among its recipients.
    pub long_paths: &'a mut Vec<Arc<EventPath>>,
}

impl Delivery<'_, '_> {
    /// Returns the current event's long path for this recipient. Recipients with the same share get
    /// the same one, so that its memory counts once.
    #[cold]
    fn store_path(&mut self, path: &Arc<str>, recipient: &ConnState) -> Arc<EventPath> {
        if let Some(stored) = self.long_paths.iter().find(|stored| stored.is_counted_for(recipient))
        {
            return Arc::clone(stored);
        }
        let memory = self.frontend.admission.memory.counter();
        let stored = Arc::new(EventPath::new(Arc::clone(path), memory, recipient));
        self.long_paths.push(Arc::clone(&stored));
        stored
    }
}

impl EventSink for Delivery<'_, '_> {
    fn begin(&mut self, kind: EventKind, watchers: usize) {
        let metric = match kind {
            EventKind::NodeCreated => &METRICS.node_created_watch_count,
            EventKind::NodeDeleted => &METRICS.node_deleted_watch_count,
            EventKind::NodeDataChanged => &METRICS.node_changed_watch_count,
            EventKind::NodeChildrenChanged => &METRICS.node_children_watch_count,
        };
        metric.add(watchers as f64);
        self.long_paths.clear();
    }

    fn fire(&mut self, fired: FiredEvent) -> Recipient {
        *self.events += 1;
        // The event may be for the same connection, and no thread locks two of them.
        self.origin.unlock();
        let Delivery { frontend, registry, .. } = *self;
        let Some(connection) = registry.get(fired.conn) else {
            return Recipient::Closed;
        };
        let mut state = connection.lock();
        if !state.is_open() {
            return Recipient::Closed;
        }
        let (ids, path) = (state.identities.all(), &fired.event.path);
        let is_readable = frontend.config.auth.skip_acl
            || fired.acl.as_deref().is_none_or(|list| list.allows(Perms::READ, ids));
        // A watch may be on an ancestor, or older than the end of a grant.
        let is_isolated =
            self.tenants.as_ref().is_some_and(|tenants| !tenants.allows(ids, path, Access::Read));
        let is_tenant =
            self.tenants.is_some() && matches!(Principal::of(ids), Principal::Tenant(_));

        let is_sent = is_readable && !is_isolated;
        let extra_units = extra_work(&fired, &state);
        *self.events += extra_units;
        // The owner's watch on `/` also matches the tenants' nodes, at a rate that they choose.
        let is_rated = is_tenant || !(is_readable || is_isolated);
        let work =
            Work { units: 1 + extra_units, rated_units: extra_units + usize::from(is_rated) };
        let ConnState { event_costs, account, .. } = &mut *state;
        if !self.work.charge(event_costs, account.share().map(|share| &*share.namespace), work) {
            tracing::warn!(peer = %connection.peer, session = %state.session.id,
                "closing a client's connection: the events of its watches would stall this member; use fewer persistent watches or smaller multis");
            state.abort(CloseReason::Overloaded);
            add_to_wake_list(connection, &mut state, self.wake);
            return Recipient::Closed;
        }
        if !is_sent {
            return Recipient::Open;
        }

        let sample = frontend.load.sample(&mut state.sampler);
        let stored = (path.len() >= EventPath::BYTES_MIN).then(|| self.store_path(path, &state));
        let bytes = state.output.write_event(&fired.event, stored);
        if sample.is_some() || bytes >= LARGE_BYTES {
            let counts = Counts { bytes: bytes as u64, ..Counts::default() };
            let describe = || (connection.load_key(&state), &fired.event.path);
            frontend.load.record(sample, OpCode::NOTIFICATION, counts, describe);
        }
        let bytes_max = frontend.admission.memory.output_bytes_max(&state, registry.len());
        if state.output.backlog_bytes() > bytes_max {
            tracing::warn!(peer = %connection.peer, session = %state.session.id,
                bytes = state.output.unsent_bytes(),
                "closing a client's connection: the client reads its events too slowly");
            // Freed at once, since the same transaction may fire many more events.
            state.abort(CloseReason::SlowReader);
        }
        add_to_wake_list(connection, &mut state, self.wake);
        Recipient::Open
    }
}

/// How many ordinary events take as long as the unusual parts of this one: many identities, or recursive
/// watches on many ancestors. The watcher has chosen both.
#[inline]
fn extra_work(fired: &FiredEvent, recipient: &ConnState) -> usize {
    const IDENTITY_BYTES_PER_UNIT: usize = 512;
    const WATCHES_PER_UNIT: usize = 4;
    recipient.identities.bytes / IDENTITY_BYTES_PER_UNIT + fired.watches / WATCHES_PER_UNIT
}
