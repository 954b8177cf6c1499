//! The order of the measurements.
//!
//! The speed of a shared machine changes within minutes, and a JVM needs up to a minute to compile
//! its code. So all servers of a comparison start once, and take turns under each load.

use crate::ensemble::Candidate;
use crate::load::{Requests, WARM_UP};
use crate::options::Options;
use crate::results::{NOTHING, THIS};
use crate::topics::{Config, Setup, Step, Topic, Work};
use harness::Programs;
use std::time::Duration;

const APACHE: &str = "Apache";
const NETTY: &str = "Apache, Netty";
const NETTY_OPTION: &str =
    "-Dzookeeper.serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory";
/// On two cores, Apache's default network layer is faster without worker threads. Netty is not.
const NO_WORKERS: [&str; 2] =
    ["-Dzookeeper.nio.numWorkerThreads=0", "-Dzookeeper.commitProcessor.numWorkerThreads=0"];

/// The servers that are compared. This project's is the last one.
pub(crate) fn candidates(options: &Options, server: String) -> Vec<Candidate> {
    let candidate =
        |name, programs| Candidate { name, programs, is_apache: false, jvm_options: Vec::new() };
    // The last option wins, so `--jvm` can override the others.
    let jvm_options = |own: &[&str]| {
        let own = own.iter().map(ToString::to_string);
        own.chain(options.jvm.clone()).collect()
    };
    let other = match &options.baseline {
        Some(baseline) => candidate("baseline", Some(Programs::ours(baseline))),
        None => Candidate {
            is_apache: true,
            jvm_options: jvm_options(&NO_WORKERS),
            ..candidate(
                APACHE,
                Some(Programs {
                    server: server.clone().into(),
                    classpath: std::env::var("BENCHMARK_JAVA_CLASSPATH").ok(),
                }),
            )
        },
    };
    let mut candidates = vec![candidate(NOTHING, None), other.clone()];
    if other.is_apache {
        // Each of Apache's two network layers is the faster one under some loads.
        candidates.push(Candidate {
            name: NETTY,
            jvm_options: jvm_options(&[NETTY_OPTION]),
            ..other
        });
    }
    candidates.push(candidate(THIS, Some(Programs::ours(server))));
    candidates
}

/// Measurements whose ensembles run at the same time, one ensemble for each server.
pub(crate) struct Run<'a> {
    pub(crate) topic: Topic,
    pub(crate) setup: Setup,
    pub(crate) turns: Vec<Turn<'a>>,
}

/// One measurement of one server, while the others are idle.
pub(crate) struct Turn<'a> {
    pub(crate) candidate: &'a Candidate,
    pub(crate) step: Step,
    /// How long a load runs at least before it is measured.
    pub(crate) warm_up: Duration,
}

impl Turn<'_> {
    /// A rough estimate, for the time left. `length` is how long a load is measured.
    pub(crate) fn expected_length(&self, length: Duration) -> Duration {
        let is_apache = self.candidate.is_apache;
        match self.step.work {
            Work::Load(_) | Work::SecureLoad(_) | Work::Disk => self.warm_up + length,
            Work::FailOver(_) => Duration::from_secs(if is_apache { 20 } else { 6 }),
            Work::Tree { nodes } => {
                let nodes_per_second = if is_apache { 30_000.0 } else { 100_000.0 };
                self.warm_up + Duration::from_secs_f64(10.0 + nodes as f64 / nodes_per_second)
            }
            Work::Watches { watches } => Duration::from_millis(watches as u64 / 2),
            Work::Sessions { clients } => Duration::from_millis(10_000 + clients as u64),
        }
    }
}

/// All runs that the options select, in their order.
pub(crate) fn plan<'a>(
    options: &Options,
    topics: &[Topic],
    candidates: &'a [Candidate],
) -> Vec<Run<'a>> {
    let only = options.only.as_deref().unwrap_or_default();
    let mut runs = Vec::new();
    for &topic in topics {
        for mut setup in topic.setups() {
            setup.steps.retain(|step| {
                let label = step.label(topic);
                // The deletes need the nodes of the creates.
                label.contains(only) || label.replace("creates", "deletes").contains(only)
            });
            // Two processes of one build differ, too. So each pair of builds gets new processes.
            if topic.shares_ensembles() && options.baseline.is_none() {
                runs.push(Run::new(topic, &setup, candidates, options.rounds(topic)));
            } else {
                let alone = (0..options.rounds(topic)).flat_map(|_| candidates.chunks(1));
                runs.extend(alone.map(|candidate| Run::new(topic, &setup, candidate, 1)));
            }
        }
    }
    runs.retain(|run| !run.turns.is_empty());
    runs
}

