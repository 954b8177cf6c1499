//! Local sessions (`localSessionsEnabled`): only one member knows them. They need no transactions,
//! can't move to another member, and can't own ephemeral nodes. A local session that creates one
//! becomes a global session first if `localSessionsUpgradingEnabled` is set.
//! Source: `UpgradeableSessionTracker.java`, `LeaderSessionTracker.java`,
//! `LearnerSessionTracker.java`, `QuorumZooKeeperServer.java`.

use super::Sessions;
use crate::engine::consensus::Mode;
use bytes::Bytes;
use std::collections::HashMap;
use tracing::{debug, info};
use zk_config::ServerConfig;
use zk_frontend::{Activity, WriteRequest};
use zk_leases::SessionTracker;
use zk_protocol::client::borrowed::{Create, Operation};
use zk_protocol::client::create::CreateMode;
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::ids::{ConnId, ServerId, SessionId};
use zk_protocol::jute::Reader;
use zk_protocol::txn::{Request, Resumption, SessionCheck};

/// This member's local sessions.
pub(super) struct LocalSessions {
    tick_ms: i32,
    may_upgrade: bool,
    tracker: SessionTracker,
    /// Active global sessions that are not reported to the leader yet.
    unreported: HashMap<SessionId, Activity>,
}

impl LocalSessions {
    /// Returns `None` if all sessions are global: by default, and on a standalone server.
    pub(super) fn new(config: &ServerConfig) -> Option<Self> {
        let is_enabled = config.client.local_sessions_enabled && config.is_distributed();
        is_enabled.then(|| LocalSessions {
            tick_ms: config.tick_time_ms,
            may_upgrade: config.client.local_sessions_upgrading_enabled,
            tracker: SessionTracker::new(config.tick_time_ms),
            unreported: HashMap::new(),
        })
    }

    /// Ends all local sessions, because their connections are closed. Clients can't resume them.
    pub(super) fn clear(&mut self) {
        self.tracker = SessionTracker::new(self.tick_ms);
    }

    /// Removes a session that has become global.
    pub(super) fn remove(&mut self, session: SessionId) {
        self.tracker.remove(session);
    }

    /// Resumes a session on another connection. Returns false if it is not a local session.
    pub(super) fn touch(&mut self, session: SessionId, timeout_ms: i32, now_ms: i64) -> bool {
        self.tracker.touch(session, timeout_ms, now_ms)
    }

    /// Checks a session that is not global, for a request through member `from`. The leader `me`
    /// does not know other members' local sessions, and accepts them.
    /// Source: `LeaderSessionTracker.java` checkSession.
    pub(super) fn check(&self, session: SessionId, from: ServerId, me: ServerId) -> SessionCheck {
        // The highest byte of a session's id is the id of the member that created it.
        let was_created_here = session.0 >> 56 == me.0;
        let is_valid = if from == me { self.tracker.contains(session) } else { !was_created_here };
        if is_valid { SessionCheck::Local } else { SessionCheck::Expired }
    }
}

/// Whether a request would create an ephemeral node.
/// Source: `QuorumZooKeeperServer.java` checkUpgradeSession.
fn creates_ephemeral(op: OpCode, body: &[u8]) -> bool {
    let is_ephemeral = |create: &Create<'_>| {
        CreateMode::from_flags(create.flags).is_some_and(CreateMode::is_ephemeral)
    };
    let mut input = Reader::new(body);
    match op {
        OpCode::CREATE | OpCode::CREATE2 | OpCode::CREATE_IF_NOT_EXISTS => {
            Create::read(op, &mut input).is_ok_and(|create| is_ephemeral(&create))
        }
        OpCode::MULTI => Operation::read_all(&mut input).is_ok_and(|parts| {
            let mut parts = parts.iter();
            parts.any(|part| matches!(part, Operation::Create(_, create) if is_ephemeral(create)))
        }),
        _ => false,
    }
}

/// What remains to do with a client's request after [`Sessions::submit_local`].
pub(crate) enum LocalResult {
    /// The client has its reply.
    Answered,
    /// Propose or forward the request.
    Submit,
    /// First propose or forward this createSession, which makes the session global.
    Upgrade(Request),
}

impl Sessions {
    /// Processes a request that concerns only a local session.
    pub(crate) fn submit_local(&mut self, mode: &Mode, request: &WriteRequest) -> LocalResult {
        let Some(local) = &mut self.local else {
            return LocalResult::Submit;
        };
        let now_ms = self.leases.clock.at(self.clock.now_ms());
        let Request { session, op, .. } = request.request;
        let WriteRequest { conn, number, .. } = *request;
        let body = &request.request.body;
        match op {
            OpCode::CREATE_SESSION => {
                let Ok(timeout_ms) = Reader::new(body).int() else {
                    return LocalResult::Submit;
                };
                local.tracker.add(session, timeout_ms, now_ms);
                self.update_local_session_count();
                self.frontend.complete_revalidation(conn, session, Resumption::Unmarked);
                LocalResult::Answered
            }
            _ if !local.tracker.contains(session) => LocalResult::Submit,
            OpCode::CLOSE_SESSION => {
                local.tracker.remove(session);
                self.update_local_session_count();
                self.answer_locally(conn, number, ErrorCode::OK)
            }
            _ if !creates_ephemeral(op, body) => LocalResult::Submit,
            _ if local.may_upgrade => {
                let timeout_ms = local.tracker.timeout_ms(session).unwrap_or(0);
                local.tracker.remove(session);
                self.update_local_session_count();
                // The leader does not know the lease that this member has granted.
                self.frontend.connections.end_lease(conn);
                info!(%session, "upgraded a local session to a global one");
                let body = Bytes::copy_from_slice(&timeout_ms.to_be_bytes());
                LocalResult::Upgrade(Request::internal(session, OpCode::CREATE_SESSION, body))
            }
            // A leader refuses requests with an error transaction, as usual. It also refuses the
            // learners' multis: their replies have an error for each operation.
            _ if mode.orders_transactions() || op == OpCode::MULTI => LocalResult::Submit,
            // The leader does not know the session, and would answer that it has expired.
            _ => self.answer_locally(conn, number, ErrorCode::EPHEMERAL_ON_LOCAL_SESSION),
        }
    }

