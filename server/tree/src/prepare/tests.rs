//! Deliberate differences from Java, and several unapplied changes at once. Recorded runs have
//! none, because the recorder waits for each.

use super::session::DELETED_NODES_MAX;
use super::*;
use crate::database::{DigestCheck, Watches, open_unsafe};
use crate::sessions::{KeyingMode, SessionPasswords};
use bytes::Bytes;
use std::sync::Arc;
use zk_protocol::client::change::{PathVersion, ReconfigRequest, SetAclRequest, SetDataRequest};
use zk_protocol::client::create::CreateRequest;
use zk_protocol::client::multi::{MultiRequest, WriteOp};
use zk_protocol::client::{Acl, Id};
use zk_protocol::ids::{ServerId, SessionId, Xid};
use zk_protocol::jute::Record;
use zk_protocol::server_list::Ensemble;

const CONTAINER: i32 = 4;

struct Leader {
    db: Database,
    preparer: Preparer,
    zxid: i64,
    waiting: Vec<TxnEntry<'static>>,
    session: SessionCheck,
    auth: Arc<[Id]>,
}

impl Leader {
    fn new() -> Self {
        Leader {
            db: Database::new(),
            preparer: Preparer::new(PrepareSettings::default()),
            zxid: 0,
            waiting: Vec::new(),
            session: SessionCheck::Ok,
            auth: Arc::from([]),
        }
    }

    fn ask_from(&mut self, session: i64, op: OpCode, body: Vec<u8>) -> Txn<'static> {
        let request = Request {
            session: SessionId(session),
            xid: Xid(1),
            op,
            body: Bytes::from(body),
            auth: Arc::clone(&self.auth),
        };
        self.zxid += 1;
        let (zxid, now) = (Zxid(self.zxid), WallMs(self.zxid));
        let prepared =
            self.preparer.prepare(&self.db, &request, self.session, zxid, now).into_owned();
        self.waiting.push(prepared.clone());
        prepared.txn
    }

    fn ask(&mut self, op: OpCode, body: &impl Record) -> Txn<'static> {
        self.ask_from(7, op, body.to_vec())
    }

    fn create(&mut self, path: &str, flags: i32) -> Txn<'static> {
        self.ask(OpCode::CREATE, &creation(path, flags))
    }

    /// Applies the waiting transactions and checks their predicted digests.
    fn apply_waiting(&mut self) {
        for entry in std::mem::take(&mut self.waiting) {
            let applied = self.db.apply(&entry, &mut Vec::new(), &mut Watches::new());
            assert!(!matches!(applied.digest, DigestCheck::Mismatch { .. }), "{entry:?}");
        }
    }
}

fn creation(path: &str, flags: i32) -> CreateRequest {
    CreateRequest { path: path.to_owned(), data: None, acl: open_unsafe(), flags }
}

fn version(path: &str, version: i32) -> PathVersion {
    PathVersion { path: path.to_owned(), version }
}

fn set_data(path: &str, version: i32) -> SetDataRequest {
    SetDataRequest { path: path.to_owned(), data: Some(Bytes::from_static(b"d")), version }
}

fn error(err: ErrorCode) -> Txn<'static> {
    Txn::Error { err }
}

#[test]
fn requests_see_what_is_proposed_and_not_yet_applied() {
    let mut leader = Leader::new();
    assert!(matches!(leader.create("/a", 0), Txn::Create { .. }));
    assert_eq!(leader.create("/a", 0), error(ErrorCode::NODE_EXISTS));
    assert!(matches!(leader.create("/a/x", 0), Txn::Create { .. }));
    let delete = leader.ask(OpCode::DELETE, &version("/a", -1));
    assert_eq!(delete, error(ErrorCode::NOT_EMPTY));
    leader.ask(OpCode::DELETE, &version("/a/x", -1));
    let delete = leader.ask(OpCode::DELETE, &version("/a", 0));
    assert!(matches!(delete, Txn::Delete { .. }));
    let set = leader.ask(OpCode::SET_DATA, &set_data("/a", -1));
    assert_eq!(set, error(ErrorCode::NO_NODE));
    leader.apply_waiting();
    assert_eq!(leader.db.tree.node_count(), 4);
}

