//! All client connections, by id, by session and by address.

use super::connection::Connection;
use super::measurements::count_reads;
use super::status::Serving;
use hashbrown::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use zk_metrics::METRICS;
use zk_protocol::ids::{ConnId, SessionId};
use zk_tree::sparse_tables::ShrinkIfSparse as _;

#[derive(Default)]
pub struct Registry {
    pub serving: Option<Serving>,
    connections: HashMap<ConnId, Arc<Connection>>,
    sessions: HashMap<SessionId, Arc<Connection>>,
    addresses: HashMap<IpAddr, u32>,
    /// Active sessions whose connections have closed since, with their timeouts in milliseconds.
    touched_before_close: HashMap<SessionId, i32>,
    last_id: u64,
}

impl Registry {
    pub fn next_id(&mut self) -> ConnId {
        self.last_id += 1;
        ConnId(self.last_id)
    }

    pub(crate) fn len(&self) -> usize {
        self.connections.len()
    }

    pub fn count_of_address(&self, ip: IpAddr) -> u32 {
        self.addresses.get(&ip).copied().unwrap_or(0)
    }

    pub fn insert(&mut self, connection: Arc<Connection>) {
        *self.addresses.entry(connection.peer.ip()).or_insert(0) += 1;
        self.connections.insert(connection.id, connection);
    }

    pub fn get(&self, id: ConnId) -> Option<&Arc<Connection>> {
        self.connections.get(&id)
    }

    pub fn by_session(&self, session: SessionId) -> Option<&Arc<Connection>> {
        self.sessions.get(&session)
    }

    /// Assigns the session to the connection. Returns the session's previous connection.
    pub fn bind(
        &mut self,
        session: SessionId,
        connection: &Arc<Connection>,
    ) -> Option<Arc<Connection>> {
        self.sessions.insert(session, Arc::clone(connection))
    }

    /// Removes the connection, and its session unless that has moved to another one. Keeps its last
    /// activity for [`Registry::drain_touched`].
    pub fn remove(&mut self, connection: &Arc<Connection>, session: SessionId, timeout_ms: i32) {
        if connection.take_activity() {
            self.touched_before_close.insert(session, timeout_ms);
        }
        if self.connections.remove(&connection.id).is_some() {
            self.connections.shrink_if_sparse();
            let ip = connection.peer.ip();
            if let Some(count) = self.addresses.get_mut(&ip) {
                *count -= 1;
                if *count == 0 {
                    self.addresses.remove(&ip);
                }
            }
        }
        let owner = self.sessions.get(&session);
        if owner.is_some_and(|owner| Arc::ptr_eq(owner, connection)) {
            self.sessions.remove(&session);
            self.sessions.shrink_if_sparse();
        }
    }

    /// See [`super::Service::drain_touched`].
    pub fn drain_touched(&mut self) -> Vec<(SessionId, i32)> {
        let mut touched: Vec<_> = self.touched_before_close.drain().collect();
        self.touched_before_close.shrink_if_sparse();
        let (mut waiting_sessions, mut waiting_reads) = (0, 0);
        for connection in self.sessions.values() {
            if connection.take_activity() {
                let state = connection.state.lock();
                touched.push((state.session, state.timeout_ms));
                waiting_sessions += u32::from(!state.queue.is_empty());
                waiting_reads += count_reads(&state.queue);
            }
        }
        METRICS.pending_session_queue_size.add(waiting_sessions.into());
        METRICS.read_commit_proc_req_queued.add(waiting_reads as f64);
        touched
    }

    pub fn all(&self) -> impl Iterator<Item = &Arc<Connection>> {
        self.connections.values()
    }

    /// Takes the sessions away from all connections and returns the connections, which stay
    /// registered until their tasks end.
    pub fn unbind_all(&mut self) -> Vec<Arc<Connection>> {
        self.sessions.clear();
        self.touched_before_close.clear();
        self.connections.values().cloned().collect()
    }
}
