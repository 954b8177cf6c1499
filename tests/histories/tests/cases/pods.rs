//! Members as Kubernetes runs them: with the operator's zoo.cfg, in networks that have only IPv6
//! addresses, and with the ids that OpenShift assigns.

use harness::http::Request;
use harness::pki::Authority;
use harness::wire::{code, create_mode, op};
use harness::{
    Client, Connect, Context, Decoder, Encoder, Outcome, PATIENCE, Server, scratch, wait_for,
};
use histories::environment::Environment;
use histories::network::Network;
use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::Path;
use std::process::Command;
use std::time::Instant;

/// The objects that the operator creates, as its own test records them.
const OBJECTS: &str = include_str!(
    "../../../reconcile/snapshots/operator__reconcile__objects__the_objects_are_as_recorded.snap"
);
const MEMBERS: usize = 3;
/// A user id and fsGroup as OpenShift assigns them. The main group is always 0.
const ASSIGNED_ID: u32 = 1_000_680_000;

/// New members form a quorum, answer clients and probes, and get permission to stop.
pub(crate) fn run(environment: &Environment) -> Outcome<String> {
    let network = Network::new(MEMBERS)?;
    network.change_to_ipv6()?;
    let dir = scratch().context("create a directory")?;
    fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).context("open the directory")?;
    let authority = Authority::new("members");
    let mut members = Vec::new();
    for index in 0..MEMBERS {
        let home = dir.path().join(format!("demo-{index}"));
        write_volumes(&network, &authority, &home).context("write the volumes")?;
        let client = SocketAddr::from((network.ipv6_address(index), 2181));
        let program = environment.programs.by_letter('S')?;
        let mut member = Server::new(index + 1, program, home, client);
        member.admin_port = 8080;
        member.wrapper = wrapper(&network, index, &member.dir);
        members.push(member);
    }
    let started = Instant::now();
    let served = start(environment, &mut members).and_then(|()| {
        let served = started.elapsed();
        use_ensemble(environment, &members).map(|()| served)
    });
    served.map(|served| format!("all served after {served:.1?}")).map_err(|error| {
        let logs = members.iter().map(|member| member.log_tail(15) + "\n");
        format!("{error}\n{}", logs.collect::<String>())
    })
}

/// Runs the init container and the server of each pod, and waits for the readiness probes.
fn start(environment: &Environment, members: &mut [Server]) -> Outcome {
    for member in &mut *members {
        let bootstrap = member.dir.join("bootstrap");
        let bootstrap = format!("--bootstrap-file={}", bootstrap.display());
        let options = ["--id-from-hostname", "--cluster-id=demo", &bootstrap];
        run_command(environment, member, "init", &options)?;
        member.start()?;
    }
    for member in members {
        wait_for("a member to be ready", PATIENCE, || {
            member.admin_request("GET", "/ready").fetch().ok()
        })?;
    }
    Ok(())
}

fn use_ensemble(environment: &Environment, members: &[Server]) -> Outcome {
    let mut path = Encoder::default();
    path.string("/a");
    for (index, member) in members.iter().enumerate() {
        let mut client = Client::connect(member.client, &Connect::default()).context("connect")?;
        if index == 0 {
            let created = client.create("/a", b"value", create_mode::PERSISTENT);
            assert_eq!(created.context("create /a")?, code::OK);
        }
        client.ask(op::SYNC, &path.0).context("sync")?;
        let without_watch = [path.0.as_slice(), &[0]].concat();
        let reply = client.ask(op::GET_DATA, &without_watch).context("read /a")?;
        let data = Decoder(&reply.body).buffer().map(<[u8]>::to_vec);
        assert_eq!(data.context("decode /a")?, b"value");
        let metrics = Request::new((member.client.ip(), 7000).into(), "GET", "/metrics").fetch()?;
        assert!(metrics.contains("znode_count"), "{metrics}");
    }
    // The preStop hook of a follower. The leader checks that the request has the member's address.
    let mut modes = members.iter().map(|member| (member, member.mode()));
    let follower = modes.find(|(_, mode)| mode.as_deref() == Some("follower"));
    let (follower, _) = follower.ok_or("no member follows")?;
    let answer = run_command(environment, follower, "leave", &["--at-most=10"])?;
    assert_eq!(answer.trim_end(), "the others are a quorum without it");
    Ok(())
}