#[test]
fn sequence_numbers_include_creates_that_are_not_applied_yet() {
    let mut leader = Leader::new();
    for expected in ["/n0000000000", "/n0000000001"] {
        let Txn::Create { path, .. } = leader.create("/n", 2) else {
            panic!("refused");
        };
        assert_eq!(path, expected);
    }
    leader.apply_waiting();
}

#[test]
fn a_check_outside_a_multi_is_refused() {
    let mut leader = Leader::new();
    let check = leader.ask(OpCode::CHECK, &version("/", -1));
    assert_eq!(check, error(ErrorCode::UNIMPLEMENTED));
}

#[test]
fn a_refused_multi_uses_no_sequence_numbers() {
    let mut leader = Leader::new();
    leader.create("/n", 2);
    let multi = MultiRequest {
        ops: vec![
            WriteOp::Create(OpCode::CREATE, creation("/n", 2)),
            WriteOp::SetData(set_data("/", -1)),
            WriteOp::Check(version("/none", -1)),
            WriteOp::Delete(version("/n0000000000", -1)),
        ],
    };
    let Txn::Multi { txns } = leader.ask(OpCode::MULTI, &multi) else {
        panic!("a multi becomes a multi");
    };
    assert!(matches!(&txns[0].1, Txn::Create { path, .. } if path == "/n0000000001"));
    assert_eq!(txns[2].1, error(ErrorCode::NO_NODE));
    assert_eq!(txns[3].1, error(ErrorCode::RUNTIME_INCONSISTENCY));
    let again = leader.create("/n", 2);
    assert!(matches!(again, Txn::Create { path, .. } if path == "/n0000000001"));
    leader.apply_waiting();
}

#[test]
fn the_root_is_one_node_under_both_of_its_paths() {
    let mut leader = Leader::new();
    leader.ask(OpCode::SET_DATA, &set_data("/", -1));
    leader.create("/a", 0);
    leader.ask(OpCode::SET_DATA, &set_data("/", 1));
    leader.create("/b", 0);
    // `apply_waiting` checks the digests, which 3.9.5 gets wrong here.
    leader.apply_waiting();
}

#[test]
fn a_new_access_list_applies_to_later_requests() {
    let mut leader = Leader::new();
    leader.create("/a", 0);
    let closed = SetAclRequest {
        path: "/a".to_owned(),
        acl: vec![Acl { perms: Perms::READ, id: Id::new("world", "anyone") }],
        version: -1,
    };
    leader.ask(OpCode::SET_ACL, &closed);
    let set = leader.ask(OpCode::SET_DATA, &set_data("/a", -1));
    assert_eq!(set, error(ErrorCode::NO_AUTH));
    let set = leader.ask(OpCode::SET_ACL, &closed);
    assert_eq!(set, error(ErrorCode::NO_AUTH));
    leader.apply_waiting();
}

#[test]
fn closing_a_session_also_deletes_nodes_whose_creation_is_not_applied_yet() {
    let mut leader = Leader::new();
    leader.create("/a", 1);
    leader.create("/b", 1);
    leader.apply_waiting();
    leader.create("/c", 1);
    leader.create("/p", 0);
    leader.ask(OpCode::DELETE, &version("/a", -1));
    let close = leader.ask_from(7, OpCode::CLOSE_SESSION, Vec::new());
    let paths = vec!["/b".to_owned(), "/c".to_owned()];
    let expected = Txn::CloseSession { paths_to_delete: Some(paths) };
    assert_eq!(close, expected);
    leader.apply_waiting();
    assert!(leader.db.tree.get("/p").is_some());
    let nobody = leader.ask_from(0, OpCode::CLOSE_SESSION, Vec::new());
    let none = Txn::CloseSession { paths_to_delete: Some(Vec::new()) };
    assert_eq!(nobody, none);
}