    pub(crate) fn is_local(&self, session: SessionId) -> bool {
        self.local.as_ref().is_some_and(|local| local.tracker.contains(session))
    }

    /// Renews a session, and returns true, if it is local.
    pub(crate) fn touch_local(&mut self, session: SessionId, timeout_ms: i32) -> bool {
        let now_ms = self.now_ms();
        self.local.as_mut().is_some_and(|local| local.touch(session, timeout_ms, now_ms))
    }

    pub(crate) fn end_local_sessions(&mut self) {
        self.local.iter_mut().for_each(LocalSessions::clear);
        self.update_local_session_count();
    }

    fn answer_locally(&self, conn: ConnId, number: u64, err: ErrorCode) -> LocalResult {
        self.frontend.answer_locally(conn, number, err);
        LocalResult::Answered
    }

    /// Returns the global sessions that were active since the last report. Extends the local ones.
    pub(super) fn take_active_sessions(&mut self) -> Vec<Activity> {
        let mut active = self.keep_global(self.frontend.connections.drain_touched());
        if let Some(local) = &mut self.local {
            local.unreported.extend(active.drain(..).map(|activity| (activity.session, activity)));
            active.extend(local.unreported.drain().map(|(_, activity)| activity));
        }
        active
    }

    /// Returns the global ones of these sessions. Extends the local ones, which have this member's lease.
    pub(super) fn keep_global(&mut self, mut active: Vec<Activity>) -> Vec<Activity> {
        let (now_ms, has_contact) = (self.now_ms(), !self.has_lost_contact());
        let Some(local) = &mut self.local else {
            return active;
        };
        let connections = &self.frontend.connections;
        for activity in
            active.extract_if(.., |active| local.touch(active.session, active.timeout_ms, now_ms))
        {
            // On slow links, each lease of the member has ended when it arrives.
            if has_contact && self.clock.ms_at(activity.at) < self.leases.own_end_ms() {
                connections.grant_leases([(activity.conn, self.contact.end())]);
            } else {
                connections.report_again(activity.conn);
            }
        }
        active
    }

    /// Ends local sessions that have expired. No other member knows them.
    pub(super) fn expire_local_sessions(&mut self) {
        if self.local.is_none() {
            return;
        }
        let now_ms = self.now_ms();
        let active = self.take_active_sessions();
        let Some(local) = &mut self.local else {
            return;
        };
        local.unreported.extend(active.into_iter().map(|activity| (activity.session, activity)));
        for session in local.tracker.expired(now_ms) {
            if !local.tracker.close_if_expired(session, now_ms) {
                continue;
            }
            debug!(%session, "a local session expired");
            self.frontend.audit.record_expired_session(session);
            local.tracker.remove(session);
            self.frontend.connections.close_expired_session(session);
        }
        self.update_local_session_count();
    }

    /// Updates the metric. Call it before the client gets its reply, so that `mntr` includes every
    /// session that a client knows.
    pub(super) fn update_local_session_count(&self) {
        if let Some(local) = &self.local {
            self.frontend.stats.set_local_sessions(local.tracker.len());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_protocol::client::create::CreateRequest;
    use zk_protocol::client::multi::{MultiRequest, WriteOp};
    use zk_protocol::jute::Record;

    fn create(flags: i32) -> CreateRequest {
        CreateRequest { path: "/a".to_owned(), data: None, acl: Vec::new(), flags }
    }

    #[test]
    fn only_requests_that_create_ephemeral_nodes_need_a_global_session() {
        for (flags, expected) in [(0, false), (1, true), (2, false), (3, true), (9, false)] {
            let body = create(flags).to_vec();
            assert_eq!(creates_ephemeral(OpCode::CREATE2, &body), expected, "{flags}");
        }
        let multi = |flags| {
            let ops = vec![
                WriteOp::Create(OpCode::CREATE, create(0)),
                WriteOp::Create(OpCode::CREATE, create(flags)),
            ];
            MultiRequest { ops }.to_vec()
        };
        assert!(!creates_ephemeral(OpCode::MULTI, &multi(2)));
        assert!(creates_ephemeral(OpCode::MULTI, &multi(3)));
        assert!(!creates_ephemeral(OpCode::MULTI, b"nothing"));
        assert!(!creates_ephemeral(OpCode::SET_DATA, &create(1).to_vec()));
    }

    #[test]
    fn a_leader_checks_only_its_own_local_sessions() {
        let mut local = LocalSessions {
            tick_ms: 1000,
            may_upgrade: false,
            tracker: SessionTracker::new(1000),
            unreported: HashMap::new(),
        };
        let (me, other) = (ServerId(1), ServerId(2));
        let (mine, theirs) = (SessionId(1 << 56 | 7), SessionId(2 << 56 | 7));
        local.tracker.add(mine, 4000, 0);
        assert_eq!(local.check(mine, me, me), SessionCheck::Local);
        assert_eq!(local.check(theirs, other, me), SessionCheck::Local);
        assert_eq!(local.check(theirs, me, me), SessionCheck::Expired);
        assert_eq!(local.check(mine, other, me), SessionCheck::Expired);
        local.remove(mine);
        assert_eq!(local.check(mine, me, me), SessionCheck::Expired);
    }
}
