//! No login of a shared ensemble can use up what the others need.

use crate::security::access::Access;
use crate::security::sasl::{log_in, try_log_in};
use crate::tools::limits::assert_delayed;
use harness::http::SUPER_DIGEST;
use harness::pki::Authority;
use harness::wire::create_mode::{EPHEMERAL, PERSISTENT};
use harness::wire::{ALL, code, op, xid};
use harness::{
    Client, Connect, Decoder, Encoder, Ensemble, Memory, PATIENCE, Programs, Server, connect_tcp,
    is_closed, request, wait_for, wait_until,
};
use std::io::{self, Write as _};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use std::{fs, thread};
use zk_protocol::client::ErrorCode;

const USERS: [&str; 3] = ["a.app", "a.other", "b.app"];
pub(super) const A: &str = "/namespaces/a/app";
pub(super) const B: &str = "/namespaces/b/app";
const LARGE: usize = 1_000_000;
/// With this, a namespace may have 16 sessions, and 16 connections may wait for their login.
pub(super) const FEW_SESSIONS: &str = "connectionMemoryMaxBytes=1048576";

/// Clients without a login are served, also once the ensemble is shared.
pub(super) fn start(layout: &str, config: &str, write_files: impl Fn(&Server)) -> Ensemble {
    start_by_default(layout, &format!("enforce.auth.enabled=false\n{config}"), write_files)
}

pub(super) fn start_by_default(
    layout: &str,
    config: &str,
    write_files: impl Fn(&Server),
) -> Ensemble {
    let config = format!(
        "java.security.auth.login.config=DIR/jaas.conf\nmaxSessionTimeout=600000\n\
         authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n\
         {SUPER_DIGEST}\n{config}"
    );
    let programs = Programs::ours(env!("CARGO_BIN_EXE_zabra"));
    let mut ensemble = Ensemble::configure(&programs, layout, &config).unwrap();
    let users = USERS.map(|user| format!("user_{user}=\"secret\"")).join(" ");
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
    for member in &ensemble.members {
        let jaas = format!("Server {{ {module} required {users}; }};");
        fs::write(member.dir.join("jaas.conf"), jaas).unwrap();
        write_files(member);
    }
    ensemble.start_all().unwrap();
    ensemble
}

/// Makes tenants of the users, beside 300 idle ones.
pub(super) fn share(ensemble: Ensemble) -> Ensemble {
    let mut owner = superuser(&ensemble.members[0]);
    let root = "/zookeeper/config/tenants";
    owner.share_ensemble().unwrap();
    for path in ["/namespaces", "/namespaces/a", "/namespaces/b", A, B] {
        assert_eq!(owner.create(path, b"", PERSISTENT).unwrap(), code::OK);
    }
    let idle = (0..300).map(|n| format!("idle.app-{n}"));
    for user in USERS.map(String::from).into_iter().chain(idle) {
        assert_eq!(owner.create(&format!("{root}/{user}"), b"{}", PERSISTENT).unwrap(), code::OK);
    }
    ensemble
}

pub(super) fn start_shared(layout: &str, config: &str) -> Ensemble {
    share(start(layout, config, |_| ()))
}

fn long_session() -> Connect {
    Connect::new_session(Duration::from_secs(600))
}

pub(super) fn anonymous(member: &Server) -> Client {
    Client::connect(member.client, &long_session()).unwrap()
}

pub(super) fn superuser(member: &Server) -> Client {
    let mut client = anonymous(member);
    assert_eq!(client.auth("digest", "super:test"), code::OK);
    client
}

/// `None` if the server closes the connection.
pub(super) fn tenant(member: &Server, user: &str) -> Option<Client> {
    let mut client = anonymous(member);
    assert_eq!(try_log_in(&mut client, user, "secret", None).ok()?.error, code::OK);
    Some(client)
}

pub(super) fn set_limits_of_a(member: &Server, json: &str) {
    let settings = set_data("/zookeeper/config/tenants/a.app", json.as_bytes());
    assert_eq!(superuser(member).request(op::SET_DATA, &settings).error, code::OK);
}

pub(super) fn set_data(path: &str, data: &[u8]) -> Encoder {
    let mut body = Encoder::default();
    body.string(path).buffer(data).int(-1);
    body
}

pub(super) fn read(path: &str, watch: bool) -> Encoder {
    let mut body = Encoder::default();
    body.string(path).boolean(watch);
    body
}

