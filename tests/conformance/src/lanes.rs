//! Runs many sequences against two servers, or two ensembles, in parallel lanes.

use crate::compare::{Counts, Difference, Target, compare};
use crate::execution::{Addresses, SLOTS};
use crate::generate::sequence;
use crate::options::Options;
use crate::request::Step;
use crate::shrink::shrink;
use crate::tree;
use harness::{Context, Ensemble, Outcome, Server};
use std::env;
use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// The sequences of a case.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    /// Lines for every `zoo.cfg`.
    pub(crate) config: &'static str,
    /// Three servers, one for each slot of a sequence, instead of a standalone one.
    pub(crate) is_ensemble: bool,
    /// The number of sequences that run one after the other.
    pub(crate) exclusive: u64,
    /// The number of sequences that run in parallel after them.
    pub(crate) parallel: u64,
}

/// `super:` and the hash of `super:admin`.
const SUPER: &str = "super:xQJmxLMiHGwaqBvst5y6rkB6HQs=";

/// Starts the servers of one program.
fn start(options: &Options, plan: Plan, letter: &str) -> Outcome<Ensemble> {
    let (count, config) = if plan.is_ensemble {
        // Sessions must survive stalls.
        let timeouts = "minSessionTimeout=20000\nmaxSessionTimeout=200000\nsyncLimit=20\n";
        (SLOTS, format!("tickTime=2000\n{timeouts}"))
    } else {
        (1, "tickTime=10000\n".to_owned())
    };
    let config = format!(
        "admin.enableServer=false\nforceSync=no\nsnapCount=100000000\n\
         znode.container.checkIntervalMs=1000000000\n\
         DigestAuthenticationProvider.superDigest={SUPER}\n{config}{}",
        plan.config
    );
    let mut ensemble = Ensemble::configure(&options.programs, &letter.repeat(count), &config)?;
    for server in &mut ensemble.members {
        server.options = program_options(server);
    }
    if plan.is_ensemble {
        ensemble.start_led_by_the_last_voter()?;
    } else {
        ensemble.start_all()?;
    }
    Ok(ensemble)
}

fn program_options(server: &Server) -> Vec<String> {
    let level = |name, default: &str| env::var(name).unwrap_or_else(|_| default.to_owned());
    if !server.is_java() {
        return vec!["--log-level".into(), level("CONFORMANCE_LOG", "error")];
    }
    let log_level = level("CONFORMANCE_JAVA_LOG", "off");
    vec![
        "-Xmx768m".into(),
        format!("-Dorg.slf4j.simpleLogger.defaultLogLevel={log_level}"),
        // Java reads these settings from its command line only.
        "-Dznode.container.checkIntervalMs=1000000000".into(),
        format!("-Dzookeeper.DigestAuthenticationProvider.superDigest={SUPER}"),
    ]
}

/// Runs a plan and returns a summary. If it fails, the directory `CONFORMANCE_KEEP` receives the
/// servers' files.
pub(crate) fn run_plan(options: &Options, plan: Plan) -> Outcome<String> {
    let mut java = start(options, plan, "J")?;
    let mut ours = start(options, plan, "S")?;
    let result = compare_ensembles(options, plan, &mut java, &mut ours);
    if let (Err(_), Ok(directory)) = (&result, env::var("CONFORMANCE_KEEP")) {
        java.keep(Path::new(&directory))?;
        ours.keep(Path::new(&directory))?;
    }
    result
}

fn compare_ensembles(
    options: &Options,
    plan: Plan,
    java: &mut Ensemble,
    ours: &mut Ensemble,
) -> Outcome<String> {
    let begun = Instant::now();
    let run = Run {
        options,
        java: slot_servers(java),
        ours: slot_servers(ours),
        is_ensemble: plan.is_ensemble,
        sequences: AtomicU64::new(0),
        failures: Mutex::default(),
    };
    let exclusive = plan.exclusive.min(options.sequences.unwrap_or(u64::MAX));
    let mut counts = run.run_lanes(true, exclusive, None);
    let deadline = options.duration.map(|duration| begun + duration);
    let parallel = options.sequences.unwrap_or(plan.parallel);
    counts.add(run.run_lanes(false, parallel, deadline));
    let mut servers = java.members.iter_mut().chain(&mut ours.members);
    servers.try_for_each(Server::check)?;
    let failures = run.failures.into_inner().unwrap_or_default();
    if !failures.is_empty() {
        return Err(failures.join("\n\n"));
    }
    let mut summary = format!(
        "{} sequences from seed {}, {counts}, no difference",
        run.sequences.into_inner(),
        options.seed
    );
    if plan.is_ensemble {
        let nodes = assert_equal_trees(java, ours)?;
        let _ = write!(summary, ", {nodes} nodes equal at all servers");
    }
    Ok(format!("{summary}, {:.1} s", begun.elapsed().as_secs_f32()))
}

