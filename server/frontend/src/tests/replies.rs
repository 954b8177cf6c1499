//! Which request a committed transaction answers. The tests play the ensemble.

use crate::connection::TryWrite;
use crate::testing::{Client, Submitted, create, frontend_with};
use crate::{CloseReason, Connection, Frontend, FrontendConfig, Serving, WaitState};
use parking_lot::Mutex;
use std::io;
use std::sync::{Arc, Weak};
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::ids::{SessionId, WallMs, Xid, Zxid};
use zk_protocol::txn::Resumption;
use zk_protocol::txn::{Txn, TxnDigest, TxnEntry, TxnHeader};
use zk_tree::sessions::apache_password;
use zk_tree::{DIGEST_VERSION, Database, open_unsafe};

struct TestMember {
    frontend: Arc<Frontend>,
    ensemble: Arc<Submitted>,
    zxid: Zxid,
}

impl TestMember {
    fn new() -> Self {
        let (frontend, ensemble) = frontend_with(FrontendConfig::default(), Database::new());
        frontend.start_serving(Serving::Follower);
        let zxid = Zxid::ZERO;
        TestMember { frontend, ensemble, zxid }
    }

    /// Types of the requests submitted since the last call.
    fn submitted(&self) -> Vec<OpCode> {
        let submitted = std::mem::take(&mut *self.ensemble.0.lock());
        submitted.iter().map(|submission| submission.request.op).collect()
    }

    fn commit(&mut self, session: SessionId, xid: i32, op: OpCode, txn: Txn<'static>) {
        let entry = self.next_entry(session, xid, op, txn);
        self.frontend.apply(&[entry]);
    }

    fn next_entry(
        &mut self,
        session: SessionId,
        xid: i32,
        op: OpCode,
        txn: Txn<'static>,
    ) -> TxnEntry<'static> {
        self.zxid = self.zxid.next();
        let header =
            TxnHeader { client_id: session, cxid: Xid(xid), zxid: self.zxid, time: WallMs(1), op };
        TxnEntry { header, txn, digest: None }
    }

    fn commit_create(&mut self, session: SessionId, xid: i32) {
        let txn = Txn::Create {
            path: format!("/{}", self.zxid.0).into(),
            data: None,
            acl: open_unsafe().into(),
            ephemeral: false,
            parent_cversion: 1,
        };
        self.commit(session, xid, OpCode::CREATE, txn);
    }

    fn refuse(&mut self, session: SessionId, xid: i32, err: ErrorCode) {
        self.commit(session, xid, OpCode::ERROR, Txn::Error { err });
    }

    /// The ensemble returns the client's sync `number`.
    fn sync(&self, client: &Client, number: u64) {
        self.frontend.complete_sync(client.conn(), number);
    }

    /// A client with a new session.
    fn open(&mut self) -> Client {
        let client = Client::connect(&self.frontend, SessionId(0));
        let txn = Txn::CreateSession { timeout_ms: 30_000 };
        self.commit(client.session(), 0, OpCode::CREATE_SESSION, txn);
        assert_eq!(client.replies().len(), 1);
        client
    }

    /// A client that wants to resume a session, which this member does not know yet.
    fn connect(&self, session: SessionId) -> Client {
        let client = Client::connect(&self.frontend, session);
        let password = apache_password(session);
        self.frontend.check_password(client.conn(), session, &password);
        assert_eq!(client.closed(), None);
        client
    }

    /// A client that resumes a session.
    fn resume(&self, session: SessionId) -> Client {
        let client = self.connect(session);
        self.frontend.complete_revalidation(client.conn(), session, Resumption::Unmarked);
        assert_eq!(client.replies().len(), 1);
        self.submitted();
        client
    }
}

#[test]
fn refused_writes_of_a_sessions_former_connection_do_not_affect_its_new_one() {
    let mut member = TestMember::new();
    let client = member.resume(SessionId(5));
    client.send(&[create(1, "/a"), create(2, "/b")]);
    member.submitted();
    member.sync(&client, 1);
    // Late requests of the session's former connection, at another member.
    for xid in [1, 2, 3] {
        member.refuse(SessionId(5), xid, ErrorCode::SESSION_MOVED);
    }
    assert_eq!(member.submitted(), [OpCode::SYNC]);
    member.commit_create(SessionId(5), 1);
    member.commit_create(SessionId(5), 2);
    member.sync(&client, 4);
    assert_eq!(client.replies(), [(1, ErrorCode::OK), (2, ErrorCode::OK)]);
    assert_eq!(client.closed(), None);
}

