//! `doctor` names the cause: what fills the memory, and why a member is slow.

use crate::tools::doctor::{connect, doctor, findings, name, start, start_on_own_machines};
use harness::wire::code;
use harness::{Ensemble, PATIENCE, wait_until};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

#[test]
fn a_leak_that_fills_the_memory_is_named_with_its_client() {
    let ensemble = start("S", "memoryLimitBytes=100000000\ncommitLogMaxBytes=1000000");
    let member = &ensemble.members[0];
    let [mut other, mut leaker] = [(); 2].map(|()| connect(member));
    for path in ["/apps", "/apps/shop", "/apps/jobs"] {
        other.create(path, b"", 0).unwrap();
    }
    other.create("/apps/shop/catalog", &vec![1; 400 << 10], 0).unwrap();
    assert_eq!(findings(&mut doctor(&ensemble), "large-nodes"), "");

    // No single node is large, and no parent has much data in its own children.
    leaker.add_digest_auth("worker:secret").unwrap();
    let is_refused = (0..2000).any(|job| {
        let mut create = |path: String, bytes| leaker.create(&path, &vec![1; bytes], 0).unwrap();
        create(format!("/apps/jobs/{job}"), 0) != code::OK
            || create(format!("/apps/jobs/{job}/result"), 200 << 10) != code::OK
    });
    assert!(is_refused);
    let overwrite = harness::Encoder::default().string("/apps/jobs/0").string("").int(-1).0.clone();
    assert_eq!(other.ask(harness::wire::op::SET_DATA, &overwrite).unwrap().error, code::OK);
    let found = findings(&mut doctor(&ensemble), "large-nodes");
    assert_eq!(found.lines().count(), 1, "{found}");
    assert!(found.contains(": /apps/jobs takes "), "{found}");
    assert!(found.contains("Newest write by digest:worker@127.0.0.1: /apps/jobs/"), "{found}");
}

/// Repeats `disturb` while a client writes, until `doctor` says `expected` of the last member.
fn wait_for_cause(ensemble: &Ensemble, expected: &str, disturb: impl Fn() + Sync) {
    let (slow, is_done) = (name(&ensemble.members[2]), AtomicBool::new(false));
    let mut client = connect(&ensemble.members[0]);
    let mut found = String::new();
    let waited = thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                disturb();
            }
        });
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                client.create("/", b"", harness::wire::create_mode::PERSISTENT_SEQUENTIAL).unwrap();
                thread::sleep(Duration::from_millis(20));
            }
        });
        let waited = wait_until(expected, PATIENCE, || {
            found = ["fsync", "lag"].map(|check| findings(&mut doctor(ensemble), check)).concat();
            let is_blamed = found.contains(&format!("{slow} has a slow disk"));
            is_blamed || found.contains(&format!("{slow} {expected}"))
        });
        is_done.store(true, Ordering::Relaxed);
        waited
    });
    assert!(found.contains(&format!("{slow} {expected}")), "{waited:?}: {found}");
}

#[test]
fn the_disk_is_not_blamed_for_the_fsyncs_of_a_member_that_is_paused() {
    let ensemble = start_on_own_machines(&[("FSYNC_MS", "20")]);
    let member = &ensemble.members[2];
    wait_for_cause(&ensemble, "is paused again and again", || {
        member.pause().unwrap();
        thread::sleep(Duration::from_millis(400));
        member.resume().unwrap();
        thread::sleep(Duration::from_millis(50));
    });
}

#[cfg(target_os = "linux")]
mod full {
    use super::*;
    use harness::cgroup::{self, Cgroup};
    use nix::sched::{CpuSet, sched_getcpu, sched_setaffinity};
    use nix::unistd::Pid;
    use std::io::{Read as _, Write as _};
    use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
    use std::path::Path;
    use std::process::{Child, Command};
    use std::sync::mpsc;
    use std::time::Instant;
    use std::{fs, iter};

    /// A process that uses all the CPU time that it gets, until it is dropped.
    struct BusyLoop(Child);

    impl BusyLoop {
        fn start(mut shell: Command) -> Self {
            BusyLoop(shell.args(["-c", "while :; do :; done"]).spawn().unwrap())
        }
    }

