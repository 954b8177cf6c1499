//! ClickHouse Keeper's extensions under access lists, tenants and limits. Only ours has them.

use crate::security::access::Access;
use crate::security::server::{connect, start};
use crate::security::tenants::{start_shared, user};
use harness::keeper::{
    CREATE_IF_NOT_EXISTS, FILTERED_LIST, FLAGS_PATH, LIST_WITH_DATA, Operation, announces_writes,
    multi, read_list,
};
use harness::wire::create_mode::PERSISTENT;
use harness::wire::{ALL, code, op};
use harness::{Client, Decoder, Encoder};
use zk_protocol::client::ErrorCode;

const ENSURE: Operation =
    Operation::Create { op: CREATE_IF_NOT_EXISTS, data: "", permissions: ALL, mode: PERSISTENT };
const GET: Operation = Operation::Read { op: op::GET_DATA, watch: false };

fn list(op: i32, filter: u8) -> Operation {
    Operation::List { op, watch: false, filter, with_stat: true, with_data: true }
}

fn error(client: &mut Client, operation: Operation, path: &str) -> i32 {
    operation.ask(client, path).unwrap().error
}

/// Whether one multi ensures all these nodes.
fn ensure_all(client: &mut Client, paths: &[&str]) -> bool {
    let parts: Vec<_> = paths.iter().map(|path| (*path, ENSURE)).collect();
    let reply = client.ask(op::MULTI, &multi(&parts)).unwrap();
    Decoder(&reply.body).int().unwrap() == CREATE_IF_NOT_EXISTS
}

#[test]
fn the_system_nodes_are_not_listed_and_a_real_node_replaces_them() {
    let server = start("jute.maxbuffer=2000000");
    let client = &mut connect(&server);
    let mut children = |path| {
        let reply = list(LIST_WITH_DATA, 0).ask(client, path).unwrap();
        let (children, _) = read_list(LIST_WITH_DATA, &mut Decoder(&reply.body)).unwrap();
        children.into_iter().map(|child| (child.name, child.data.unwrap())).collect::<Vec<_>>()
    };
    assert_eq!(children("/"), [("zookeeper".into(), vec![])]);
    let expected = [
        ("api_version".into(), b"2".to_vec()),
        ("feature_flags".into(), vec![0xD7, 0xA6]),
        ("max_request_size".into(), b"2000000".to_vec()),
    ];
    assert_eq!(children("/keeper"), expected);
    assert!(server.members[0].ask("ftfl").unwrap().contains("\ncheck_stat\t1\n"));

    let exists = Operation::Read { op: op::EXISTS, watch: false };
    assert_eq!(error(client, exists, "/keeper"), code::NO_NODE);
    assert_eq!(error(client, ENSURE, "/keeper"), code::OK);
    assert_eq!(client.read(FLAGS_PATH), code::NO_NODE);
}

#[test]
fn a_failed_part_of_a_multi_read_has_the_form_that_its_client_can_parse() {
    let server = start("");
    let client = &mut connect(&server);
    let request = multi(&[("/missing", GET)]);
    let header = |op| Encoder::default().int(op).boolean(false).int(code::NO_NODE).clone();
    let for_java = client.ask(op::MULTI_READ, &request).unwrap();
    assert_eq!(for_java.body, header(op::ERROR).int(code::NO_NODE).multi_end().0);
    assert!(announces_writes(client).unwrap());
    let for_clickhouse = client.ask(op::MULTI_READ, &request).unwrap();
    assert_eq!(for_clickhouse.body, header(op::GET_DATA).multi_end().0);
}

