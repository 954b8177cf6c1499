//! Hours of mixed load on one ensemble, to tell a plateau of the members' memory from a leak.
//!
//! Tenants open and abandon sessions, set watches and write, while the members take snapshots and
//! archive them. Every session, node and watch has a new name and ends soon. So the live data stays
//! the same, and whatever a member keeps of the past shows as growth.

use crate::figures::count;
use crate::options::Options;
use crate::{backup, ensemble, operator};
use harness::wire::{Encoder, code, create_mode, op, xid};
use harness::{Client, Connect, Context, Ensemble, Memory, Outcome, Programs, S3, Server};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

const TENANTS: [Tenant; 2] = [Tenant { namespace: "a" }, Tenant { namespace: "b" }];
const PASSWORD: &str = "secret";
const VALUE: [u8; 100] = [b'v'; 100];
/// A client's pause after each round of requests.
const PAUSE: Duration = Duration::from_millis(10);
/// The rounds of a short session.
const ROUNDS_PER_SESSION: u64 = 20;
/// The run is divided into four quarters, each with this many measurements of memory.
const SAMPLES_PER_QUARTER: u32 = 30;
/// Caches and the allocator's pools fill for a while, so the growth of a shorter run means nothing.
const CONCLUSIVE_LENGTH: Duration = Duration::from_secs(3600);
/// The most that a plateau grows. At the run's rate of requests, this is less than a byte for each.
const PLATEAU_MB_PER_HOUR: f64 = 2.0;
/// Two for each quarter of the run.
const SNAPSHOTS_MIN: i64 = 8;
/// The archive uploads every five seconds.
const ARCHIVE_LAG_MAX: Duration = Duration::from_secs(60);

/// Runs the load and prints the members' memory.
///
/// # Errors
/// A request or a snapshot has failed, the archive has fallen behind or has a gap, or a member's
/// memory keeps growing.
pub(crate) fn run(programs: &Programs, options: &Options) -> Outcome {
    let s3 = S3::start()?;
    let ensemble = start(programs, &s3)?;
    backup::start_archiving(archiver(&ensemble))?;

    // The logs are deleted with the ensemble.
    run_load(&ensemble, options.length()).map_err(|error| {
        let logs = Vec::from_iter(ensemble.members.iter().map(|member| member.log_tail(40)));
        format!("{}\n{error}", logs.join("\n"))
    })
}

fn archiver(ensemble: &Ensemble) -> &Server {
    &ensemble.members[0]
}

fn run_load(ensemble: &Ensemble, length: Duration) -> Outcome {
    let load = Load::default();
    let quarters = thread::scope(|scope| {
        let mut clients = Vec::new();
        for member in &ensemble.members {
            for tenant in TENANTS {
                let (load, address) = (&load, member.client);
                clients.push((member, scope.spawn(move || load.run_client(address, tenant))));
            }
        }
        let quarters = measure(ensemble, &load, length);
        load.has_ended.store(true, Relaxed);
        for (member, client) in clients {
            let outcome = client.join().map_err(|_| "a client panicked")?;
            outcome.context(format!("a request to {member}"))?;
        }
        quarters
    })?;

    report(&load, &quarters, length)?;
    ensemble.members.iter().try_for_each(|member| check_snapshots(member, length))
}

/// Fails if the archive is behind, has a gap, or has failed its verification.
fn check_archive(archiver: &Server) -> Outcome {
    let lag = backup::restorable_until(archiver)?.duration_until(jiff::Timestamp::now());
    if lag.unsigned_abs() > ARCHIVE_LAG_MAX {
        return Err(format!("the archive is {} s behind", lag.as_secs()));
    }
    let status = backup::status(archiver)?;
    let is_complete = status["gaps"].as_array().is_some_and(Vec::is_empty);
    if !is_complete || !status["verification"]["error"].is_null() {
        return Err(format!("the archive is incomplete or damaged: {status}"));
    }
    Ok(())
}

/// Fails if one of the member's snapshots has failed, or if a long run has had too few to show a leak.
fn check_snapshots(member: &Server, length: Duration) -> Outcome {
    let written = member.metric("zk_cnt_snapshottime")?;
    let failed = member.metric("zk_snapshot_error_count")?;
    println!("{member} has written {written} snapshots");
    if failed > 0 || (length >= CONCLUSIVE_LENGTH && written < SNAPSHOTS_MIN) {
        return Err(format!("{member} has written {written} snapshots, and {failed} have failed"));
    }
    Ok(())
}

