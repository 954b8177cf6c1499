//! Captures what a written value looks like on the network, and connects to members without TLS.

use crate::ensemble::{Ensemble, MemberPod, NAME, member_report};
use crate::environment::{Environment, NODES};
use crate::kube::run_command;
use crate::network::{connect, exchange, exchange_in_pod, get, in_cluster_network};
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use crate::writer::Writer;
use harness::Outcome;
use serde_json::json;
use std::fs;
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const PATIENCE: Duration = Duration::from_secs(30);

/// `tcpdump` on every node.
struct Capture {
    processes: Vec<Child>,
    files: Vec<PathBuf>,
}

impl Capture {
    fn start(environment: &Environment, directory: &Path) -> Outcome<Self> {
        let mut capture = Capture { processes: Vec::new(), files: Vec::new() };
        for node in 1..=NODES {
            let file = directory.join(format!("node{node}.pcap"));
            let process = environment.node_process_id(node)?;
            let child = Command::new("nsenter")
                .arg(format!("--net=/proc/{process}/ns/net"))
                .args(["tcpdump", "-i", "any", "-s", "0", "-U", "-Z", "root", "-w"])
                .arg(&file)
                .arg("tcp")
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .map_err(|error| format!("start tcpdump: {error}"))?;
            capture.processes.push(child);
            capture.files.push(file);
        }
        wait_until("tcpdump to capture", PATIENCE, || {
            let has_begun = |file: &PathBuf| fs::metadata(file).is_ok_and(|file| file.len() > 0);
            ensure(capture.files.iter().all(has_begun), || "no packet".into())
        })?;
        Ok(capture)
    }