#[test]
fn a_connection_that_opens_behind_its_marker_submits_writes_and_lets_reads_wait() {
    let mut member = TestMember::new();
    let session = member.open().session();
    let (client, marker) = (member.connect(session), member.frontend.replica.applied().plus(2));
    member.frontend.complete_revalidation(client.conn(), session, Resumption::Behind(marker));
    assert_eq!(client.replies().len(), 1, "the connect response");
    member.submitted();

    let exists = [&2_i32.to_be_bytes()[..], b"/x\0"].concat();
    client.send(&[(-2, OpCode::PING, Vec::new()), (9, OpCode::EXISTS, exists), create(1, "/a")]);
    assert_eq!(member.submitted(), [OpCode::CREATE]);
    // The former connection's write has the same xid.
    member.refuse(session, 1, ErrorCode::NODE_EXISTS);
    client.send(&[]);
    assert_eq!(client.replies(), [(-2, ErrorCode::OK)]);

    member.refuse(session, -1, ErrorCode::SESSION_MOVED);
    member.commit_create(session, 1);
    assert_eq!(client.replies(), [(9, ErrorCode::NO_NODE), (1, ErrorCode::OK)]);
}

#[test]
fn a_connection_whose_marker_may_be_lost_is_not_held() {
    let mut member = TestMember::new();
    let session = member.open().session();
    let (client, marker) = (member.connect(session), member.frontend.replica.applied().next());
    member.frontend.complete_revalidation(client.conn(), session, Resumption::Behind(marker));
    member.frontend.hold_connections();
    assert_eq!(client.closed(), Some(CloseReason::NotServing));
}

#[test]
fn a_connection_whose_session_has_moved_closes_instead_of_leaving_a_write_unanswered() {
    let mut member = TestMember::new();
    let client = member.open();
    member.submitted();
    client.send(&[create(1, "/a")]);
    member.refuse(client.session(), 1, ErrorCode::SESSION_MOVED);
    assert_eq!(client.closed(), None);
    assert_eq!(member.submitted(), [OpCode::CREATE, OpCode::SYNC]);
    member.sync(&client, 2);
    assert_eq!(client.closed(), Some(CloseReason::SessionMoved));
    // Without an outstanding request, the session's writes at another member close the connection.
    let client = member.open();
    member.commit_create(client.session(), 1);
    assert_eq!(client.closed(), Some(CloseReason::SessionMoved));
}

#[test]
fn a_session_resumes_only_after_the_leader_has_validated_it() {
    let mut member = TestMember::new();
    let client = member.connect(SessionId(5));
    // The session was created at another member a moment ago.
    let txn = Txn::CreateSession { timeout_ms: 30_000 };
    member.commit(SessionId(5), 0, OpCode::CREATE_SESSION, txn);
    assert_eq!(client.replies(), []);
    // The leader's message about an earlier move does not concern this connection.
    member.frontend.connections.close_moved_session(SessionId(5));
    member.frontend.complete_revalidation(client.conn(), SessionId(5), Resumption::Unmarked);
    assert_eq!(client.replies().len(), 1);
    member.frontend.connections.close_moved_session(SessionId(5));
    assert_eq!(client.closed(), Some(CloseReason::SessionMoved));
}

#[test]
fn a_validation_opens_no_connection_that_does_not_have_the_session_yet() {
    let member = TestMember::new();
    let client = Client::connect(&member.frontend, SessionId(5));
    member.frontend.complete_revalidation(client.conn(), SessionId(5), Resumption::Unmarked);
    assert_eq!(client.replies(), []);
}

#[test]
fn a_closed_session_answers_the_close_request_and_is_refused_to_returning_clients() {
    let mut member = TestMember::new();
    let end = || Txn::CloseSession { paths_to_delete: None };
    let client = member.open();
    client.send(&[(7, OpCode::CLOSE_SESSION, Vec::new())]);
    // It expired at the same time.
    member.commit(client.session(), 0, OpCode::CLOSE_SESSION, end());
    assert_eq!(client.replies(), [(7, ErrorCode::OK)]);
    assert_eq!(client.closed(), Some(CloseReason::SessionClosed));
    let client = member.open();
    client.send(&[create(0, "/a")]);
    member.commit(client.session(), 0, OpCode::CLOSE_SESSION, end());
    assert_eq!(client.replies(), []);
    assert_eq!(client.closed(), Some(CloseReason::SessionExpired));
    let client = member.connect(SessionId(5));
    member.commit(SessionId(5), 0, OpCode::CLOSE_SESSION, end());
    assert_eq!(client.replies().len(), 1);
    assert_eq!(client.closed(), Some(CloseReason::SessionExpired));
}

#[test]
fn requests_with_the_same_xid_get_their_own_results() {
    let mut member = TestMember::new();
    let client = member.open();
    client.send(&[create(1, "/a"), create(1, "/b")]);
    let refused = ErrorCode::EPHEMERAL_ON_LOCAL_SESSION;
    member.frontend.answer_locally(client.conn(), 2, refused);
    member.commit_create(client.session(), 1);
    // The connection's task would serve the ready requests.
    client.send(&[]);
    assert_eq!(client.replies(), [(1, ErrorCode::OK), (1, refused)]);
}