#[test]
fn a_tenant_has_the_extensions_within_its_subtree_and_quota() {
    let server = start_shared(r#"{"nodes":2}"#);
    assert!(announces_writes(&mut user(&server, "")).unwrap());
    let (tenant, owner) = (&mut user(&server, "a.app"), &mut user(&server, "owner"));
    assert_eq!(error(owner, ENSURE, "/keeper"), code::OK);
    assert!(announces_writes(tenant).unwrap());
    // NoAuth would end ClickHouse's connection.
    assert_eq!(tenant.read("/keeper/availability_zone"), code::NO_NODE);

    let table = ["/namespaces", "/namespaces/a", "/namespaces/a/app", "/namespaces/a/app/table"];
    assert!(ensure_all(tenant, &table));
    assert_eq!(error(tenant, ENSURE, table[3]), code::OK);
    assert_eq!(error(tenant, ENSURE, "/namespaces/a/app/more"), ErrorCode::QUOTA_EXCEEDED.0);
    assert!(!ensure_all(tenant, &["/namespaces/b"]));
    // The stat of /namespaces would count the tenants.
    assert_eq!(error(owner, list(LIST_WITH_DATA, 0), "/"), code::NO_AUTH);
}

#[test]
fn a_multi_needs_no_permission_to_create_ancestors_that_it_can_read() {
    const READ: i32 = 1;
    let server = start("");
    let client = &mut connect(&server);
    assert!(ensure_all(client, &["/clickhouse", "/hidden"]));
    for (path, permissions) in [("/", READ), ("/hidden", ALL - READ)] {
        assert_eq!(error(client, Operation::SetAcl { permissions }, path), code::OK);
    }
    assert!(ensure_all(client, &["/clickhouse", "/clickhouse/tables"]));
    assert!(!ensure_all(client, &["/hidden"]));
    assert!(!ensure_all(client, &["/new"]));
}

#[test]
fn the_audit_log_has_refused_extensions_also_from_long_reads() {
    let server = start("audit.enable=true");
    let client = &mut connect(&server);
    for (parent, children) in [("/few", 1), ("/many", 5000)] {
        let paths: Vec<_> = (0..children).map(|number| format!("{parent}/{number}")).collect();
        let paths: Vec<_> = [parent].into_iter().chain(paths.iter().map(|path| &**path)).collect();
        assert!(ensure_all(client, &paths));
        assert_eq!(error(client, list(LIST_WITH_DATA, 0), parent), code::OK);
        assert_eq!(error(client, Operation::SetAcl { permissions: 0 }, paths[1]), code::OK);
        assert_eq!(error(client, list(LIST_WITH_DATA, 0), parent), code::NO_AUTH);
        assert_eq!(error(client, list(FILTERED_LIST, 0), parent), code::OK);
        server.members[0].wait_for_line(&["getChildren", paths[1], "failure"]).unwrap();
    }
    assert_eq!(error(client, ENSURE, "/few/0/new"), code::NO_AUTH);
    server.members[0].wait_for_line(&["create", "/few/0/new", "failure"]).unwrap();
}

#[test]
fn limits_apply_to_the_extensions() {
    let server = start("limit.a.path=/a\nlimit.a.children=70\nlimit.a.watchesPerSession=1");
    let client = &mut connect(&server);
    assert_eq!(error(client, ENSURE, "/a"), code::OK);
    for number in 0..70 {
        let created = client.create(&format!("/a/{number}"), &vec![0; 1_000_000], PERSISTENT);
        assert_eq!(created.unwrap(), code::OK);
    }
    assert_eq!(error(client, ENSURE, "/a/70"), ErrorCode::OVER_LIMIT.0);
    assert_eq!(error(client, list(LIST_WITH_DATA, 0), "/a"), ErrorCode::OVER_LIMIT.0);
    let watch = Operation::Read { op: op::EXISTS, watch: true };
    let reply = client.ask(op::MULTI_READ, &multi(&vec![("/", watch); 10_001])).unwrap();
    assert_eq!(reply.error, ErrorCode::OVER_LIMIT.0);
    assert!(client.ask(op::MULTI_READ, &multi(&[("/a/0", watch), ("/a/1", watch)])).is_err());
}