#[test]
fn closing_a_session_searches_only_its_own_changes() {
    let mut leader = Leader::new();
    for session in 100..200 {
        let path = format!("/{session}");
        leader.ask_from(session, OpCode::CREATE, creation(&path, 1).to_vec());
    }
    leader.create("/mine", 1);
    let refused = MultiRequest {
        ops: vec![
            WriteOp::Create(OpCode::CREATE, creation("/half", 1)),
            WriteOp::Create(OpCode::CREATE, creation("/mine", 1)),
        ],
    };
    leader.ask(OpCode::MULTI, &refused);
    let owned = |leader: &Leader, session| {
        let changes = &leader.preparer.changes;
        let paths = changes.owned_by(SessionId(session)).map(str::to_owned);
        paths.collect::<Vec<_>>()
    };
    assert_eq!(owned(&leader, 7), ["/mine"]);
    leader.apply_waiting();
    leader.create("/other", 1);
    assert_eq!(owned(&leader, 7), ["/other"], "applied changes are removed");
    let close = leader.ask_from(7, OpCode::CLOSE_SESSION, Vec::new());
    let paths_to_delete = Some(vec!["/mine".to_owned(), "/other".to_owned()]);
    assert_eq!(close, Txn::CloseSession { paths_to_delete });
    leader.apply_waiting();
}

/// Java's `jute.maxbuffer`.
const JAVAS_BUFFER: usize = 0xf_ffff;

/// Ends session 7 and applies each transaction before preparing the next. Returns how many nodes
/// each has deleted.
fn end_session(leader: &mut Leader) -> Vec<usize> {
    let mut deleted = Vec::new();
    loop {
        let nodes = leader.db.tree.node_count();
        let txn = leader.ask_from(7, OpCode::CLOSE_SESSION, Vec::new());
        let bytes = leader.waiting[0].to_vec();
        assert!(bytes.len() < JAVAS_BUFFER, "{} bytes", bytes.len());
        let read = TxnEntry::from_slice(&bytes);
        assert_eq!(read.as_ref(), Ok(&leader.waiting[0]));
        // Each deletion changes the parent too.
        assert!(leader.preparer.outstanding() <= 2 * DELETED_NODES_MAX);
        leader.apply_waiting();
        deleted.push(nodes - leader.db.tree.node_count());
        if matches!(txn, Txn::CloseSession { .. }) {
            return deleted;
        }
    }
}

#[test]
fn a_session_with_very_many_nodes_ends_in_several_transactions() {
    let mut leader = Leader::new();
    for number in 0..=2 * DELETED_NODES_MAX {
        leader.create(&format!("/{number}"), 1);
    }
    leader.create("/lasting", 0);
    leader.apply_waiting();
    let full = DELETED_NODES_MAX;
    assert_eq!(end_session(&mut leader), [0, full, full, 1]);
    assert!(leader.db.tree.get("/lasting").is_some());
    assert!(!leader.db.sessions().contains_key(&SessionId(7)));
}

#[test]
fn the_end_of_a_session_with_long_paths_fits_into_javas_buffer() {
    let mut leader = Leader::new();
    let parent = format!("/{}", "p".repeat(1_000_000));
    leader.create(&parent, 0);
    for number in 0..5 {
        leader.create(&format!("{parent}/{number}"), 1);
    }
    leader.apply_waiting();
    assert_eq!(end_session(&mut leader), [0, 1, 1, 1, 1, 1]);
}

#[test]
fn a_session_with_few_nodes_ends_in_one_transaction() {
    let mut leader = Leader::new();
    for number in 0..DELETED_NODES_MAX {
        leader.create(&format!("/{number}"), 1);
    }
    assert!(matches!(
        leader.ask_from(7, OpCode::CLOSE_SESSION, Vec::new()),
        Txn::CloseSession { paths_to_delete: Some(paths) } if paths.len() == DELETED_NODES_MAX
    ));
}