fn slot_servers(ensemble: &Ensemble) -> [SocketAddr; SLOTS] {
    let last = ensemble.members.len() - 1;
    std::array::from_fn(|slot| ensemble.members[slot.min(last)].client)
}

/// Returns the number of nodes.
fn assert_equal_trees(java: &Ensemble, ours: &Ensemble) -> Outcome<usize> {
    let read = |server: &Server| tree::read(server.client).context(server);
    let first = &java.members[0];
    let expected = read(first)?;
    for server in java.members[1..].iter().chain(&ours.members) {
        if let Some(difference) = tree::difference(&expected, &read(server)?) {
            return Err(format!("{first} and {server} differ in {difference}"));
        }
    }
    Ok(expected.len())
}

struct Run<'a> {
    options: &'a Options,
    java: [SocketAddr; SLOTS],
    ours: [SocketAddr; SLOTS],
    is_ensemble: bool,
    /// The number of sequences so far. Each one has its own root node.
    sequences: AtomicU64,
    failures: Mutex<Vec<String>>,
}

impl Run<'_> {
    /// Runs sequences until the deadline, or else `count` of them.
    fn run_lanes(&self, is_exclusive: bool, count: u64, deadline: Option<Instant>) -> Counts {
        let lanes = if is_exclusive { 1 } else { self.options.lanes };
        let next = AtomicU64::new(0);
        let next_seed = || {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let is_next = deadline.map_or(number < count, |deadline| Instant::now() < deadline);
            is_next.then(|| self.options.seed.wrapping_add(number))
        };
        let mut total = Counts::default();
        std::thread::scope(|scope| {
            let threads = (0..lanes)
                .map(|lane| scope.spawn(move || self.run_lane(lane, is_exclusive, next_seed)))
                .collect::<Vec<_>>();
            for thread in threads {
                match thread.join() {
                    Ok(counts) => total.add(counts),
                    Err(_) => self.fail("a lane panicked".into()),
                }
            }
        });
        total
    }

    fn run_lane(
        &self,
        lane: usize,
        is_exclusive: bool,
        next_seed: impl Fn() -> Option<u64>,
    ) -> Counts {
        // Each lane has its own address, since access lists contain addresses.
        let client = Ipv4Addr::new(127, 0, 1, u8::try_from(lane + 1).unwrap_or(255));
        let addresses = |servers| Addresses { client, servers };
        let target =
            Target { java: addresses(self.java), ours: addresses(self.ours), is_exclusive };
        let mut total = Counts::default();
        while !self.has_failed()
            && let Some(seed) = next_seed()
        {
            let steps = sequence(seed, is_exclusive, self.is_ensemble);
            match compare(&target, &self.next_root(), &steps) {
                Ok(Ok(counts)) => total.add(counts),
                Ok(Err(difference)) => self.explain(&target, seed, steps, difference),
                Err(error) => self.fail(format!("seed {seed}: {error}")),
            }
        }
        total
    }

    /// All names have the same length, since sizes are compared.
    fn next_root(&self) -> String {
        format!("/c{:08}", self.sequences.fetch_add(1, Ordering::Relaxed))
    }

    fn has_failed(&self) -> bool {
        let failures = self.failures.lock();
        failures.is_ok_and(|failures| failures.len() >= self.options.failures)
    }

    fn fail(&self, failure: String) {
        if let Ok(mut failures) = self.failures.lock() {
            failures.push(failure);
        }
    }

    /// Reports a difference with the shortest sequence that shows it.
    fn explain(&self, target: &Target, seed: u64, steps: Vec<Step>, difference: Difference) {
        let mut last = difference;
        let steps =
            shrink(steps, |candidate| match compare(target, &self.next_root(), candidate) {
                Ok(Err(found)) => {
                    last = found;
                    true
                }
                _ => false,
            });
        let mut text = format!(
            "seed {seed} (to run it again: CONFORMANCE_SEED={seed} CONFORMANCE_SEQUENCES=1): {last}"
        );
        for (at, step) in steps.iter().enumerate() {
            let _ = write!(text, "\n  {at} {step}");
        }
        self.fail(text);
    }
}