    /// Whether the value is in any packet so far.
    fn contains(&self, value: &str) -> Outcome<bool> {
        for file in &self.files {
            let bytes = fs::read(file).map_err(|error| format!("{}: {error}", file.display()))?;
            if bytes.windows(value.len()).any(|part| part == value.as_bytes()) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl Drop for Capture {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ended = process.kill();
            let _status = process.wait();
        }
    }
}

/// Saves the authorities that clients trust now, and returns the file.
pub(super) fn save_authorities(suite: &Suite) -> Outcome<PathBuf> {
    let authorities = suite.kube.read_secret("demo-binding", "ca.crt")?;
    let file = suite.directory().join("ca.crt");
    fs::write(&file, authorities).map_err(|error| error.to_string())?;
    Ok(file)
}

/// Writes a value with TLS to a new node, and returns whether it crossed the network in plaintext.
fn is_write_readable(suite: &Suite, ensemble: &Ensemble, node: &str) -> Outcome<bool> {
    let file = save_authorities(suite)?;
    let directory = tempfile::tempdir().map_err(|error| error.to_string())?;
    let capture = Capture::start(&suite.environment, directory.path())?;
    // Through a follower, so that the value also passes between members.
    let follower = ensemble.members.iter().find(|member| member.pod != ensemble.leader);
    let address = &follower.ok_or("the ensemble has no follower")?.address;
    let value = format!("a-secret-in-{node}");
    let mut command = suite.environment.script("write_value.py");
    command.arg(format!("{address}:2281")).args([node, &value]);
    let read = run_command(command.arg(file))?;
    ensure(read.trim() == value, || format!("{read} was read"))?;
    // Once the capture has this later request, it has the write's packets, too.
    let marker = "/live?the-end-of-the-capture";
    get(&suite.environment, &format!("{address}:8080"), marker)?;
    wait_until("plaintext is captured", PATIENCE, || {
        ensure(capture.contains(marker)?, || "nothing captured".to_owned())
    })?;
    capture.contains(&value)
}

pub(super) fn run(suite: &mut Suite) -> Outcome {
    let ensemble = suite.ensemble()?;
    ensure(!is_write_readable(suite, &ensemble, "/encrypted")?, || {
        "the value crossed the network in plaintext".to_owned()
    })?;
    for member in &ensemble.members {
        for port in [2888, 3888] {
            let address = format!("{}:{port}", member.address);
            ensure_refused(&suite.environment, &address)?;
        }
        ensure_only_probes(&suite.environment, &format!("{}:8080", member.address))?;
    }
    replace_certificates(suite, &ensemble)?;
    deny_plaintext(suite)
}

/// Members refuse clients without TLS, except in their own pods, until plaintext is allowed again.
fn deny_plaintext(suite: &Suite) -> Outcome {
    let answer = |member: &MemberPod| {
        let address = format!("{}:2181", member.address);
        // A refused connection may be reset.
        exchange(&suite.environment, &address, b"srvr").unwrap_or_default()
    };
    for plaintext in ["Denied", "Allowed"] {
        let patch = json!({"spec": {"tls": {"clients": {"plaintext": plaintext}}}});
        suite.kube.patch("zk", "demo", &patch)?;
        for member in &suite.wait_until_ready(NAME)?.members {
            let answer = answer(member);
            ensure(answer.is_empty() == (plaintext == "Denied"), || {
                format!("{plaintext}: {} answers {answer}", member.pod)
            })?;
            let answer = exchange_in_pod(&member.uid, "127.0.0.1:2181", b"srvr")?;
            ensure(answer.contains("Mode:"), || format!("{} answers itself {answer}", member.pod))?;
        }
    }
    Ok(())
}

/// Replaces both authorities and all certificates while clients write with TLS.
fn replace_certificates(suite: &mut Suite, before: &Ensemble) -> Outcome {
    let certificates = |member: &MemberPod| {
        let report = member_report(&member.uid)?;
        Ok::<_, String>(report["certificates"].clone())
    };
    let old = certificates(&before.members[0])?;
    let authorities = save_authorities(suite)?;
    let mut writer = Writer::start(
        &suite.environment,
        before,
        suite.directory(),
        "certificates",
        100,
        Some(&authorities),
    )?;
    let annotation = "zookeeper.ensemble.dev/rotate-authorities";
    let now = run_command(Command::new("date").args(["--utc", "+%Y-%m-%dT%H:%M:%SZ"]))?;
    let patch = json!({"metadata": {"annotations": {annotation: now.trim()}}});
    let started = Instant::now();
    suite.kube.patch("zk", "demo", &patch)?;
    wait_until("new certificates", Duration::from_secs(300), || {
        for member in &before.members {
            let new = certificates(member)?;
            for of in ["members", "clients"] {
                let trusted = new[of]["trusted"].as_array().map_or(0, Vec::len);
                let is_new = new[of]["trusted"] != old[of]["trusted"];
                ensure(trusted == 1 && is_new, || format!("{} has {}", member.pod, new[of]))?;
            }
        }
        Ok(())
    })?;
    note!("  replaced after {:.1} s", started.elapsed().as_secs_f32());
    let after = suite.ensemble()?;
    after.ensure_same_members(before)?;
    writer.wait_for_writes(50)?;
    let failed = suite.stop_and_verify(writer, &after)?.unknown;
    ensure(failed == 0, || format!("{failed} requests failed"))
}

/// Asks an AdminServer from another host, without a certificate.
fn ensure_only_probes(environment: &Environment, address: &str) -> Outcome {
    for path in ["/live", "/ready"] {
        get(environment, address, path)?;
    }
    for path in ["/member", "/commands", "/commands/monitor"] {
        let page = get(environment, address, path);
        let is_refused = page.as_ref().is_err_and(|error| error.contains("has the status 403"));
        ensure(is_refused, || format!("{address}{path}: {page:?}"))?;
    }
    Ok(())
}

/// Introduces itself as an observer or a voter without TLS. At most an alert may come back.
fn ensure_refused(environment: &Environment, address: &str) -> Outcome {
    let to = address.to_owned();
    let reply = in_cluster_network(environment, move || {
        let mut stream = connect(&to)?;
        let learner = [&[0, 0, 0, 16][..], &[0; 8], &[255; 8]].concat();
        let _closed = stream.write_all(&learner);
        let mut reply = Vec::new();
        let _closed = stream.read_to_end(&mut reply);
        Ok(reply)
    })?;
    ensure(reply.first().is_none_or(|kind| *kind == 0x15), || {
        format!("{address} answered a stranger: {reply:?}")
    })
}