/// Writes what Kubernetes mounts, with the owners and modes that an fsGroup leads to.
fn write_volumes(network: &Network, authority: &Authority, home: &Path) -> io::Result<()> {
    let own = |path: &Path, mode: u32| {
        chown(path, Some(0), Some(ASSIGNED_ID))?;
        fs::set_permissions(path, Permissions::from_mode(mode))
    };
    for volume in ["data", "data-log"] {
        fs::create_dir_all(home.join(volume))?;
        own(&home.join(volume), 0o2770)?;
    }
    let hosts: String = (0..MEMBERS)
        .map(|index| format!("{} {}\n", network.ipv6_address(index), host(index)))
        .collect();
    // Server lists can have addresses, too.
    let last = MEMBERS - 1;
    let address = format!("[{}]", network.ipv6_address(last));
    let config = recorded_config().replace(&host(last), &address);
    let config = config.replace("=/", &format!("={}/", home.display()));
    let addresses: Vec<IpAddr> =
        (0..MEMBERS).map(|index| network.ipv6_address(index).into()).collect();
    let certificate = authority.issue_for("member", &addresses);
    let key = certificate.key + &certificate.certificate;
    let files = [
        ("zoo.cfg", config.as_str()),
        ("bootstrap", "true\n"),
        ("hosts", &hosts),
        ("certificates/members.pem", &key),
        ("certificates/members-ca.pem", &authority.certificate),
        ("certificates/clients.pem", &key),
        ("certificates/clients-ca.pem", &authority.certificate),
    ];
    fs::create_dir(home.join("certificates"))?;
    for (name, text) in files {
        let file = home.join(name);
        fs::write(&file, text)?;
        own(&file, 0o640)?;
    }
    Ok(())
}

fn host(index: usize) -> String {
    format!("demo-{index}.demo-headless.default.svc.cluster.local")
}

/// The zoo.cfg in the recorded ConfigMap.
fn recorded_config() -> String {
    let (_, text) = OBJECTS.split_once("\n    zoo.cfg: |\n").unwrap_or_default();
    let lines = text.lines().map_while(|line| line.strip_prefix("      "));
    lines.map(|line| line.to_owned() + "\n").collect()
}

/// The command that starts a program in a pod: with its network, host name and names of the others,
/// and without the permissions of root.
fn wrapper(network: &Network, index: usize, home: &Path) -> Vec<OsString> {
    let id = ASSIGNED_ID;
    let script = format!(
        "hostname demo-{index} && mount --bind \"$0\" /etc/hosts && exec setpriv --reuid={id} \
         --regid=0 --groups={id} --bounding-set=-all --no-new-privs --pdeathsig=KILL \"$@\""
    );
    let mut wrapper = network.nsenter(index).map(OsString::from).to_vec();
    wrapper.extend(["unshare", "--mount", "--uts", "sh", "-c"].map(OsString::from));
    wrapper.extend([script.into(), home.join("hosts").into()]);
    wrapper
}

/// Runs a command of the server in a member's pod, and returns its output.
fn run_command(
    environment: &Environment,
    member: &Server,
    command: &str,
    options: &[&str],
) -> Outcome<String> {
    let output = Command::new(&member.wrapper[0])
        .args(&member.wrapper[1..])
        .args([environment.programs.server.as_os_str(), command.as_ref()])
        .arg(member.dir.join("zoo.cfg"))
        .args(options)
        .output()
        .context(command)?;
    if !output.status.success() {
        let error = String::from_utf8_lossy(&output.stderr);
        return Err(format!("{command} of {member}: {}: {error}", output.status));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
