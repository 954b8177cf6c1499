//! The order of the measurements.
//!
//! The speed of a shared machine changes within minutes, so the servers take turns.

use crate::apache;
use crate::ensemble::{Candidate, Kind};
use crate::library;
use crate::load::{Requests, WARM_UP};
use crate::options::Options;
use crate::topics::{Config, Setup, Step, Topic, Work};
use std::time::Duration;

// The headings of the tables' columns.
pub(crate) const ZABRA: &str = "Zabra";
pub(crate) const APACHE: &str = "Apache";
pub(crate) const ETCD: &str = "etcd";
const NETTY: &str = "Apache, Netty";
const NOTHING: &str = "does nothing";

/// The servers that are compared.
pub(crate) fn candidates(options: &Options, server: String) -> Vec<Candidate> {
    // The last option wins, so `--jvm` can override the others.
    let apache_with = |own: &[&str]| Kind::Apache {
        jvm_options: own.iter().map(ToString::to_string).chain(options.jvm.clone()).collect(),
    };
    let mut kinds = vec![(ZABRA, Kind::Zabra(server.into()))];
    match &options.baseline {
        Some(baseline) => kinds.push(("baseline", Kind::Zabra(baseline.clone()))),
        // Each of Apache's two network layers is the faster one under some loads.
        None => kinds.extend([
            (APACHE, apache_with(&apache::NO_WORKERS)),
            (NETTY, apache_with(&[apache::NETTY])),
            (ETCD, Kind::Etcd),
        ]),
    }
    kinds.push((NOTHING, Kind::Reference));
    if let Some(selected) = &options.server {
        kinds.retain(|(name, _)| name.to_lowercase().starts_with(&selected.to_lowercase()));
    }
    kinds
        .into_iter()
        .map(|(name, kind)| Candidate { name, kind, is_tuned: !options.defaults })
        .collect()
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
    /// The heading of its column. The comparison has one column for Apache's best result.
    pub(crate) fn column(&self, topic: Topic) -> &'static str {
        match (topic, self.candidate.name) {
            (Topic::Comparison, NETTY) => APACHE,
            (_, name) => name,
        }
    }

    /// A rough estimate, for the time left. `length` is how long a load is measured.
    pub(crate) fn expected_length(&self, length: Duration) -> Duration {
        let is_apache = self.candidate.is_apache();
        match self.step.work {
            Work::Library(_)
            | Work::Distant(..)
            | Work::Ephemerals
            | Work::Idle
            | Work::Load(_)
            | Work::SecureLoad(_)
            | Work::Disk => self.warm_up + length,
            Work::FailOver(_) => Duration::from_secs(8),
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
                runs.push(Run::new(topic, &setup, candidates, options.runs));
            } else {
                let alone = (0..options.runs).flat_map(|_| candidates.chunks(1));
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
    fn new(topic: Topic, setup: &Setup, candidates: &'a [Candidate], rounds: usize) -> Self {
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
        (ETCD, Work::Library(workers)) => {
            workers.requests != library::Requests::Application("registry")
        }
        (ETCD, _) => matches!(work, Work::Distant(..) | Work::Idle | Work::FailOver(_)),
        // In the comparison, each row has only the network layer that is better for it.
        (APACHE | NETTY, _) if topic == Topic::Comparison => {
            (candidate.name == NETTY) == matches!(work, Work::Load(_) | Work::FailOver(_))
        }
        // With TLS for clients, `APACHE` has Netty already.
        (NETTY, _) => matches!(setup.config, Config::Plain | Config::MemberTls),
        _ => true,
    }
}

/// Java compiles most of its code during the first load, and some more for each new load.
fn warm_up(candidate: &Candidate, step: &Step, earlier: &[Turn<'_>]) -> Duration {
    match candidate.kind {
        Kind::Reference => return WARM_UP / 3,
        Kind::Zabra(_) => return WARM_UP,
        // Longer than it takes to commit the previous load to its database.
        Kind::Etcd => return 2 * WARM_UP,
        Kind::Apache { .. } => {}
    }
    let is_own = |turn: &&Turn<'_>| turn.candidate.name == candidate.name;
    let mut own = earlier.iter().filter(is_own).peekable();
    if own.peek().is_none() && step.work != Work::Idle {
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
        let options = Options::parse_from(["bench", "--runs=2", "--only", only]);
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
        let expected = "Zabra writes 1.5, Apache writes 30, Zabra writes 1.5, Apache writes 3, \
            Zabra reads 1.5, Apache reads 6, does nothing reads 0.5, \
            Zabra reads 1.5, Apache reads 3, does nothing reads 0.5";
        assert_eq!(turns(Topic::Throughput, "99 clients"), [expected]);
    }

    #[test]
    fn each_round_of_deletes_follows_a_round_of_creates() {
        let expected = "Zabra creates 1.5, Apache creates 30, Zabra deletes 1.5, Apache deletes 6, \
            Zabra creates 1.5, Apache creates 3, Zabra deletes 1.5, Apache deletes 3";
        assert_eq!(turns(Topic::Throughput, "deletes"), [expected]);
    }

    #[test]
    fn each_run_of_the_comparison_has_new_processes_and_the_servers_take_turns() {
        let expected = ["Zabra 64 1.5", "Apache 64 30", "etcd 64 3"].repeat(2);
        assert_eq!(turns(Topic::Comparison, "64 writers"), expected);
    }

    #[test]
    fn a_part_of_the_comparison_or_an_experiment_is_not_published() {
        assert!(Options::parse_from(["bench"]).publishes());
        let experiments = ["--baseline=x", "--jvm=x", "--defaults"];
        for option in
            ["--runs=4", "--only=x", "--server=etcd", "tls"].into_iter().chain(experiments)
        {
            assert!(!Options::parse_from(["bench", option]).publishes(), "{option}");
        }
    }

    #[test]
    fn each_large_tree_is_the_only_ensemble() {
        let expected = ["Zabra all 1.5", "Apache all 30"].repeat(2);
        assert_eq!(turns(Topic::Tree, "10,000,000"), expected);
    }
}