/// Starts a shared ensemble with the operator's settings, an archive, and `mntr` for the metrics.
fn start(programs: &Programs, s3: &S3) -> Outcome<Ensemble> {
    let mut ensemble = ensemble::configure(programs, "SSS", "admin.enableServer=true")?;
    operator::configure(&mut ensemble)?;
    let users = TENANTS.map(|tenant| format!("user_{}=\"{PASSWORD}\"", tenant.user())).join(" ");
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
    for member in &ensemble.members {
        let jaas = member.dir.join("jaas.conf");
        fs::write(&jaas, format!("Server {{ {module} required {users}; }};"))
            .context("jaas.conf")?;
        member.edit_config(|config| {
            format!(
                "{config}java.security.auth.login.config={}\n\
                 authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n\
                 4lw.commands.whitelist=*\n\
                 archive.standby=true\n{}\n",
                jaas.display(),
                s3.config("soak")
            )
        })?;
    }
    ensemble.start_all()?;

    let mut superuser =
        Client::connect(ensemble.members[0].client, &Connect::default()).context("connect")?;
    superuser.log_in_as_superuser().context("log in")?;
    superuser.share_ensemble()?;
    create_tenants(&mut superuser).context("create the tenants")?;
    Ok(ensemble)
}

fn create_tenants(superuser: &mut Client) -> io::Result<()> {
    let mut create = |path: &str, data: &[u8]| {
        expect(path, superuser.create(path, data, create_mode::PERSISTENT)?, code::OK)
    };
    create("/namespaces", b"")?;
    for tenant in TENANTS {
        create(&format!("/namespaces/{}", tenant.namespace), b"")?;
        create(&tenant.root(), b"")?;
        create(&format!("/zookeeper/config/tenants/{}", tenant.user()), b"{}")?;
    }
    Ok(())
}

#[derive(Clone, Copy)]
struct Tenant {
    namespace: &'static str,
}

impl Tenant {
    fn user(self) -> String {
        format!("{}.app", self.namespace)
    }

    fn root(self) -> String {
        format!("/namespaces/{}/app", self.namespace)
    }

    fn connect(self, member: SocketAddr) -> io::Result<Client> {
        let mut client = Client::connect(member, &Connect::default())?;
        client.log_in_by_sasl(&self.user(), PASSWORD)?;
        Ok(client)
    }
}

/// What the clients share.
#[derive(Default)]
struct Load {
    has_ended: AtomicBool,
    requests: AtomicU64,
    sessions: AtomicU64,
}

impl Load {
    /// Uses one lasting session and a series of short ones. An error ends the whole load.
    fn run_client(&self, member: SocketAddr, tenant: Tenant) -> io::Result<()> {
        let run = || {
            let mut lasting = tenant.connect(member)?;
            while !self.has_ended.load(Relaxed) {
                self.run_session(&mut lasting, member, tenant)?;
            }
            Ok(())
        };
        run().inspect_err(|_| self.has_ended.store(true, Relaxed))
    }

    fn run_session(
        &self,
        lasting: &mut Client,
        member: SocketAddr,
        tenant: Tenant,
    ) -> io::Result<()> {
        let number = self.sessions.fetch_add(1, Relaxed);
        let prefix = format!("{}/{number}", tenant.root());
        let lasting_xid = lasting.last_xid;

        // Only the end of the session removes this node and this watch.
        let mut short = tenant.connect(member)?;
        expect(&prefix, short.create(&prefix, &VALUE, create_mode::EPHEMERAL)?, code::OK)?;
        watch_creation(&mut short, &format!("{prefix}-never"))?;

        for round in 0..ROUNDS_PER_SESSION {
            run_round(lasting, &mut short, &format!("{prefix}-{round}"))?;
            thread::sleep(PAUSE);
        }
        // The other half of the sessions expire.
        if number.is_multiple_of(2) {
            expect(&prefix, short.close()?, code::OK)?;
        }

        let requests = short.last_xid + lasting.last_xid - lasting_xid;
        self.requests.fetch_add(requests.unsigned_abs().into(), Relaxed);
        Ok(())
    }
}

/// Creates a node that `watcher` waits for. Then changes, reads and deletes the node.
fn run_round(watcher: &mut Client, writer: &mut Client, path: &str) -> io::Result<()> {
    watch_creation(watcher, path)?;
    expect(path, writer.create(path, &VALUE, create_mode::PERSISTENT)?, code::OK)?;
    if watcher.receive()?.xid != xid::EVENT {
        return Err(io::Error::other(format!("{path}: the watch has not fired")));
    }

    let change = writer.ask(op::SET_DATA, &request(path).buffer(&VALUE).int(-1).0)?;
    expect(path, change.error, code::OK)?;
    let read = watcher.ask(op::GET_DATA, &request(path).boolean(false).0)?;
    expect(path, read.error, code::OK)?;
    let deletion = writer.ask(op::DELETE, &request(path).int(-1).0)?;
    expect(path, deletion.error, code::OK)
}

fn watch_creation(client: &mut Client, path: &str) -> io::Result<()> {
    let reply = client.ask(op::EXISTS, &request(path).boolean(true).0)?;
    expect(path, reply.error, code::NO_NODE)
}