#[test]
fn a_client_may_not_send_delete_container() {
    let mut leader = Leader::new();
    leader.ask(OpCode::CREATE_CONTAINER, &creation("/a", CONTAINER));
    leader.apply_waiting();
    let refused = leader.ask_from(7, OpCode::DELETE_CONTAINER, path_body("/a"));
    assert_eq!(refused, error(ErrorCode::UNIMPLEMENTED));
    let done = leader.ask_from(0, OpCode::DELETE_CONTAINER, path_body("/a"));
    assert!(matches!(done, Txn::Delete { .. }));
    leader.apply_waiting();
}

#[test]
fn the_cleanup_keeps_a_node_that_a_proposed_write_renews_or_replaces() {
    let mut leader = Leader::new();
    let paths = ["/renewed", "/replaced"];
    for path in paths {
        leader.ask(OpCode::CREATE_CONTAINER, &creation(path, CONTAINER));
    }
    leader.apply_waiting();
    leader.ask(OpCode::SET_DATA, &set_data("/renewed", -1));
    leader.ask(OpCode::DELETE, &version("/replaced", -1));
    leader.create("/replaced", 0);
    for path in paths {
        let deletion = leader.ask_from(0, OpCode::DELETE_CONTAINER, path_body(path));
        assert_eq!(deletion, error(ErrorCode::BAD_VERSION));
    }
}

#[test]
fn a_sequence_counter_stays_at_its_maximum_with_correct_digests() {
    let mut leader = Leader::new();
    leader.create("/a", 0);
    let first = &mut leader.waiting[0];
    if let Txn::Create { parent_cversion, .. } = &mut first.txn {
        (*parent_cversion, first.digest) = (i32::MAX, None);
    }
    leader.apply_waiting();
    assert!(matches!(leader.create("/n", 2), Txn::Create { path, .. } if path == "/n2147483647"));
    assert_eq!(leader.create("/n", 2), error(ErrorCode::NODE_EXISTS));
    leader.apply_waiting();
}

fn path_body(path: &str) -> Vec<u8> {
    let mut body = zk_protocol::jute::Writer::new();
    body.string(path);
    body.into_vec()
}

fn all_members(new_members: String) -> ReconfigRequest {
    ReconfigRequest {
        joining_servers: None,
        leaving_servers: None,
        new_members: Some(new_members),
        current_config_id: -1,
    }
}

#[test]
fn a_long_reconfig_is_parsed_only_with_permission_and_up_to_a_limit() {
    let members = "server.1=a:1:2;3\nserver.2=b:1:2;3";
    let leader = |skip_acl| {
        let mut leader = Leader::new();
        leader.preparer = Preparer::new(PrepareSettings {
            reconfig_enabled: true,
            skip_acl,
            ..PrepareSettings::default()
        });
        leader.preparer.set_ensemble(EnsembleView {
            ensemble: Ensemble::parse(members).expect("an ensemble"),
            in_progress: false,
            synced: [ServerId(1), ServerId(2)].into(),
            standalone_enabled: true,
        });
        leader
    };
    let nonsense = |count| all_members("nonsense".repeat(count));
    let mut anybody = leader(false);
    // As in Java: clients' tests rely on the order of errors.
    let refused = anybody.ask(OpCode::RECONFIG, &nonsense(1));
    assert_eq!(refused, error(ErrorCode::BAD_ARGUMENTS));
    let refused = anybody.ask(OpCode::RECONFIG, &all_members(members.to_owned()));
    assert_eq!(refused, error(ErrorCode::NO_AUTH));
    let refused = anybody.ask(OpCode::RECONFIG, &nonsense(1_000));
    assert_eq!(refused, error(ErrorCode::NO_AUTH));
    let mut admin = leader(true);
    let refused = admin.ask(OpCode::RECONFIG, &nonsense(1_000));
    assert_eq!(refused, error(ErrorCode::BAD_ARGUMENTS));
    let done = admin.ask(OpCode::RECONFIG, &all_members(members.to_owned()));
    assert!(matches!(done, Txn::SetData { .. }));
    let long = format!("{members}{}", "\n".repeat(1_000_000));
    let refused = admin.ask(OpCode::RECONFIG, &all_members(long));
    assert_eq!(refused, error(ErrorCode::BAD_ARGUMENTS));
}