/// Reads the node a hundred times.
pub(super) fn multi_read(path: &str) -> Encoder {
    let mut body = Encoder::default();
    for _ in 0..100 {
        body.multi_header(op::GET_DATA).string(path).boolean(false);
    }
    body.multi_end();
    body
}

pub(super) fn watch_subtree(client: &mut Client, path: &str) -> i32 {
    client.request(op::ADD_WATCH, Encoder::default().string(path).int(1)).error
}

pub(super) fn long_path(root: &str, number: usize) -> String {
    format!("{root}/{number:04000}")
}

/// Watches this many missing nodes. Returns fewer if the server closes the connection.
pub(super) fn watch_nodes(client: &mut Client, root: &str, count: usize) -> usize {
    let root = format!("{root}/{:x}", client.session.id);
    let replies =
        (0..count).map_while(|n| client.ask(op::EXISTS, &read(&long_path(&root, n), true).0).ok());
    replies.inspect(|reply| assert_eq!(reply.error, code::NO_NODE)).count()
}

#[test]
fn the_watches_of_one_login_leave_the_others_their_shares() {
    let ensemble = start_shared("S", "watchMaxBytes=1048576");
    let member = &ensemble.members[0];
    let connect = |user| tenant(member, user).unwrap();
    // A quarter of the budget.
    const SHARE: usize = 62;
    let mut full = connect("a.app");
    assert_eq!(watch_nodes(&mut full, A, SHARE), SHARE);
    assert_eq!(watch_nodes(&mut connect("a.app"), A, 1), 0);
    assert_eq!(watch_nodes(&mut connect("b.app"), B, 1000), SHARE);

    let (mut restore, path) = (Encoder::default(), long_path(A, 0));
    restore.long(0).strings(&[]).strings(&[&path]).strings(&[]);
    assert!(connect("a.app").ask(op::SET_WATCHES, &restore.0).is_err());
    let of_same_namespace = watch_nodes(&mut connect("a.other"), "/namespaces/a/other", 1000);
    assert!((1..SHARE / 4).contains(&of_same_namespace), "{of_same_namespace}");

    drop(full);
    wait_until("no watches", PATIENCE, || member.metric("zk_watch_count") == Ok(0)).unwrap();
    assert_eq!(watch_nodes(&mut connect("a.app"), A, 1000), SHARE);

    let (mut late, mut first) = (anonymous(member), connect("b.app"));
    assert_eq!(watch_nodes(&mut late, "/elsewhere", 40), 40);
    assert_eq!(watch_nodes(&mut first, B, 40), 40);
    assert_eq!(log_in(&mut late, "b.app", "secret").error, code::OK);
    assert_eq!(watch_nodes(&mut late, B, 1), 0, "the watches from before a login count");
}

#[test]
fn an_abandoned_session_counts_against_its_login_until_it_ends() {
    let ensemble = start_shared("S", FEW_SESSIONS);
    let member = &ensemble.members[0];
    let abandoned: Vec<_> =
        (0..100).filter_map(|_| Some(tenant(member, "a.app")?.session)).collect();
    assert_eq!(abandoned.len(), 16);
    assert_eq!((0..100).map_while(|_| tenant(member, "b.app")).count(), 16);

    let mut resumed = Client::connect(member.client, &Connect::resume(&abandoned[0])).unwrap();
    assert_eq!(log_in(&mut resumed, "a.app", "secret").error, code::OK);
    assert_eq!(resumed.close().unwrap(), code::OK);
    assert!(tenant(member, "a.app").is_some());

    // A session that comes from another member must not expire because the share is full.
    let mut moved =
        Client::connect(member.client, &Connect::resume(&anonymous(member).session)).unwrap();
    assert_eq!(log_in(&mut moved, "a.app", "secret").error, code::OK);
}

