//! Isolation and quotas on a shared ensemble. Only ours has them. All access lists are open.

use crate::security::access::{Access, OPEN};
use crate::security::sasl::log_in;
use crate::security::server::{connect, start};
use harness::wire::code::QUOTA_EXCEEDED;
use harness::wire::create_mode::{EPHEMERAL, PERSISTENT};
use harness::wire::watch_mode::PERSISTENT_RECURSIVE;
use harness::wire::{ALL, Stat, code, op, xid};
use harness::{Client, Connect, Decoder, Encoder, Ensemble};

const SETTINGS: &str = "/zookeeper/config/tenants";

/// Starts a shared server with the tenants `a.app`, `a.other` and `b.ledger`, which all have these
/// settings. Its other users are `owner` and the superuser `root`.
pub(super) fn start_shared(settings: &str) -> Ensemble {
    let users = ["a.app", "a.other", "b.ledger", "owner", "root"];
    let passwords = users.map(|user| format!("sasl.user.{user}=secret\n")).concat();
    let server = start(&format!(
        "{passwords}superUser=root\nextendedTypesEnabled=true\nenforce.auth.enabled=false\n\
         znode.container.checkIntervalMs=86400000"
    ));
    let mut root = user(&server, "root");
    for path in [SETTINGS, "/namespaces", "/namespaces/a", "/namespaces/b", "/public"] {
        assert_eq!(create(&mut root, path, ""), code::OK);
    }
    for tenant in &users[..3] {
        let path = format!("/namespaces/{}", tenant.replace('.', "/"));
        assert_eq!(create(&mut root, &path, ""), code::OK);
        assert_eq!(create(&mut root, &format!("{SETTINGS}/{tenant}"), settings), code::OK);
    }
    server
}

/// A client that is logged in, unless `name` is empty.
pub(super) fn user(server: &Ensemble, name: &str) -> Client {
    let mut client = connect(server);
    if !name.is_empty() {
        assert_eq!(log_in(&mut client, name, "secret").error, code::OK);
    }
    client
}

fn create(client: &mut Client, path: &str, data: &str) -> i32 {
    client.create(path, data.as_bytes(), PERSISTENT).unwrap()
}

fn set(client: &mut Client, path: &str, data: &str) -> i32 {
    client.request(op::SET_DATA, Encoder::default().string(path).string(data).int(-1)).error
}

fn set_acl(client: &mut Client, path: &str, acl: &[(i32, &str, &str)]) -> i32 {
    client.request(op::SET_ACL, Encoder::default().string(path).acl(acl).int(-1)).error
}

fn delete(client: &mut Client, path: &str) -> i32 {
    client.request(op::DELETE, Encoder::default().string(path).int(-1)).error
}

fn watch(client: &mut Client, path: &str) -> i32 {
    client.request(op::ADD_WATCH, Encoder::default().string(path).int(PERSISTENT_RECURSIVE)).error
}

/// The paths of the events so far.
fn events(client: &mut Client) -> Vec<String> {
    client.send(op::SYNC, &Encoder::default().string("/").0).unwrap();
    let events = std::iter::from_fn(|| {
        Some(client.receive().unwrap()).filter(|reply| reply.xid == xid::EVENT)
    });
    events.map(|event| Decoder(&event.body[8..]).string().unwrap()).collect()
}

fn usage_of_app(client: &mut Client) -> String {
    let path = format!("{SETTINGS}/a.app/usage");
    let reply = client.request(op::GET_DATA, Encoder::default().string(&path).boolean(false));
    Decoder(&reply.body).string().unwrap()
}