#[test]
fn a_reset_removes_changes_that_were_proposed_but_not_applied() {
    let mut leader = Leader::new();
    leader.create("/a", 0);
    assert_eq!(leader.preparer.outstanding(), 2);
    leader.preparer.reset();
    leader.waiting.clear();
    assert_eq!(leader.preparer.outstanding(), 0);
    assert!(matches!(leader.create("/a", 0), Txn::Create { .. }));
    leader.apply_waiting();
}

/// A leader with `limits` on `/a`, nothing below it yet.
fn with_quota(limits: &[u8], used: &[u8]) -> Leader {
    let mut leader = Leader::new();
    leader.preparer =
        Preparer::new(PrepareSettings { enforce_quota: true, ..PrepareSettings::default() });
    leader.create("/a", 0);
    leader.create("/zookeeper/quota/a", 0);
    leader.apply_waiting();
    for (name, data) in [("zookeeper_limits", limits), ("zookeeper_stats", used)] {
        let mut create = creation(&format!("/zookeeper/quota/a/{name}"), 0);
        create.data = Some(data.to_vec().into());
        leader.ask(OpCode::CREATE, &create);
        leader.apply_waiting();
    }
    leader
}

#[test]
fn writes_below_an_unreadable_quota_limit_are_refused() {
    for limits in [&b"count"[..], b"count=x", b",count=1"] {
        let mut leader = with_quota(limits, b"count=0,bytes=0");
        let err = ErrorCode::MARSHALLING_ERROR;
        assert_eq!(leader.create("/a/b", 0), Txn::Error { err });
        let multi =
            MultiRequest { ops: vec![WriteOp::Create(OpCode::CREATE, creation("/a/b", 0))] };
        assert_eq!(leader.ask(OpCode::MULTI, &multi), Txn::Error { err });
    }
}

#[test]
fn a_soft_limit_refuses_nothing() {
    let mut leader = with_quota(b"count=1,bytes=1", b"count=0,bytes=0");
    assert!(matches!(leader.create("/a/b", 0), Txn::Create { .. }));
    let mut leader = with_quota(b"count=-1,bytes=-1=;countHardLimit=1", b"");
    let err = ErrorCode::QUOTA_EXCEEDED;
    assert_eq!(leader.create("/a/b", 0), Txn::Error { err });
}

#[test]
fn a_null_path_is_a_marshalling_error_and_an_empty_one_a_bad_argument() {
    let mut leader = Leader::new();
    let empty = creation("", 0).to_vec();
    let err = ErrorCode::BAD_ARGUMENTS;
    assert_eq!(leader.ask_from(7, OpCode::CREATE, empty.clone()), Txn::Error { err });
    let mut null = empty;
    null[..4].copy_from_slice(&(-1_i32).to_be_bytes());
    let err = ErrorCode::MARSHALLING_ERROR;
    assert_eq!(leader.ask_from(7, OpCode::CREATE, null), Txn::Error { err });
}

#[test]
fn a_local_session_may_do_all_but_create_ephemeral_nodes() {
    let mut leader = Leader::new();
    leader.session = SessionCheck::Local;
    assert!(matches!(leader.create("/a", 0), Txn::Create { .. }));
    let err = ErrorCode::EPHEMERAL_ON_LOCAL_SESSION;
    // Reported before any other error, as by the session's own member.
    assert_eq!(leader.create("/none/b", 1), Txn::Error { err });
    let multi = MultiRequest {
        ops: vec![
            WriteOp::Create(OpCode::CREATE, creation("/a/b", 0)),
            WriteOp::Create(OpCode::CREATE, creation("/a/c", 3)),
        ],
    };
    let Txn::Multi { txns } = leader.ask(OpCode::MULTI, &multi) else {
        panic!("a multi becomes a multi");
    };
    assert_eq!(txns[1], (OpCode::ERROR, Txn::Error { err }));
}