#[test]
fn strangers_that_hold_connections_and_sessions_lock_out_no_login() {
    let authority = Authority::new("authority");
    let stores = "ssl.keyStore.location=DIR/key.pem\nssl.trustStore.location=DIR/trust.pem";
    let config = format!("{FEW_SESSIONS}\nmaxCnxns=96\nclient.portUnification=true\n{stores}");
    let ensemble =
        share(start("S", &config, |server| authority.write_stores(&server.dir).unwrap()));
    let member = &ensemble.members[0];
    let mut held = Vec::new();
    for _ in 0..40 {
        let mut in_handshake = connect_tcp(member.client).unwrap();
        in_handshake.write_all(&[0x16]).unwrap();
        held.push(in_handshake);
        let connect = || Client::connect(member.client, &long_session());
        held.extend(connect().map(|silent| silent.stream));
        held.extend(
            connect().and_then(|mut client| client.ask(op::WHO_AM_I, &[]).map(|_| client.stream)),
        );
    }
    // The strangers have the tenant's own address, so they yield only once they have stalled.
    let connect = || Client::connect(member.client, &long_session()).ok();
    let mut first = wait_for("a connection", PATIENCE, connect).unwrap();
    assert_eq!(log_in(&mut first, "b.app", "secret").error, code::OK);
    assert_eq!(first.read(B), code::OK);
    assert_eq!(superuser(member).read("/"), code::OK);
    let stream = authority.connect(member.client, Some(&authority.issue("b.app"))).unwrap();
    assert!(Client::open(stream, &long_session()).unwrap().who_am_i()[0].starts_with("x509:"));
    assert!(is_closed(&mut held[0]).unwrap());
}

#[test]
fn the_rates_of_a_tenant_apply_to_its_open_connections_and_to_no_others() {
    let ensemble = start_shared("S", "");
    let member = &ensemble.members[0];
    let [mut a, mut a2, mut b] =
        ["a.app", "a.app", "b.app"].map(|user| tenant(member, user).unwrap());
    for rate in [r#"{"requestsPerSecond":1}"#, r#"{"bytesPerSecond":1}"#] {
        set_limits_of_a(member, rate);
        assert_eq!(a.request(op::MULTI_READ, &multi_read(A)).error, code::OK);
        assert_delayed(member, &mut a2, op::SET_DATA, &set_data(A, b"").0);
        assert_eq!(b.read(B), code::OK);
        set_limits_of_a(member, "{}");
        assert_eq!(a2.receive().unwrap().error, code::OK);
    }
}

#[test]
fn a_long_event_is_stored_once_for_all_clients_of_any_ensemble() {
    // The default on a machine with 24 GiB.
    let ensemble = start("S", "connectionMemoryMaxBytes=3221225472", |_| ());
    let member = &ensemble.members[0];
    let mut watchers: Vec<_> = (0..200).map(|_| anonymous(member)).collect();
    assert!(watchers.iter_mut().all(|client| watch_subtree(client, "/") == code::OK));
    let paths: Vec<_> = (0..16).map(|n| format!("/{n}{}", "x".repeat(LARGE))).collect();
    let mut writer = anonymous(member);
    for path in &paths {
        assert_eq!(writer.create(path, b"", PERSISTENT).unwrap(), code::OK);
    }
    assert_peak_below_256_mib(member);
    for path in &paths {
        let event = watchers[0].receive().unwrap();
        assert!(event.xid == xid::EVENT && Decoder(&event.body[8..]).string().unwrap() == *path);
    }
    assert_eq!(watchers[0].read("/"), code::OK);
}

fn assert_peak_below_256_mib(member: &Server) {
    let peak_mib = member.memory_bytes(Memory::Peak).unwrap() >> 20;
    println!("{member} has used {peak_mib} MiB");
    assert!(peak_mib < 256);
}

/// Fills the quota of tenant A with long names and long access lists.
fn fill_quota(client: &mut Client) {
    assert_eq!(client.request(op::SET_DATA, &set_data(A, &vec![0; LARGE])).error, code::OK);
    let mut errors = (0..20_000).map(|n| {
        let id = format!("{n:08000}:hash");
        client.create_with_acl(&long_path(A, n), &[(ALL, "world", "anyone"), (ALL, "digest", &id)])
    });
    assert_eq!(errors.find(|error| *error != code::OK), Some(ErrorCode::QUOTA_EXCEEDED.0));
}

/// Takes all sessions and watches that tenant A gets on a member, and abandons some of the sessions.
fn fill_shares(member: &Server) -> Vec<Client> {
    let mut clients: Vec<_> = (0..600).map_while(|_| tenant(member, "a.app")).collect();
    assert!(clients.len() <= 512);
    clients.truncate(300);
    assert!(clients.iter_mut().step_by(5).all(|client| watch_subtree(client, A) == code::OK));
    assert_eq!(watch_nodes(&mut clients[1], A, 1950), 1950);
    assert!(watch_nodes(&mut clients[2], A, 1950) < 50);
    clients
}

