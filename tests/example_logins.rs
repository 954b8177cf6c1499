//! The programs of `examples/logins` run as a tenant, with the files that the operator issues.
//! `LOGIN_GO` and `LOGIN_RUST` are the built programs, `LOGIN_PYTHON` is a Python with Kazoo, and
//! `ZABRA_SERVER` is this project's server.

use crate::java_client::{certificates, client_settings, cluster, write_users};
use harness::http::SUPER_DIGEST;
use harness::wire::{code, op};
use harness::{Client, Connect, Encoder, Ensemble, PATIENCE, Programs, free_ports, wait_for};
use k8s_openapi::jiff::Timestamp;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::{env, fs};
use zabra_operator::certificates::CertificateUse;
use zk_protocol::tenant::{ROOT, SETTINGS_ROOT, Tenant};

const TENANT: Tenant<'_> = Tenant { namespace: "team-a", name: "orders" };

/// A process that is killed when it is dropped.
struct Program(Child);

impl Drop for Program {
    fn drop(&mut self) {
        let _already_ended = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn create_as_superuser(ensemble: &Ensemble, paths: &[&str]) {
    let mut client =
        Client::connect(ensemble.members[0].client, &Connect::default()).expect("a session");
    let login = Encoder::default().int(0).string("digest").string("super:test").clone();
    client.ask(op::AUTH, &login.0).expect("a reply");
    for path in paths {
        assert_eq!(client.create(path, b"{}", 0).expect("a reply"), code::OK, "{path}");
    }
}

/// Starts a shared server. The tenant's Secret is in its directory, under the tenant's name.
fn start_shared() -> Ensemble {
    let (mut cluster, now, port) = (cluster(), Timestamp::now(), free_ports(1)[0]);
    cluster.valid.users[0].name = TENANT.to_string();
    let files = certificates("localhost", now);
    let programs = Programs::ours(env::var("ZABRA_SERVER").expect("ZABRA_SERVER"));
    // Sessions must outlast a restart on a busy machine.
    let timeouts = "minSessionTimeout=60000\nmaxSessionTimeout=60000\n";
    let config = client_settings(&cluster, port) + timeouts;
    let mut ensemble = Ensemble::configure(&programs, "S", &config).expect("a configuration");
    let dir = ensemble.members[0].dir.clone();
    let write = |file: &str, text: &str| fs::write(dir.join(file), text).expect("a new file");
    files.members.iter().for_each(|(file, text)| write(file, text));
    write("superDigest", SUPER_DIGEST.trim().split_once('=').expect("a key").1);
    write_users(&cluster, &files, &dir, now);
    write(&format!("{TENANT}/ca.crt"), &files.trusted(CertificateUse::Clients).concat());
    write(&format!("{TENANT}/secureConnectString"), &format!("localhost:{port}{}", TENANT.path()));
    ensemble.start_all().expect("a server");
    create_as_superuser(&ensemble, &[SETTINGS_ROOT, &TENANT.settings_path()]);
    create_as_superuser(&ensemble, &[ROOT, "/namespaces/team-a", &TENANT.path()]);
    ensemble
}

/// Runs two processes. The server restarts while one has the lock, and the other waits for it.
fn run(variable: &str, script: Option<&str>, login: Option<&str>) {
    let mut ensemble = start_shared();
    let mut command = Command::new(env::var(variable).expect(variable));
    command.args(script).arg(ensemble.members[0].dir.join(TENANT.to_string())).args(login);
    let mut start = || Program(command.stdout(Stdio::piped()).spawn().expect(variable));
    let wait_for_watches = |ensemble: &Ensemble| {
        let server = &ensemble.members[0];
        wait_for("two watches", PATIENCE, || {
            server.metric("zk_watch_count").ok().filter(|count| *count == 2)
        })
        .unwrap_or_else(|error| panic!("{login:?}: {error}\n{}", server.log_tail(20)));
    };
    let mut holder = start();
    let line = BufReader::new(holder.0.stdout.as_mut().expect("a pipe")).lines().next();
    assert!(line.is_some(), "{login:?}: {}", ensemble.members[0].log_tail(20));
    let waiter = start();
    wait_for_watches(&ensemble);
    ensemble.members[0].stop().expect("a stopped server");
    ensemble.start_all().expect("a server");
    wait_for_watches(&ensemble);
    create_as_superuser(&ensemble, &[&format!("{}/done", TENANT.path())]);
    for mut program in [holder, waiter] {
        let status = wait_for("its end", PATIENCE, || program.0.try_wait().expect("a child"));
        assert!(status.expect("a status").success(), "{login:?}");
    }
}

#[test]
#[ignore = "needs Kazoo: cargo xtask test full"]
fn a_tenant_in_python_keeps_its_lock_and_watches_across_a_reconnect() {
    for login in ["certificate", "password"] {
        run("LOGIN_PYTHON", Some("examples/logins/login.py"), Some(login));
    }
}

#[test]
#[ignore = "needs Go: cargo xtask test full"]
fn a_tenant_in_go_keeps_its_lock_and_watches_across_a_reconnect() {
    run("LOGIN_GO", None, None);
}

#[test]
#[ignore = "needs the built example: cargo xtask test full"]
fn a_tenant_in_rust_keeps_its_lock_and_watches_across_a_reconnect() {
    for login in ["certificate", "password"] {
        run("LOGIN_RUST", None, Some(login));
    }
}
