//! Logins by Kerberos. The ignored tests use MIT's KDC and real clients.

use crate::security::access::{Access, OPEN};
use crate::security::sasl;
use crate::security::server::connect;
use harness::wire::{code, op};
use harness::{
    Client, Connect, Encoder, Ensemble, Kdc, PATIENCE, Programs, free_ports, is_closed, wait_until,
};
use serde_json::Value;
use std::fs;
use std::path::Path;
use zk_kerberos::testing;

const REALM: &str = "EXAMPLE.COM";
const SERVICE: &str = "zookeeper/localhost";
const ALICE: &str = "sasl:alice@EXAMPLE.COM";
const SHORT_NAMES: &str =
    "kerberos.removeHostFromPrincipal=true\nkerberos.removeRealmFromPrincipal=true\n";

fn programs() -> Programs {
    let classpath = std::env::var("ZOOKEEPER_CLASSPATH").ok();
    Programs { server: env!("CARGO_BIN_EXE_zabra").into(), classpath }
}

/// Starts servers with the files and options of a Hadoop distribution. `dir` has `server.keytab` and
/// `krb5.conf`.
fn start(layout: &str, dir: &Path, principal: &str, config: &str) -> Ensemble {
    let dir = dir.display();
    let sections = ["Server", "Client", "QuorumServer", "QuorumLearner"].map(|name| {
        format!(
            "{name} {{ com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true \
             keyTab=\"{dir}/server.keytab\" storeKey=true useTicketCache=false \
             principal=\"{principal}\"; }};\n"
        )
    });
    fs::write(format!("{dir}/jaas.conf"), sections.concat()).unwrap();
    let config = format!(
        "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n\
         jaasLoginRenew=3600000\nquorum.auth.kerberos.servicePrincipal={SERVICE}\n\
         minSessionTimeout=600000\nmaxSessionTimeout=600000\n{config}"
    );
    let mut ensemble = Ensemble::configure(&programs(), layout, &config).unwrap();
    for member in &mut ensemble.members {
        // Apache's members look for the host of a member's principal in their list.
        member.edit_config(|text| text.replace("=127.0.0.1:", "=localhost:")).unwrap();
        member.options = vec![
            format!("-Djava.security.auth.login.config={dir}/jaas.conf"),
            format!("-Djava.security.krb5.conf={dir}/krb5.conf"),
        ];
    }
    ensemble.start_all().unwrap();
    ensemble
}

fn send(client: &mut Client, token: &[u8]) -> i32 {
    client.request(op::SASL, Encoder::default().buffer(token)).error
}

fn expect_cause(server: &Ensemble, cause: &str) {
    server.members[0].wait_for_line(&["failed to log in", cause]).unwrap();
}

fn wait_for_report(server: &Ensemble, holds: impl Fn(&Value) -> bool) {
    let has_changed =
        || server.members[0].admin_page("/member").is_some_and(|page| holds(&page.json()));
    wait_until("a change of /member", PATIENCE, has_changed).unwrap();
}

/// A server for [`log_in`]. The directory has its keytab.
fn start_without_kdc(config: &str) -> (Ensemble, tempfile::TempDir) {
    let dir = harness::scratch().unwrap();
    fs::write(dir.path().join("server.keytab"), testing::keytab()).unwrap();
    fs::write(dir.path().join("krb5.conf"), "").unwrap();
    let server = start("S", dir.path(), "*", &format!("{SHORT_NAMES}{config}"));
    // Sharing would wait for the end of an earlier session.
    wait_for_report(&server, |report| report["sessionPasswords"] == "keyed");
    (server, dir)
}