#[test]
fn nobody_else_can_watch_read_or_change_the_open_nodes_of_a_tenant() {
    let server = start_shared("{}");
    let (mut tenant, mut owner) = (user(&server, "b.ledger"), user(&server, "owner"));
    assert_eq!(watch(&mut owner, "/"), code::OK);
    let lock = "/namespaces/b/ledger/lock";
    assert_eq!(tenant.create(lock, b"", EPHEMERAL).unwrap(), code::OK);
    assert_eq!(create(&mut connect(&server), "/public/x", ""), code::OK);
    assert_eq!(events(&mut owner), ["/public/x"]);

    for name in ["", "a.app", "owner"] {
        let other = &mut user(&server, name);
        for path in [
            "/namespaces",
            "/namespaces/b/ledger",
            lock,
            "/namespaces/b/ledger/missing",
            "/zookeeper/quota/namespaces",
            "/zookeeper/config/tenants/b.ledger",
        ] {
            let errors = [
                watch(other, path),
                other.read(path),
                set(other, path, ""),
                set_acl(other, path, &OPEN),
                create(other, path, ""),
                delete(other, path),
            ];
            assert_eq!(errors, [code::NO_AUTH; 6], "`{name}` at {path}");
        }
    }
    let mut resumed =
        Client::connect(server.members[0].client, &Connect::resume(&tenant.session)).unwrap();
    assert_eq!(resumed.request(op::GET_EPHEMERALS, Encoder::default().string("/")).body, [0; 4]);
}

#[test]
fn the_root_is_closed_but_clients_still_find_it_and_the_membership() {
    let server = start_shared("{}");
    for (name, ancestor) in [("", "/"), ("a.app", "/"), ("a.app", "/namespaces/a")] {
        let client = &mut user(&server, name);
        let errors = [
            create(client, "/new", ""),
            set_acl(client, "/", &OPEN),
            watch(client, "/"),
            delete(client, "/public"),
            create(client, "/zookeeper/quota/public", ""),
        ];
        assert_eq!(errors, [code::NO_AUTH; 5], "`{name}`");
        let exists = client.request(op::EXISTS, Encoder::default().string(ancestor).boolean(false));
        assert_eq!(Decoder(&exists.body).stat().unwrap(), Stat::default());
        assert_eq!(client.read("/zookeeper/config"), code::OK);
        let count = client
            .request(op::GET_ALL_CHILDREN_NUMBER, Encoder::default().string("/zookeeper/config"));
        assert_eq!(count.error, code::NO_AUTH);
    }
    assert_eq!(user(&server, "a.app").read("/public"), code::NO_AUTH);
    assert_eq!(create(&mut user(&server, "owner"), "/new", ""), code::OK);
}