#[test]
fn a_moved_session_is_reported_before_any_other_error() {
    let mut leader = Leader::new();
    leader.session = SessionCheck::Moved;
    let moved = Txn::Error { err: ErrorCode::SESSION_MOVED };
    assert_eq!(leader.create("", 99), moved);
    assert_eq!(leader.ask(OpCode::MULTI, &MultiRequest { ops: Vec::new() }), moved);
}

#[test]
fn an_invalid_access_list_is_reported_first_and_a_valid_one_is_expanded_only_with_permission() {
    let acl = |scheme: &str, id: &str| Acl { perms: Perms::ALL, id: Id::new(scheme, id) };
    let mut leader = Leader::new();
    for (path, owner) in [("/mine", "0:x"), ("/theirs", "other:x")] {
        let mut create = creation(path, 0);
        create.acl = vec![acl("digest", owner)];
        leader.ask(OpCode::CREATE, &create);
    }
    leader.auth = (0..1_000).map(|n| Id::new("digest", format!("{n}:x"))).collect();
    // Each entry expands to a thousand, more than a list may have.
    let long = (0..1_000).map(|perms| Acl { perms: Perms(perms), id: Id::new("auth", "") });
    let long: Vec<Acl> = long.collect();
    let wrong = vec![acl("nonsense", "")];
    for (path, list, err) in [
        ("/mine", &long, ErrorCode::INVALID_ACL),
        ("/theirs", &long, ErrorCode::NO_AUTH),
        ("/theirs", &wrong, ErrorCode::INVALID_ACL),
        ("/none", &long, ErrorCode::NO_NODE),
        ("/none", &wrong, ErrorCode::INVALID_ACL),
    ] {
        let set_acl = SetAclRequest { path: path.to_owned(), acl: list.clone(), version: -1 };
        assert_eq!(leader.ask(OpCode::SET_ACL, &set_acl), error(err), "{path}");
        let mut create = creation(&format!("{path}/child"), 0);
        create.acl = list.clone();
        assert_eq!(leader.ask(OpCode::CREATE, &create), error(err), "{path}");
        let ops = vec![WriteOp::Create(OpCode::CREATE, create)];
        let Txn::Multi { txns } = leader.ask(OpCode::MULTI, &MultiRequest { ops }) else {
            panic!("a multi becomes a multi");
        };
        assert_eq!(txns[0].1, error(err), "{path}");
    }
}

#[test]
fn sessions_that_fill_a_refusals_budget_leave_a_reserve_for_an_election() {
    let mut leader = Leader::new();
    leader.preparer.set_refuses_data(true);
    let mut creates = |session, flags, bytes| {
        let request = CreateRequest { data: Some(vec![0; bytes].into()), ..creation("/n", flags) };
        matches!(leader.ask_from(session, OpCode::CREATE, request.to_vec()), Txn::Create { .. })
    };
    let (persistent, ephemeral) = (2, 3);
    assert_eq!((0..100).filter(|_| creates(1, persistent, 1000)).count(), 3);
    assert_eq!((0..100).filter(|_| creates(2, ephemeral, 100_000)).count(), 2);
    let sessions = (10..2000).filter(|session| creates(*session, persistent, 3000)).count();
    assert!((500..600).contains(&sessions), "{sessions}");
    assert!(creates(3, ephemeral, 100) && creates(3, persistent, 3000));
}

#[test]
fn a_lock_changes_hands_for_ever_during_a_refusal() {
    let mut leader = Leader::new();
    leader.preparer.set_refuses_data(true);
    let lock = CreateRequest { data: Some(vec![0; 3000].into()), ..creation("/lock", 1) };
    for _ in 0..3000 {
        assert!(matches!(leader.ask(OpCode::CREATE, &lock), Txn::Create { .. }));
        leader.ask(OpCode::DELETE, &version("/lock", -1));
        // It is also the time in milliseconds.
        leader.zxid += 1000;
    }
}