fn login<'a>(name: &'a [&'a str]) -> testing::Client<'a> {
    let now_ms = zk_os::now().0;
    let mut login = testing::Client::new(name, now_ms / 1000);
    login.micros = (now_ms % 1000 * 1000) as u32;
    login
}

fn send_all(server: &Ensemble, tokens: &[Vec<u8>]) -> Result<Client, i32> {
    let mut client = connect(server);
    let mut errors = tokens.iter().map(|token| send(&mut client, token));
    errors.find(|error| *error != code::OK).map_or(Ok(client), Err)
}

/// Logs in with a ticket as large as Active Directory's can be.
fn log_in(server: &Ensemble, name: &str) -> Result<Client, i32> {
    let name: Vec<&str> = name.split('/').collect();
    let mut login = login(&name);
    login.pac_bytes = 64 << 10;
    send_all(server, &login.tokens())
}

/// After a closed connection, an honest client tries again. After an error, it would give up.
fn expect_disconnect(server: &Ensemble, token: &[u8], cause: &str) {
    assert!(connect(server).ask(op::SASL, &Encoder::default().buffer(token).0).is_err(), "{cause}");
    expect_cause(server, cause);
}

fn restart(server: &mut Ensemble) {
    server.members[0].stop().unwrap();
    server.start_all().unwrap();
}

#[test]
fn a_recorded_login_is_refused_after_a_restart() {
    let (mut server, _dir) = start_without_kdc("");
    let recorded = login(&["alice"]).tokens();
    assert!(send_all(&server, &recorded).is_ok());
    restart(&mut server);
    expect_disconnect(&server, &recorded[0], "older than this process");
    assert!(log_in(&server, "alice").is_ok());

    let (lenient, _dir) = start_without_kdc("kerberos.refuseLoginsBeforeStart=false");
    assert!(send_all(&lenient, &recorded).is_ok());
}

#[test]
fn a_login_for_another_members_key_is_refused_whatever_name_the_ticket_shows() {
    for (host, is_accepted) in [("localhost.svc", true), ("all.svc", true), ("ZK-2.svc", false)] {
        let dir = harness::scratch().unwrap();
        fs::write(dir.path().join("server.keytab"), testing::keytab_of(&["zk", host])).unwrap();
        fs::write(dir.path().join("krb5.conf"), "").unwrap();
        let server = start("SS", dir.path(), "*", "kerberos.memberPattern=localhost|zk-[0-9]");
        if is_accepted {
            assert!(log_in(&server, "alice").is_ok(), "{host}");
        } else {
            expect_disconnect(&server, &login(&["alice"]).tokens()[0], "is for another member");
        }
    }
}

#[test]
fn an_unchecked_ticket_may_pass_through_the_hierarchy_or_the_configured_paths() {
    let (mut server, dir) = start_without_kdc("kerberos.capaths=C>HUB>R A.EU.R>R");
    let krb5 = "[capaths]\n A = {\n R = ONE\n R = TWO\n }\n B =\n {\n R = ONE TWO\n X = HUB\n }\n";
    fs::write(dir.path().join("krb5.conf"), krb5).unwrap();
    restart(&mut server);
    for (realm, transited, is_accepted) in [
        ("EU.CORP.R", "CORP.R", true),
        ("A", "ONE,TWO", true),
        ("B", "ONE,TWO", true),
        ("C", "HUB", true),
        ("B", "HUB", false),
        ("A.EU.R", "EU.R", false),
    ] {
        let mut login = login(&["alice"]);
        (login.realm, login.transited) = (realm, transited);
        assert_eq!(
            send_all(&server, &login.tokens()).is_ok(),
            is_accepted,
            "{realm} by {transited}"
        );
    }
    expect_cause(&server, "untrusted path of realms");
}

#[test]
fn a_principal_is_a_tenant_while_exactly_one_tenant_stands_for_it() {
    let (server, _dir) =
        start_without_kdc("superUser=root\nsasl.usersFile=DIR/users\nkerberos.ownerPrincipals=*");
    let mut early = log_in(&server, "hbase/early").unwrap();
    let mut root = log_in(&server, "root").unwrap();
    let [orders, billing] =
        ["orders", "billing"].map(|name| format!("/zookeeper/config/tenants/a.{name}"));
    for path in
        ["/zookeeper/config/tenants", "/namespaces", "/namespaces/a", "/namespaces/a/orders"]
    {
        assert_eq!(root.create_with_acl(path, &OPEN), code::OK);
    }
    assert_eq!(root.create(&orders, br#"{"principals": ["hbase/*@R"]}"#, 0).unwrap(), code::OK);

    assert!(is_closed(&mut early.stream).unwrap());

    let [mut one, mut two] = ["hbase/one", "hbase/two"].map(|name| log_in(&server, name).unwrap());
    assert_eq!(one.who_am_i(), ["sasl:a.orders"]);
    assert_eq!(one.create_with_acl("/namespaces/a/orders/hbase", &OPEN), code::OK);
    assert_eq!(one.create_with_acl("/hbase", &OPEN), code::NO_AUTH);
    assert_eq!(log_in(&server, "hbase").unwrap().who_am_i(), ["sasl:hbase"]);

    fs::write(server.members[0].dir.join("users"), "# version 1\na.orders=new\n").unwrap();
    wait_for_report(&server, |report| report["usersVersion"] == 1);
    let only_two = br#"{"principals": ["hbase/two@R"]}"#;
    assert_eq!(
        root.request(op::SET_DATA, Encoder::default().string(&orders).buffer(only_two).int(-1))
            .error,
        code::OK
    );
    assert!(is_closed(&mut one.stream).unwrap());
    assert_eq!(root.create(&billing, only_two, 0).unwrap(), code::OK);
    assert_eq!(log_in(&server, "hbase/two").err(), Some(code::AUTH_FAILED));
    assert_eq!(two.who_am_i(), ["sasl:a.orders"]);
}

#[test]
fn a_dropped_principal_cannot_keep_its_session_by_resuming_it_without_a_login() {
    let (server, _dir) =
        start_without_kdc("superUser=root\nminSessionTimeout=4000\nenforce.auth.enabled=false");
    let (mut root, settings) = (log_in(&server, "root").unwrap(), "/zookeeper/config/tenants/a.b");
    assert_eq!(root.create_with_acl("/zookeeper/config/tenants", &OPEN), code::OK);
    assert_eq!(root.create(settings, br#"{"principals": ["flink@R"]}"#, 0).unwrap(), code::OK);
    let open = |request| {
        Client::connect(server.members[0].client, &Connect { timeout_ms: 4000, ..request }).unwrap()
    };
    let mut flink = open(Connect::default());
    for token in login(&["flink"]).tokens() {
        assert_eq!(send(&mut flink, &token), code::OK);
    }
    assert_eq!(flink.who_am_i(), ["sasl:a.b"]);

    let mut resumed = open(Connect::resume(&flink.session));
    assert!(resumed.who_am_i().is_empty());
    assert_eq!(
        root.request(op::DELETE, Encoder::default().string(settings).int(-1)).error,
        code::OK
    );
    wait_until("the session's end", PATIENCE, || resumed.ask(op::WHO_AM_I, &[]).is_err()).unwrap();
}

#[test]
fn a_principal_never_has_the_name_of_a_user_with_a_password() {
    let (server, _dir) = start_without_kdc("sasl.usersFile=DIR/users");
    let [mut alice, mut bob] = ["alice", "bob"].map(|name| log_in(&server, name).unwrap());
    fs::write(server.members[0].dir.join("users"), "bob=secret\n").unwrap();
    assert!(is_closed(&mut bob.stream).unwrap());
    assert_eq!(log_in(&server, "bob").err(), Some(code::AUTH_FAILED));
    expect_cause(&server, "bob@R would become `bob`, the name of a user with a password");
    assert_eq!(sasl::log_in(&mut connect(&server), "bob", "secret").error, code::OK);
    assert_eq!(alice.who_am_i(), ["sasl:alice"]);
    assert_eq!(server.members[0].metric("zk_auth_failed_count"), Ok(1));
}

#[test]
fn a_principal_is_a_tenant_or_a_superuser_only_if_configured() {
    let (server, _dir) = start_without_kdc("superUser=root\nsessionRequireClientSASLAuth=true");
    assert_eq!(log_in(&server, "super").err(), Some(code::SASL_REQUIRED));
    let [mut root, mut jane] = ["root", "jane.doe"].map(|name| log_in(&server, name).unwrap());
    assert_eq!(jane.who_am_i(), ["sasl:jane.doe"]);
    assert_eq!(root.create_with_acl("/zookeeper/config/tenants", &OPEN), code::OK);
    assert_eq!(root.create_with_acl("/namespaces", &OPEN), code::OK);
    assert!(jane.ask(op::WHO_AM_I, &[]).is_err());
    assert_eq!(log_in(&server, "jane.doe").err(), Some(code::SASL_REQUIRED));
    expect_cause(&server, "the name of a tenant");
}

#[test]
fn on_a_shared_ensemble_only_listed_principals_get_the_owners_access() {
    let (server, _dir) =
        start_without_kdc("superUser=root\nkerberos.ownerPrincipals=alice@R,hdfs/*@R");
    let [mut root, mut alice, mut bob] =
        ["root", "alice", "bob"].map(|name| log_in(&server, name).unwrap());
    assert_eq!(root.create_with_acl("/zookeeper/config/tenants", &OPEN), code::OK);
    assert_eq!(root.create_with_acl("/owners", &OPEN), code::OK);
    assert!(bob.ask(op::WHO_AM_I, &[]).is_err());
    assert_eq!(log_in(&server, "bob").err(), Some(code::AUTH_FAILED));
    expect_cause(&server, "neither a tenant nor kerberos.ownerPrincipals lists bob@R");
    assert_eq!(alice.read("/owners"), code::OK);
    assert_eq!(log_in(&server, "hdfs/one").unwrap().read("/owners"), code::OK);
}

#[test]
fn a_refused_client_that_may_stay_has_no_identity() {
    let (server, _dir) = start_without_kdc("allowSaslFailedClients=true");
    assert!(log_in(&server, "super").unwrap().who_am_i().is_empty());
}

#[test]
fn a_damaged_keytab_is_reported_and_removes_no_key() {
    let (server, dir) = start_without_kdc("");
    fs::write(dir.path().join("server.keytab"), &testing::keytab()[..30]).unwrap();
    wait_for_report(&server, |report| report["kerberos"]["error"].is_string());
    assert_eq!(log_in(&server, "alice").unwrap().who_am_i(), ["sasl:alice"]);
}

/// Starts a KDC that knows the server and `alice`. `wrapper` can change its clock.
fn start_realm(name: &str, wrapper: &[&str]) -> Kdc {
    let kdc = Kdc::start_at(name, ([127, 0, 0, 1], free_ports(1)[0]).into(), wrapper).unwrap();
    kdc.add_principals("server.keytab", &[SERVICE]).unwrap();
    kdc.add_clients(&["alice"]).unwrap();
    kdc.kinit(wrapper, "alice").unwrap();
    kdc
}

fn start_in(kdc: &Kdc, layout: &str, config: &str) -> Ensemble {
    start(layout, &kdc.path(""), &format!("{SERVICE}@{REALM}"), config)
}

fn address(server: &Ensemble) -> String {
    format!("localhost:{}", server.members[0].client.port())
}

fn log_in_with_both_clients(kdc: &Kdc, server: &Ensemble) {
    let (address, classpath) = (address(server), programs().classpath.unwrap());
    assert_eq!(kdc.log_in_with_kazoo(&[], "alice", &address).unwrap(), ALICE);
    assert_eq!(kdc.log_in_with_java(&[], &classpath, "alice", &address).unwrap(), ALICE);
}

/// A first token of MIT's library, from the tickets since the last `kinit`.
fn token(kdc: &Kdc, wrapper: &[&str], service: &str) -> Vec<u8> {
    let script = "import base64, kerberos, sys\n\
                  _, context = kerberos.authGSSClientInit(sys.argv[1] + '@localhost')\n\
                  kerberos.authGSSClientStep(context, '')\n\
                  print(*base64.b64decode(kerberos.authGSSClientResponse(context)))";
    let numbers = kdc.run_python(wrapper, script, &[service]).unwrap();
    numbers.split(' ').map(|number| number.parse().unwrap()).collect()
}

fn expect_refusal(server: &Ensemble, token: &[u8], cause: &str) {
    let mut client = connect(server);
    assert_eq!(send(&mut client, token), code::AUTH_FAILED, "{cause}");
    let session = format!("{:#x}", client.session.id);
    server.members[0].wait_for_line(&["failed to log in", &session, cause]).unwrap();
}

/// `cargo xtask test` leaves these out.
mod full {
    use super::*;

    #[test]
    #[ignore = "needs Java and a KDC: cargo xtask test full"]
    fn javas_client_and_kazoo_log_in_beside_a_user_with_a_password() {
        let kdc = start_realm(REALM, &[]);
        let server = start_in(&kdc, "S", "sessionRequireClientSASLAuth=true\nsasl.user.bob=secret");
        log_in_with_both_clients(&kdc, &server);
        assert_eq!(sasl::log_in(&mut connect(&server), "bob", "secret").error, code::OK);
    }

    #[test]
    #[ignore = "needs a KDC: cargo xtask test full"]
    fn replayed_and_foreign_tickets_are_refused() {
        let kdc = start_realm(REALM, &[]);
        kdc.add_principals("server.keytab", &["HTTP/localhost"]).unwrap();
        let server = start_in(&kdc, "S", "");
        let used = token(&kdc, &[], "zookeeper");
        assert_eq!(send(&mut connect(&server), &used), code::OK);
        expect_refusal(&server, &used, "replayed login of alice@EXAMPLE.COM");
        let mut renamed = used.clone();
        renamed[used.windows(9).position(|window| window == b"localhost").unwrap()] = b'L';
        expect_refusal(&server, &renamed, "replayed login");
        expect_refusal(
            &server,
            &token(&kdc, &[], "HTTP"),
            "unknown principal: the ticket is for HTTP/",
        );
        for (realm, cause) in
            [("OTHER.ORG", "is for zookeeper/localhost@OTHER.ORG"), (REALM, "wrong key")]
        {
            expect_refusal(&server, &token(&start_realm(realm, &[]), &[], "zookeeper"), cause);
        }
    }

    #[test]
    #[ignore = "needs a KDC: cargo xtask test full"]
    fn an_expired_ticket_and_a_wrong_clock_are_refused() {
        for (clock, cause) in [
            ("FAKETIME=-2d", "expired ticket of alice"),
            ("FAKETIME=-10m", "clock skew"),
            ("FAKETIME=+10m", "clock skew"),
        ] {
            let wrapper = ["env", "LD_PRELOAD=/usr/$LIB/faketime/libfaketime.so.1", clock];
            let kdc = start_realm(REALM, &wrapper);
            expect_refusal(&start_in(&kdc, "S", ""), &token(&kdc, &wrapper, "zookeeper"), cause);
        }
    }

    #[test]
    #[ignore = "needs a KDC: cargo xtask test full"]
    fn a_new_keytab_takes_effect_without_a_restart() {
        let kdc = start_realm(REALM, &[]);
        let server = start_in(&kdc, "S", "");
        let old = [(); 2].map(|()| token(&kdc, &[], "zookeeper"));
        let new_keytab = kdc.rotate_keys("new.keytab", &[SERVICE]).unwrap();
        kdc.kinit(&[], "alice").unwrap();
        let new = token(&kdc, &[], "zookeeper");
        expect_refusal(&server, &new, "version 3 and the keytab has 2; install the new keytab");

        kdc.administer(&["ktadd", "-k", "server.keytab", "-norandkey", SERVICE]).unwrap();
        wait_for_report(&server, |report| report["kerberos"]["keys"][3]["version"] == 3);
        assert_eq!([&old[0], &new].map(|token| send(&mut connect(&server), token)), [code::OK; 2]);
        fs::rename(new_keytab, kdc.path("server.keytab")).unwrap();
        wait_for_report(&server, |report| report["kerberos"]["keys"][0]["version"] == 3);
        expect_refusal(&server, &old[1], "version 2 and the keytab has 3; the client needs");
        expect_refusal(&server, &new, "replayed login");
    }

    #[test]
    #[ignore = "needs Java and a KDC: cargo xtask test full"]
    fn both_clients_log_in_with_each_aes_cipher_as_the_only_one_of_their_realm() {
        for cipher in
            ["aes256-cts-hmac-sha384-192", "aes128-cts-hmac-sha256-128", "aes128-cts-hmac-sha1-96"]
        {
            let kdc = Kdc::start_with_cipher(REALM, cipher).unwrap();
            kdc.add_principals("server.keytab", &[SERVICE]).unwrap();
            kdc.add_clients(&["alice"]).unwrap();
            let server = start_in(&kdc, "S", "");
            wait_for_report(&server, |report| {
                let keys = &report["kerberos"]["keys"];
                keys[0]["cipher"] == cipher && keys[1].is_null()
            });
            log_in_with_both_clients(&kdc, &server);
        }
    }

    #[test]
    #[ignore = "needs Java and a KDC: cargo xtask test full"]
    fn principals_get_the_same_identities_as_on_apaches_server() {
        let kdc = start_realm(REALM, &[]);
        let principals = ["alice", "jane.doe", "hbase/a.example.com", "nn/b", "dn/c"];
        kdc.add_clients(&principals[1..]).unwrap();
        for config in [
            "",
            SHORT_NAMES,
            "kerberos.removeHostFromPrincipal=true\nkerberos.removeRealmFromPrincipal=True\n\
             security.auth_to_local=RULE:[2:$1](nn)s/.*/x/g RULE:[1:$1]s/e//RULE:[2:$2-$1](c.*)",
            r"kerberos.removeRealmFromPrincipal=true
              security.auth_to_local=RULE:[2:$1@$0]([nd]n@\\QEXAMPLE.COM\\E$)s/.*/hdfs/ \
              RULE:[1:$1](jane.*)s/(.*)\\.(.*)/$2_$10\\$/ RULE:[1:$1@$0] RULE:[2:$1](base)s/b// DEFAULT",
        ] {
            let [ours, apaches] = ["S", "J"].map(|layout| {
                let server = start_in(&kdc, layout, config);
                principals.map(|principal| {
                    kdc.log_in_with_kazoo(&[], principal, &address(&server)).unwrap()
                })
            });
            assert_eq!(ours, apaches, "{config}");
        }
    }

    /// The steps of `docs/move/apache.md`, without TLS.
    #[test]
    #[ignore = "needs Java and a KDC: cargo xtask test full"]
    fn an_ensemble_with_kerberos_between_members_moves_here() {
        let kdc = start_realm(REALM, &[]);
        let lines = ["serverRequire", "learnerRequire", "enable"]
            .map(|prefix| format!("quorum.auth.{prefix}Sasl=true\n"));
        let mut ensemble = start_in(&kdc, "JJJ", &lines.concat());
        ensemble.restart_each_with(&lines[0], "").unwrap();
        ensemble.restart_each_with(&lines[1], "").unwrap();
        for index in 0..3 {
            let member = &mut ensemble.members[index];
            member.stop().unwrap();
            member.edit_config(|text| text.replace(&lines[2], "")).unwrap();
            member.program = programs().by_letter('S').unwrap();
            ensemble.start_all().unwrap();
            assert_eq!(kdc.log_in_with_kazoo(&[], "alice", &address(&ensemble)).unwrap(), ALICE);
        }
    }
}