impl<'a> Run<'a> {
    /// All rounds of a load precede the next load, so that Java's code is optimised for it. Creates
    /// and deletes alternate, because the nodes last for only one round of deletes.
    fn new(topic: Topic, setup: &Setup, candidates: &'a [Candidate], rounds: u32) -> Self {
        let deletes = |step: &Step| match step.work {
            Work::Load(load) => load.requests == Requests::Deletes,
            _ => false,
        };
        let groups = setup.steps.chunk_by(|_, next| deletes(next));
        let steps = groups.flat_map(|group| (0..rounds).flat_map(move |_| group));
        let mut turns = Vec::new();
        for step in steps {
            for candidate in candidates {
                if is_measured(candidate, topic, setup, step.work) {
                    turns.push(Turn {
                        candidate,
                        step: step.clone(),
                        warm_up: warm_up(candidate, step, &turns),
                    });
                }
            }
        }
        Run { topic, setup: setup.clone(), turns }
    }
}

fn is_measured(candidate: &Candidate, topic: Topic, setup: &Setup, work: Work) -> bool {
    match (candidate.name, work) {
        (name, Work::Disk) => name == NOTHING,
        (NOTHING, _) => {
            topic == Topic::Throughput
                && matches!(work, Work::Load(load) if load.requests == Requests::Reads)
        }
        // A port with TLS for clients needs Netty.
        (APACHE, _) => setup.config != Config::Operator,
        (NETTY, _) => setup.config != Config::ClientTls,
        _ => true,
    }
}

/// Java compiles most of its code during the first load, and some more for each new load.
fn warm_up(candidate: &Candidate, step: &Step, earlier: &[Turn<'_>]) -> Duration {
    if candidate.programs.is_none() {
        return WARM_UP / 3;
    }
    if !candidate.is_apache {
        return WARM_UP;
    }
    let is_own = |turn: &&Turn<'_>| turn.candidate.name == candidate.name;
    let mut own = earlier.iter().filter(is_own).peekable();
    if own.peek().is_none() {
        20 * WARM_UP
    } else if own.any(|turn| turn.step == *step) {
        2 * WARM_UP
    } else {
        4 * WARM_UP
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;

    /// The turns of each run: the server, the first word of the step, and the warm-up in seconds.
    fn turns(topic: Topic, only: &str) -> Vec<String> {
        let options = Options::parse_from(["bench", "--rounds=2", "--only", only]);
        let mut candidates = candidates(&options, "server".into());
        candidates.retain(|candidate| candidate.name != NETTY);
        let describe = |turn: &Turn<'_>| {
            let word = turn.step.name.split([',', ' ']).next().unwrap();
            let seconds = turn.warm_up.as_secs_f64();
            format!("{} {word} {seconds}", turn.candidate.name)
        };
        let runs = plan(&options, &[topic], &candidates).into_iter();
        runs.map(|run| Vec::from_iter(run.turns.iter().map(describe)).join(", ")).collect()
    }

    #[test]
    fn servers_take_turns_and_java_warms_up_for_each_new_load() {
        let expected = "Apache writes 30, this writes 1.5, Apache writes 3, this writes 1.5, \
            does nothing reads 0.5, Apache reads 6, this reads 1.5, \
            does nothing reads 0.5, Apache reads 3, this reads 1.5";
        assert_eq!(turns(Topic::Throughput, "99 clients"), [expected]);
    }

    #[test]
    fn each_round_of_deletes_follows_a_round_of_creates() {
        let expected = "Apache creates 30, this creates 1.5, Apache deletes 6, this deletes 1.5, \
            Apache creates 3, this creates 1.5, Apache deletes 3, this deletes 1.5";
        assert_eq!(turns(Topic::Throughput, "deletes"), [expected]);
    }

    #[test]
    fn each_large_tree_is_the_only_ensemble() {
        let expected = ["Apache all 30", "this all 1.5"].repeat(2);
        assert_eq!(turns(Topic::Tree, "10,000,000"), expected);
    }
}