/// The start of a request's body.
fn request(path: &str) -> Encoder {
    let mut body = Encoder::default();
    body.string(path);
    body
}

fn expect(path: &str, error: i32, expected: i32) -> io::Result<()> {
    if error == expected {
        return Ok(());
    }
    Err(io::Error::other(format!("{path}: the error code is {error} instead of {expected}")))
}

/// The median of a member's memory in each quarter of the run, in MB.
struct Quarters([f64; 4]);

impl Quarters {
    /// The growth from the second quarter to the last. A leaking hash table grows only when it has
    /// doubled, and it does so between these two. Medians hide the peaks of snapshots.
    fn growth_mb_per_hour(&self, length: Duration) -> f64 {
        let [_, second, _, last] = self.0;
        let hours_between = length.as_secs_f64() / 2.0 / 3600.0;
        (last - second) / hours_between
    }
}

/// Measures the memory of each member, and checks the archive, until the run's end.
fn measure(ensemble: &Ensemble, load: &Load, length: Duration) -> Outcome<Vec<Quarters>> {
    let sample_count = 4 * SAMPLES_PER_QUARTER;
    let started = Instant::now();
    let mut samples = vec![Vec::new(); ensemble.members.len()];
    for number in 1..=sample_count {
        let due = length * number / sample_count;
        thread::sleep(due.saturating_sub(started.elapsed()));
        if load.has_ended.load(Relaxed) {
            return Err("the load has ended early".to_owned());
        }

        check_archive(archiver(ensemble))?;

        let mut line = format!("[{} min left]", (length - due).as_secs().div_ceil(60));
        for (member, samples) in ensemble.members.iter().zip(&mut samples) {
            let megabytes = memory_mb(member)?;
            samples.push(megabytes);
            line += &format!(" {megabytes:.1} MB");
        }
        eprintln!("{line}");
    }
    Ok(samples.into_iter().map(quarters).collect())
}

/// Without the pages of files, which the kernel takes back when it needs them.
fn memory_mb(member: &Server) -> Outcome<f64> {
    Ok(member.memory_bytes(Memory::Anonymous)? as f64 / 1e6)
}

fn quarters(mut samples: Vec<f64>) -> Quarters {
    let size = samples.len() / 4;
    Quarters(std::array::from_fn(|index| {
        let quarter = &mut samples[index * size..][..size];
        quarter.sort_by(f64::total_cmp);
        quarter[size / 2]
    }))
}

fn report(load: &Load, members: &[Quarters], length: Duration) -> Outcome {
    let mut growth_max = f64::MIN;
    for (index, quarters) in members.iter().enumerate() {
        let medians = quarters.0.map(|megabytes| format!("{megabytes:.1}")).join(", ");
        println!("member {}: {medians} MB in the four quarters", index + 1);
        growth_max = growth_max.max(quarters.growth_mb_per_hour(length));
    }
    let last_max = members.iter().map(|quarters| quarters.0[3]).fold(0.0, f64::max);
    println!(
        "{} requests in {} sessions. At the end, a member had at most {last_max:.0} MB, \
         and its memory changed by at most {growth_max:+.1} MB an hour",
        count(load.requests.load(Relaxed)),
        count(load.sessions.load(Relaxed)),
    );

    if length < CONCLUSIVE_LENGTH {
        println!("a run of less than an hour can't tell a plateau from a leak");
    } else if growth_max > PLATEAU_MB_PER_HOUR {
        return Err(format!("memory keeps growing by more than {PLATEAU_MB_PER_HOUR} MB an hour"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO_HOURS: Duration = Duration::from_secs(7200);

    /// The verdict on two hours with this memory in each minute.
    fn judge(megabytes: impl Fn(f64) -> f64) -> Outcome {
        let samples = (0..120).map(|minute| megabytes(minute.into())).collect();
        report(&Load::default(), &[quarters(samples)], TWO_HOURS)
    }

    #[test]
    fn a_tenth_of_a_megabyte_each_minute_is_a_leak() {
        assert!(judge(|minute| 20.0 + 0.1 * minute).is_err());
    }

    #[test]
    fn a_table_that_has_doubled_for_the_last_time_after_an_hour_is_a_leak() {
        let capacity = |minute: f64| f64::from((minute as u32).next_power_of_two());
        assert!(judge(|minute| 20.0 + 0.1 * capacity(minute)).is_err());
    }

    #[test]
    fn early_growth_and_late_peaks_are_a_plateau() {
        let peak = |minute: f64| if minute > 110.0 { 50.0 } else { 0.0 };
        assert_eq!(judge(|minute| 20.0 + 0.1 * minute.min(45.0) + peak(minute)), Ok(()));
    }
}
