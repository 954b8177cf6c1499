//! The messages that a follower relays for its observers.

use super::{RevalidationOrigin, Sessions};
use crate::engine::consensus::Mode;
use zk_metrics::METRICS;
use zk_protocol::client::OpCode;
use zk_protocol::ids::SessionId;
use zk_zab::LearnerConn;
use zk_zab::wire::FromLearner;

impl Sessions {
    /// Relays an observer's message to the leader, for which this member owns the observer's
    /// sessions. Source: `ObserverMaster.java`, `FollowerZooKeeperServer.java`
    /// processObserverRequest.
    pub(crate) fn relay_to_leader(&mut self, mode: &Mode, conn: LearnerConn, message: FromLearner) {
        match message {
            FromLearner::Heartbeat(heartbeat) => {
                if let Some(report) = heartbeat.report {
                    self.step(mode, |leases, cx| leases.relay_report(cx, conn, report));
                }
            }
            FromLearner::Ping { sessions, .. } => {
                self.step(mode, |leases, cx| leases.relay_apache_report(cx, conn, sessions));
            }
            FromLearner::Revalidate { session, timeout_ms } => self.forward_revalidation(
                mode,
                RevalidationOrigin::Learner(conn),
                session,
                timeout_ms,
            ),
            FromLearner::Request { session, op, .. } => {
                match op {
                    OpCode::CREATE_SESSION => {
                        self.session_observers.insert(session, Some(conn));
                    }
                    // Sent before the session moved. The leader can't detect that, and would
                    // process this request after newer ones of the same client.
                    _ if self.has_moved_from(session, Some(conn)) => return,
                    _ => {}
                }
                if let Some(link) = mode.link() {
                    METRICS.skip_learner_request_to_next_processor_count.add(1);
                    link.queue(message);
                }
            }
            FromLearner::Zab(_)
            | FromLearner::Digest { .. }
            | FromLearner::LeaseTable(_)
            | FromLearner::SessionMoved { .. } => {}
        }
    }

    /// Whether the session has moved among this member (`None`) and its observers. A session that is
    /// not known here has not moved.
    pub(crate) fn has_moved_from(&self, session: SessionId, from: Option<LearnerConn>) -> bool {
        self.session_observers.get(&session).is_some_and(|observer| *observer != from)
    }
}
