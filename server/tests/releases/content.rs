//! What the ensembles of all releases store, and the limits that follow from it.

use crate::security::access::Access;
use harness::wire::create_mode::{
    CONTAINER, PERSISTENT, PERSISTENT_SEQUENTIAL, PERSISTENT_WITH_TTL,
};
use harness::wire::{ALL, READ, code, op};
use harness::{Client, Connect, Decoder, Encoder, Server, Writers};
use serde_json::{Map, Value};
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

pub(super) const SETTINGS: &str = "/zookeeper/config/tenants";
const APP: &str = "/namespaces/a/app";
const OTHER: &str = "/namespaces/a/other";

pub(super) fn superuser(member: &Server) -> Client {
    let mut client = Client::connect(member.client, &Connect::default()).unwrap();
    client.log_in_as_superuser().unwrap();
    client
}

pub(super) fn tenant(member: &Server, name: &str) -> Client {
    let mut client = Client::connect(member.client, &Connect::default()).unwrap();
    client.log_in_by_sasl(name, "secret").unwrap();
    client
}

fn create(client: &mut Client, path: &str, data: &[u8]) -> i32 {
    client.create(path, data, PERSISTENT).unwrap()
}

fn delete(client: &mut Client, path: &str) {
    assert_eq!(client.request(op::DELETE, Encoder::default().string(path).int(-1)).error, code::OK);
}

/// Shares the ensemble, and creates every kind of znode. `tenants.json` has the settings as the release's book
/// describes them.
pub(super) fn fill(member: &Server, release: &Path) {
    let root = &mut superuser(member);
    root.share_ensemble().unwrap();
    let parents = ["/app", Writers::PARENT, "/namespaces", "/namespaces/a", "/namespaces/b"];
    for path in parents.into_iter().chain([APP, OTHER, "/namespaces/b/guest"]) {
        assert_eq!(create(root, path, b""), code::OK, "{path}");
    }
    let tenants = fs::read(release.join("tenants.json")).unwrap();
    for (name, settings) in serde_json::from_slice::<Map<String, Value>>(&tenants).unwrap() {
        assert_eq!(
            create(root, &format!("{SETTINGS}/{name}"), settings.to_string().as_bytes()),
            code::OK
        );
    }

    assert_eq!(create(root, "/app/größe", &[0, 159, 255]), code::OK);
    assert_eq!(root.create("/app/job-", b"1", PERSISTENT_SEQUENTIAL).unwrap(), code::OK);
    let acl = [(ALL, "sasl", "owner"), (READ, "ip", "10.0.0.0/8")];
    assert_eq!(root.create_with_acl("/app/guarded", &acl), code::OK);
    let special = |path| Encoder::default().string(path).null().open_acl().clone();
    assert_eq!(
        root.request(op::CREATE_CONTAINER, special("/app/locks").int(CONTAINER)).error,
        code::OK
    );
    let thirty_years_ms = 30 * 365 * 86_400_000;
    let with_ttl = special("/app/cached").int(PERSISTENT_WITH_TTL).long(thirty_years_ms).clone();
    assert_eq!(root.request(op::CREATE_TTL, &with_ttl).error, code::OK);
    for (path, data) in [
        ("", ""),
        ("/zookeeper_limits", "countHardLimit=2"),
        ("/zookeeper_stats", "count=0,bytes=0"),
    ] {
        let path = format!("/zookeeper/quota/limited{path}");
        assert_eq!(create(root, &path, data.as_bytes()), code::OK);
    }
    assert_eq!(create(root, "/limited", b""), code::OK);
    root.close().unwrap();

    let app = &mut tenant(member, "a.app");
    assert_eq!(create(app, &format!("{APP}/public"), b"rates"), code::OK);
    app.close().unwrap();
}

/// Each znode below `path` with its data, its stat and its ACL, one on a line.
pub(super) fn list(root: &mut Client, path: &str) -> String {
    let reply = root.request(op::GET_DATA, Encoder::default().string(path).boolean(false));
    let mut body = Decoder(&reply.body);
    let (data, stat) = (body.buffer().unwrap().escape_ascii(), body.stat().unwrap());
    let acl = root.request(op::GET_ACL, Encoder::default().string(path));
    let mut lines = format!("{path} \"{data}\" {stat:?} {:?}\n", Decoder(&acl.body).acl().unwrap());

    let reply = root.request(op::GET_CHILDREN, Encoder::default().string(path).boolean(false));
    let mut children = Decoder(&reply.body).strings().unwrap();
    children.sort();
    for child in children {
        lines += &list(root, &format!("{}/{child}", path.trim_end_matches('/')));
    }
    lines
}

/// Writes up to each limit and beyond it, and deletes what it has written.
pub(super) fn assert_limits(member: &Server) {
    let [app, other, guest] = &mut ["a.app", "a.other", "b.guest"].map(|name| tenant(member, name));
    let [first, second, third] = &[1, 2, 3].map(|number| format!("{APP}/{number}"));
    let large = &format!("{OTHER}/large");

    // `a.app` may have 4 nodes and 3,000 bytes.
    assert_eq!(create(app, first, &[7; 3000]), code::QUOTA_EXCEEDED);
    assert_eq!([create(app, first, &[7; 1500]), create(app, second, b"")], [code::OK; 2]);
    assert_eq!(create(app, third, b""), code::QUOTA_EXCEEDED);
    // Their namespace may have 8,000 bytes.
    assert_eq!(create(other, large, &[7; 6000]), code::QUOTA_EXCEEDED);
    [first, second].into_iter().for_each(|path| delete(app, path));
    assert_eq!(create(other, large, &[7; 6000]), code::OK);
    delete(other, large);

    // `b.guest` may read one znode of `a.app`, and send 20 requests a second.
    assert_eq!([guest.read(&format!("{APP}/public")), guest.read(APP)], [code::OK, code::NO_AUTH]);
    let started = Instant::now();
    (0..60).for_each(|_| assert_eq!(guest.read("/namespaces/b/guest"), code::OK));
    assert!(started.elapsed() > Duration::from_secs(1), "the rate does not apply");

    // Apache's quota allows 2 nodes.
    let root = &mut superuser(member);
    assert_eq!(
        [create(root, "/limited/1", b""), create(root, "/limited/2", b"")],
        [code::OK, code::QUOTA_EXCEEDED]
    );
    delete(root, "/limited/1");
    for client in [app, other, guest, root] {
        client.close().unwrap();
    }
}