    impl Drop for BusyLoop {
        fn drop(&mut self) {
            self.0.kill().unwrap();
            self.0.wait().unwrap();
        }
    }

    /// Restricts all threads of a process to one CPU.
    fn pin(pid: u32, cpu: usize) {
        let mut cpus = CpuSet::new();
        cpus.set(cpu).unwrap();
        for thread in fs::read_dir(format!("/proc/{pid}/task")).unwrap() {
            let id = thread.unwrap().file_name().to_str().unwrap().parse().unwrap();
            let _has_ended = sched_setaffinity(Pid::from_raw(id), &cpus);
        }
    }

    /// Copies the bytes of one direction, each `delay` after it has arrived.
    fn forward(mut from: TcpStream, mut to: TcpStream, delay: Duration) {
        let (sender, chunks) = mpsc::channel();
        thread::spawn(move || {
            let mut buffer = [0; 4096];
            while let Ok(length @ 1..) = from.read(&mut buffer)
                && sender.send((Instant::now() + delay, buffer[..length].to_vec())).is_ok()
            {
            }
        });
        thread::spawn(move || {
            let _is_closed = chunks.iter().try_for_each(|(due, bytes)| {
                thread::sleep(due.saturating_duration_since(Instant::now()));
                to.write_all(&bytes)
            });
            let _is_closed = to.shutdown(Shutdown::Both);
        });
    }

    /// Returns the port of a proxy that delays both directions of the connections to `port`.
    fn start_proxy(port: u16, delay: Duration) -> u16 {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let own_port = listener.local_addr().unwrap().port();
        thread::spawn(move || {
            for near in listener.incoming().flatten() {
                let Ok(far) = TcpStream::connect((Ipv4Addr::LOCALHOST, port)) else { continue };
                forward(near.try_clone().unwrap(), far.try_clone().unwrap(), delay);
                forward(far, near, delay);
            }
        });
        own_port
    }

    /// For a cause that lasts without further steps.
    fn wait_for_lasting_cause(ensemble: &Ensemble, expected: &str) {
        wait_for_cause(ensemble, expected, || thread::sleep(Duration::from_millis(50)));
    }

    #[test]
    #[ignore = "needs root, for a cgroup"]
    fn the_disk_is_not_blamed_for_the_fsyncs_of_a_member_at_its_cpu_limit() {
        // Dropped last, because only an empty cgroup can be removed.
        let cgroup;
        let ensemble = start_on_own_machines(&[("FSYNC_MS", "20")]);
        cgroup = Cgroup::enter(cgroup::CPU, ensemble.members[2].pid().unwrap()).unwrap();
        cgroup.set_limit(10_000).unwrap();
        let _neighbour = BusyLoop::start(cgroup.command(Path::new("sh")));
        wait_for_lasting_cause(&ensemble, "is stopped by its CPU limit");
    }

    #[test]
    fn the_disk_is_not_blamed_for_the_fsyncs_of_a_member_on_a_busy_machine() {
        // Linux prefers threads that mostly sleep, so it takes many loops to delay them.
        const LOOPS: usize = 96;
        let ensemble = start_on_own_machines(&[("FSYNC_MS", "35")]);
        let cpu = sched_getcpu().unwrap();
        pin(ensemble.members[2].pid().unwrap(), cpu);
        let neighbours = iter::repeat_with(|| BusyLoop::start(Command::new("sh")));
        let _neighbours =
            Vec::from_iter(neighbours.take(LOOPS).inspect(|neighbour| pin(neighbour.0.id(), cpu)));
        wait_for_lasting_cause(&ensemble, "waits for a CPU on a busy machine");
    }

    #[test]
    fn the_network_is_blamed_for_the_acknowledgements_of_a_distant_follower() {
        let mut ensemble = start("SSS", "");
        ensemble.members[2].stop().unwrap();
        let port = ensemble.members[ensemble.leader().unwrap()].quorum_port;
        let proxy = start_proxy(port, Duration::from_millis(200));
        let [direct, delayed] = [port, proxy].map(|port| format!("=127.0.0.1:{port}:"));
        ensemble.members[2].edit_config(|text| text.replace(&direct, &delayed)).unwrap();
        ensemble.start_all().unwrap();
        wait_for_lasting_cause(&ensemble, "has a slow network to the leader");
    }
}