/// Sends costly requests of tenant A until `is_done`, and reads nothing. Resumes closed connections.
fn flood(member: &Server, clients: Vec<Client>, is_done: &AtomicBool) {
    let large_write = request(1, op::SET_DATA, &set_data(A, &vec![1; LARGE]).0);
    let reads = request(1, op::GET_DATA, &read(A, false).0).repeat(2000);
    let inputs = [
        large_write[..LARGE].to_vec(),
        // The second client keeps its watches.
        Vec::new(),
        large_write.repeat(8),
        reads.clone(),
        request(1, op::GET_CHILDREN, &read(A, false).0).repeat(20),
        request(1, op::MULTI_READ, &multi_read(A).0).repeat(20),
        request(1, op::SET_DATA, &set_data(&long_path(A, 0), b"data").0).repeat(100),
    ];
    let mut clients: Vec<_> = clients.into_iter().map(|client| (client, 0)).collect();
    while !is_done.load(Relaxed) {
        for ((client, sent), input) in clients.iter_mut().zip(inputs.iter().cycle()) {
            client.stream.set_nonblocking(true).unwrap();
            match client.stream.write(&input[*sent..]) {
                // These never end, or the flood could: only a write shows that a connection was closed.
                Ok(bytes) if *input == reads => *sent = (*sent + bytes) % input.len(),
                Ok(bytes) => *sent += bytes,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(_) => {
                    let resume = Connect::resume(&client.session);
                    (*client, *sent) = (Client::connect(member.client, &resume).unwrap(), 0);
                    let _may_be_closed = try_log_in(client, "a.app", "secret", None);
                }
            }
        }
        thread::sleep(Duration::from_millis(20));
    }
}

/// What an application does in a new session. All of it must succeed.
fn work_as_b(member: &Server) {
    let [mut watcher, mut writer] = ["b.app"; 2].map(|user| tenant(member, user).unwrap());
    let (path, data) = (format!("{B}/node"), vec![2; LARGE]);
    assert_eq!(watcher.request(op::EXISTS, &read(&path, true)).error, code::NO_NODE);
    assert_eq!(writer.create(&path, &data, EPHEMERAL).unwrap(), code::OK);
    assert_eq!(watcher.receive().unwrap().xid, xid::EVENT);
    let reply = watcher.request(op::GET_DATA, &read(&path, false));
    assert!(Decoder(&reply.body).buffer().unwrap() == data);
    let mut long_read = Encoder::default();
    for _ in 0..2 {
        long_read.multi_header(op::GET_DATA).string(&path).boolean(false);
    }
    assert!(watcher.request(op::MULTI_READ, long_read.multi_end()).body.len() > 2 * LARGE);
    assert_eq!([watcher, writer].map(|mut client| client.close().unwrap()), [code::OK; 2]);
}

/// `cargo xtask test` leaves these out.
mod full {
    use super::*;

    #[test]
    fn a_tenant_at_all_its_limits_fails_no_request_of_another_and_no_member_exceeds_256_mib() {
        // The budgets of a pod with that limit. A busy machine must not cause an election.
        let config = "memoryLimitBytes=268435456\nconnectionMemoryMaxBytes=33554432\n\
        watchMaxBytes=33554432\ncommitLogMaxBytes=33554432\nsyncLimit=240\nleaderTimeoutMs=120000";
        let ensemble = start_shared("SSS", config);
        let leader = &ensemble.members[ensemble.leader().unwrap()];
        // Nearly all that the namespaces get together.
        let quota = r#""bytes":62914560"#;
        set_limits_of_a(leader, &format!("{{{quota}}}"));
        fill_quota(&mut tenant(leader, "a.app").unwrap());
        let clients: Vec<_> = ensemble.members.iter().map(fill_shares).collect();
        let is_done = &AtomicBool::new(false);
        let work_until = |metric: &str| {
            let mut rounds = 0;
            wait_until(metric, 5 * PATIENCE, || {
                ensemble.members.iter().for_each(work_as_b);
                rounds += 1;
                let has_reached =
                    ensemble.members.iter().all(|member| member.metric(metric).unwrap() > 0);
                rounds >= 10 && has_reached
            })
        };
        thread::scope(|scope| {
            for (member, clients) in ensemble.members.iter().zip(clients) {
                scope.spawn(move || flood(member, clients, is_done));
            }
            let other = scope.spawn(|| {
                work_until("zk_connections_closed_for_memory").unwrap();
                set_limits_of_a(leader, &format!(r#"{{{quota},"bytesPerSecond":100000}}"#));
                work_until("zk_throttled_ops").unwrap();
            });
            let result = other.join();
            is_done.store(true, Relaxed);
            ensemble.members.iter().for_each(assert_peak_below_256_mib);
            result.unwrap();
        });
    }
}