#[test]
fn a_grant_opens_one_subtree_to_one_user_until_it_is_withdrawn() {
    let server = start_shared("{}");
    let [root, tenant, guest, other] =
        &mut ["root", "b.ledger", "a.app", "a.other"].map(|name| user(&server, name));
    let (settings, shared) = (&format!("{SETTINGS}/b.ledger"), "/namespaces/b/ledger/rates");
    let grant = |access| {
        format!(r#"{{"grants":[{{"user":"a.app","path":"/rates","access":"{access}"}}]}}"#)
    };
    assert_eq!(create(tenant, shared, ""), code::OK);
    assert_eq!(set(tenant, settings, "{}"), code::NO_AUTH);
    assert_eq!(set(root, settings, &grant("Everything")), code::BAD_ARGUMENTS);

    assert_eq!(set(root, settings, &grant("Read")), code::OK);
    assert_eq!([guest.read(shared), watch(guest, shared), set(tenant, shared, "")], [code::OK; 3]);
    assert_eq!(events(guest), [shared]);
    let errors = [set(guest, shared, ""), guest.read(&format!("{shared}2")), other.read(shared)];
    assert_eq!(errors, [code::NO_AUTH; 3]);

    assert_eq!(set(root, settings, &grant("ReadWrite")), code::OK);
    assert_eq!(delete(guest, shared), code::NO_AUTH);
    assert_eq!(create(guest, &format!("{shared}/x"), ""), code::OK);

    assert_eq!([set(root, settings, "{}"), set(tenant, shared, "")], [code::OK; 2]);
    assert_eq!(events(guest), [""; 0]);
    assert_eq!(guest.read(shared), code::NO_AUTH);
}

#[test]
fn a_quota_counts_names_and_access_lists_and_paths_have_a_limit() {
    let server = start_shared(r#"{"bytes":1024}"#);
    let (tenant, path) = (&mut user(&server, "a.app"), "/namespaces/a/app/n");
    let (empty, long) = (usage_of_app(tenant), "x".repeat(1000));
    let list = [OPEN[0], (ALL, "sasl", &long)];
    assert_eq!(create(tenant, &format!("{path}{long}"), ""), QUOTA_EXCEEDED);
    assert_eq!(create(tenant, &format!("{path}{}", long.repeat(1000)), ""), code::BAD_ARGUMENTS);
    assert_eq!(tenant.create_with_acl(path, &list), QUOTA_EXCEEDED);
    assert_eq!(create(tenant, path, ""), code::OK);
    assert_eq!([set_acl(tenant, path, &list), set(tenant, path, &long)], [QUOTA_EXCEEDED; 2]);

    // The superuser may exceed the quota, and the tenant can still free space.
    let root = &mut user(&server, "root");
    assert_eq!([set_acl(root, path, &list), set(root, path, &long)], [code::OK; 2]);
    assert_eq!([set(tenant, path, "less"), delete(tenant, path)], [code::OK; 2]);
    assert_eq!(usage_of_app(tenant), empty);
    assert_eq!(
        create(&mut connect(&server), &format!("/public/{}", long.repeat(1000)), ""),
        code::OK
    );
}

#[test]
fn a_quota_counts_the_parts_of_a_multi_and_writes_that_are_not_applied_yet() {
    let server = start_shared(r#"{"nodes":4}"#);
    let tenant = &mut user(&server, "a.app");
    let (mut multi, mut pipelined) = (Encoder::default(), Vec::new());
    for number in 0..50 {
        let mut create = Encoder::default();
        create.string(&format!("/namespaces/a/app/{number}")).null().open_acl().int(PERSISTENT);
        multi.multi_header(op::CREATE).0.extend(&create.0);
        pipelined.extend(harness::request(100 + number, op::CREATE, &create.0));
    }
    tenant.request(op::MULTI, multi.multi_end());
    assert_eq!(tenant.read("/namespaces/a/app/0"), code::NO_NODE);
    std::io::Write::write_all(&mut tenant.stream, &pipelined).unwrap();
    for number in 0..50 {
        assert_eq!(
            tenant.receive().unwrap().error,
            if number < 3 { code::OK } else { QUOTA_EXCEEDED }
        );
    }
}

#[test]
fn the_nodes_of_a_former_tenant_count_for_its_namespace_after_restarts_too() {
    let mut server = start_shared(r#"{"namespace":{"bytes":10000}}"#);
    let (former, data) = (&mut user(&server, "a.other"), "x".repeat(6000));
    assert_eq!(create(former, "/namespaces/a/other/n", &data), code::OK);
    assert_eq!(delete(&mut user(&server, "root"), &format!("{SETTINGS}/a.other")), code::OK);
    assert_eq!(create(former, "/namespaces/a/other/m", ""), QUOTA_EXCEEDED);
    server.restart_each_with("", "").unwrap();
    assert_eq!(create(&mut user(&server, "a.app"), "/namespaces/a/app/n", &data), QUOTA_EXCEEDED);
    assert_eq!(create(&mut user(&server, "b.ledger"), "/namespaces/b/ledger/n", &data), code::OK);
}

#[test]
fn a_long_identity_does_not_turn_a_short_request_into_a_long_transaction() {
    let server = start_shared("{}");
    let (tenant, creator) = (&mut user(&server, "a.app"), [(ALL, "auth", "")]);
    assert_eq!(tenant.create_with_acl("/namespaces/a/app/n", &creator), code::OK);
    assert_eq!(tenant.auth("digest", &format!("{}:x", "x".repeat(15_000))), code::OK);
    assert_eq!(set_acl(tenant, "/namespaces/a/app/n", &creator), code::INVALID_ACL);
}

#[test]
fn a_digest_login_with_a_tenants_password_has_its_subtree_and_its_quota() {
    if crate::security::server::java().is_some() {
        return;
    }
    let server = start_shared(r#"{"nodes": 2}"#);
    let [mut tenant, mut guest] = ["a.app:secret", "a.app:guess"].map(|credentials| {
        let mut client = connect(&server);
        assert_eq!(client.auth("digest", credentials), code::OK);
        client
    });
    assert_eq!(create(&mut guest, "/namespaces/a/app/1", ""), code::NO_AUTH);
    assert_eq!(create(&mut tenant, "/namespaces/b/ledger/1", ""), code::NO_AUTH);
    let results = (0..4).map(|n| create(&mut tenant, &format!("/namespaces/a/app/{n}"), ""));
    let results = Vec::from_iter(results);
    assert_eq!((results[0], results[3]), (code::OK, QUOTA_EXCEEDED));
}