#[test]
fn a_refusal_allows_only_small_access_lists() {
    let mut leader = Leader::new();
    leader.preparer.set_refuses_data(true);
    let mut set = |bytes| {
        let id = Id::new("digest", format!("user:{}", "x".repeat(bytes)));
        let acl = vec![Acl { perms: Perms::READ, id }];
        let (path, version) = ("/".to_owned(), -1);
        leader.ask(OpCode::SET_ACL, &SetAclRequest { path, acl, version })
    };
    assert_eq!(set(5000), error(ErrorCode::NOT_READ_ONLY));
    assert!(matches!(set(28), Txn::SetAcl { .. }));
}

#[test]
fn a_refusal_logs_no_parts_of_a_large_failed_multi() {
    let mut leader = Leader::new();
    leader.create("/a", 0);
    leader.preparer.set_refuses_data(true);
    let ops = (0..500).map(|_| WriteOp::Delete(version("/a", -1))).collect();
    let failed = leader.ask(OpCode::MULTI, &MultiRequest { ops });
    assert_eq!(failed, error(ErrorCode::NO_NODE));
    assert_eq!(leader.create("/a", 0), error(ErrorCode::NODE_EXISTS));
}

#[test]
fn a_failed_multi_spends_nothing_of_a_refusals_budget() {
    let mut leader = Leader::new();
    leader.preparer.set_refuses_data(true);
    let mut request = creation("/n", 3);
    request.data = Some(vec![0; 3900].into());
    // With two creates, the multi is too large for its parts to be logged.
    for creates in [1, 2] {
        let create = |_| WriteOp::Create(OpCode::CREATE, request.clone());
        let mut ops: Vec<_> = (0..creates).map(create).collect();
        ops.push(WriteOp::Check(version("/none", -1)));
        let multi = MultiRequest { ops };
        for _ in 0..1100 {
            leader.ask(OpCode::MULTI, &multi);
        }
        let created = leader.ask(OpCode::CREATE, &request);
        assert!(matches!(created, Txn::Create { .. }), "{creates}");
    }
}

#[test]
fn auth_entries_do_not_make_a_large_request_too_long_for_followers() {
    let mut leader = Leader::new();
    leader.auth = [Id::new("digest", "x".repeat(15_000) + ":hash")].into();
    let entry = |number: i32| Acl { perms: Perms::ALL, id: Id::new("auth", number.to_string()) };
    let request = CreateRequest {
        data: Some(vec![0; 8_000_000].into()),
        acl: (0..4_200).map(entry).collect(),
        ..creation("/a", 0)
    };
    // `assert_eq` would print megabytes.
    assert!(leader.ask(OpCode::CREATE, &request) == error(ErrorCode::INVALID_ACL));
}

#[test]
fn auth_keeps_a_users_digest_while_a_member_would_not_log_the_client_in_as_that_user() {
    use zk_protocol::dialect::Dialect;
    let (user, digest) = (Id::new("sasl", "alice"), Id::new("digest", "alice:hash"));
    for (dialect, sasl, expected) in [
        (Dialect::OWN, true, vec![&user]),
        (Dialect::OWN.with(Capability::DigestLogins, false), true, vec![&user, &digest]),
        (Dialect::Apache35, true, vec![&user, &digest]),
        (Dialect::OWN, false, vec![&digest]),
    ] {
        let schemes = Schemes { sasl, ..Schemes::default() };
        let mut leader = Leader::new();
        leader.preparer = Preparer::new(PrepareSettings { schemes, ..PrepareSettings::default() });
        leader.preparer.set_compatibility(Compatibility { dialect, request_bytes_max: 2048 });
        leader.auth = [user.clone(), Id::new(Id::USER_DIGEST, &digest.id), digest.clone()].into();
        let acl = vec![Acl { perms: Perms::ALL, id: Id::new("auth", "") }];
        let request = CreateRequest { acl, ..creation("/a", 0) };
        let Txn::Create { acl, .. } = leader.ask(OpCode::CREATE, &request) else {
            panic!("refused");
        };
        assert_eq!(Vec::from_iter(acl.iter().map(|entry| &entry.id)), expected, "{dialect}");
    }
}