/// A socket that accepts this many bytes.
#[derive(Debug)]
struct Socket(Mutex<usize>);

impl TryWrite for Socket {
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        let mut free = self.0.lock();
        let accepted = bytes.len().min(*free);
        *free -= accepted;
        Ok(accepted)
    }
}

fn attach_socket(connection: &Connection) -> Arc<Socket> {
    let socket = Arc::new(Socket(Mutex::new(usize::MAX)));
    connection.lock().output.socket = Some(Arc::downgrade(&socket) as Weak<dyn TryWrite>);
    socket
}

#[test]
fn the_engine_sends_a_reply_and_leaves_the_connections_task_only_what_it_could_not_send() {
    let mut member = TestMember::new();
    let client = Client::connect(&member.frontend, SessionId(0));
    let connection = &client.connection;
    let socket = attach_socket(connection);
    let txn = Txn::CreateSession { timeout_ms: 30_000 };
    member.commit(client.session(), 0, OpCode::CREATE_SESSION, txn);
    // The task may have read requests that were sent with the connect request.
    assert!(connection.take_wake_up());
    assert_eq!(client.replies().len(), 1);
    let mut unsent_bytes = |free| {
        *socket.0.lock() = free;
        client.send(&[create(1, "/a")]);
        member.commit_create(client.session(), 1);
        connection.lock().output.buffer.len()
    };
    assert_eq!(unsent_bytes(usize::MAX), 0);
    assert!(!connection.take_wake_up());
    let reply_bytes = unsent_bytes(0);
    assert!(connection.take_wake_up());
    // The first reply waits for the task, and the next one goes behind it.
    connection.lock().output.buffer.truncate(0);
    assert_eq!(unsent_bytes(10), reply_bytes - 10);
}

#[test]
fn the_engine_wakes_a_task_that_stopped_reading_because_of_replies_that_the_engine_then_sends() {
    let mut member = TestMember::new();
    let client = member.open();
    let connection = &client.connection;
    let _socket = attach_socket(connection);
    let exists = (2, OpCode::EXISTS, b"\0\0\0\x01/\0".to_vec());
    client.send(&[create(1, "/a"), exists, create(3, "/b")]);
    connection.lock().output.buffer.raw(&vec![0; 1 << 20]);
    member.commit_create(client.session(), 1);
    assert!(member.frontend.serve(connection, &[], &mut WaitState::default()).wait.is_some());
    connection.take_wake_up();
    member.commit_create(client.session(), 3);
    assert!(connection.take_wake_up());
}

#[test]
fn of_a_large_batch_only_a_learner_sends_replies_itself_and_only_a_few() {
    for (serving, count, is_sent) in [
        (Serving::Follower, 16, true),
        (Serving::Follower, 15, false),
        (Serving::Leader, 16, false),
    ] {
        let mut member = TestMember::new();
        member.frontend.start_serving(serving);
        let client = member.open();
        let _socket = attach_socket(&client.connection);
        let part = (1..=count).map(|xid| {
            client.send(&[create(xid, "/a/b")]);
            let err = ErrorCode::NO_NODE;
            member.next_entry(client.session(), xid, OpCode::ERROR, Txn::Error { err })
        });
        let part = part.collect::<Vec<_>>();
        member.frontend.apply_part(&part, false);
        assert_eq!(client.connection.lock().output.buffer.is_empty(), is_sent);
    }
}

#[test]
fn the_zxid_of_pings_includes_a_write_as_soon_as_its_reply_can_be_sent() {
    let mut member = TestMember::new();
    let (first, second) = (member.open(), member.open());
    let batch = [&first, &second].map(|client| {
        client.send(&[create(1, "/a/b")]);
        let err = ErrorCode::NO_NODE;
        member.next_entry(client.session(), 1, OpCode::ERROR, Txn::Error { err })
    });
    std::thread::scope(|scope| {
        let _stops_the_batch = second.connection.lock();
        scope.spawn(|| member.frontend.apply(&batch));
        first.await_replies(1);
        assert_eq!(member.frontend.replica.applied(), batch[0].header.zxid);
    });
}

#[test]
fn a_follower_checks_the_digest_of_a_set_data() {
    let mut member = TestMember::new();
    let txn = Txn::SetData { path: "/".into(), data: None, version: 1 };
    let mut entry = member.next_entry(SessionId(1), 1, OpCode::SET_DATA, txn);
    entry.digest = Some(TxnDigest {
        version: DIGEST_VERSION,
        tree_digest: member.frontend.replica.read().digest(),
    });
    member.frontend.apply(&[entry]);
    assert_eq!(member.frontend.replica.read().digest_mismatches(), 1);
}