#[test]
fn no_transaction_outgrows_the_limit_of_apaches_members() {
    let mut leader = Leader::new();
    let dialect = zk_protocol::dialect::Dialect::Apache35;
    leader.preparer.set_compatibility(Compatibility { dialect, request_bytes_max: 2048 });
    leader.auth = Arc::from([Id::new("digest", "x".repeat(3072))]);
    let acl = vec![Acl { perms: Perms::ALL, id: Id::new("auth", "") }];
    let expanded = leader.ask(OpCode::CREATE, &CreateRequest { acl, ..creation("/0", 0) });
    assert_eq!(expanded, error(ErrorCode::BAD_ARGUMENTS));
    assert_eq!(leader.preparer.take_exceeded_limit(), Some(OwnLimit::ApacheLength));
    for number in 0..500 {
        assert!(matches!(leader.create(&format!("/{number}"), 1), Txn::Create { .. }));
    }
    leader.apply_waiting();
    while !leader.db.tree.ephemerals(SessionId(7)).is_empty() {
        leader.ask_from(7, OpCode::CLOSE_SESSION, Vec::new());
        assert!(leader.waiting[0].to_vec().len() <= 3072);
        leader.apply_waiting();
    }
}

#[test]
fn a_tenants_usage_is_the_same_when_proposed_when_applied_and_in_a_snapshot() {
    const ROOTS: [&str; 2] = ["/namespaces/a", "/namespaces/a/b"];
    const NODE: &str = "/namespaces/a/b/x";
    let mut leader = Leader::new();
    leader.auth = Arc::from([Id::new("super", "")]);
    let keyed = SessionPasswords::default().with_mode(KeyingMode::Keyed, [0; 32], []).unwrap();
    leader.zxid = 1;
    leader.waiting.push(leader.preparer.prepare_secret(
        &leader.db,
        Some(keyed.encode()),
        Zxid(1),
        WallMs(1),
    ));
    leader.apply_waiting();
    for path in [zk_protocol::tenant::SETTINGS_ROOT, "/namespaces", ROOTS[0], ROOTS[1]] {
        leader.create(path, 0);
        leader.apply_waiting();
    }
    let acl = [open_unsafe(), crate::read_unsafe()].concat();
    let refused = vec![WriteOp::Create(OpCode::CREATE, creation("/namespaces/a/b/y", 0)); 2];
    for (op, body, bytes) in [
        (OpCode::CREATE, creation(NODE, 1).to_vec(), 432),
        (OpCode::SET_DATA, set_data(NODE, -1).to_vec(), 433),
        (OpCode::SET_ACL, SetAclRequest { path: NODE.into(), acl, version: -1 }.to_vec(), 755),
        (OpCode::MULTI, MultiRequest { ops: refused }.to_vec(), 755),
        (OpCode::CLOSE_SESSION, Vec::new(), 215),
    ] {
        leader.ask_from(7, op, body);
        let proposed = ROOTS.map(|root| leader.preparer.changes.usage(&leader.db.tree, root));
        assert_eq!(proposed.map(|usage| usage.bytes), [bytes; 2], "{op:?}");
        leader.apply_waiting();
        let mut snapshot = Vec::new();
        leader.db.freeze().write_snapshot(&mut snapshot).unwrap();
        for db in [&leader.db, &crate::read_snapshot(&mut &snapshot[..]).unwrap()] {
            assert_eq!(ROOTS.map(|root| db.tree.usage(root)), proposed, "{op:?}");
            assert!(db.tree.tenants().is_some());
        }
    }
}
