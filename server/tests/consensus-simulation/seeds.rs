//! Thousands of random runs, on all processors.

use super::counters::Totals;
use super::faults;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

const DEFAULT_SEEDS: u64 = 10_000;
/// How much of a failed run's trace is printed.
const TRACE_LINES_MAX: usize = 150;
/// The test ends after this many failed seeds.
const FAILURES_MAX: usize = 20;
/// How often a long test prints its progress, in seeds.
const PROGRESS_INTERVAL: u64 = 100_000;

fn env_number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    let number = text.parse();
    Some(number.unwrap_or_else(|_| panic!("{name} must be a number, not {text:?}")))
}

fn replay_command(seed: u64) -> String {
    format!(
        "SIMULATION_SEED={seed} cargo test -p consensus-simulation random_schedules -- --nocapture"
    )
}

/// Runs `seeds` seeds from `first` on. Returns the totals, and the violation of each failed seed.
fn run_seeds(first: u64, seeds: u64) -> (Totals, BTreeMap<u64, String>) {
    let started = Instant::now();
    let next = AtomicU64::new(first);
    let failures = Mutex::new(BTreeMap::new());
    let work = || {
        let mut totals = Totals::default();
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= first + seeds {
                return totals;
            }
            match faults::run(seed, false).0 {
                Ok(one) => totals.add(one),
                Err(violation) => {
                    println!("seed {seed} failed; {}", replay_command(seed));
                    let mut failures = failures.lock().expect("no other thread panics");
                    failures.insert(seed, violation);
                    if failures.len() == FAILURES_MAX {
                        next.fetch_max(first + seeds, Ordering::Relaxed);
                    }
                }
            }
            let done = seed - first + 1;
            if done.is_multiple_of(PROGRESS_INTERVAL) {
                println!("{done} seeds after {} s", started.elapsed().as_secs());
            }
        }
    };
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    let mut totals = Totals::default();
    std::thread::scope(|scope| {
        let workers = (0..workers).map(|_| scope.spawn(work));
        for worker in workers.collect::<Vec<_>>() {
            totals.add(worker.join().expect("panics of a run are caught"));
        }
    });
    (totals, failures.into_inner().expect("no thread panics"))
}

/// Panics with the end of the first failed run's trace and all violations.
fn report(failures: &BTreeMap<u64, String>) {
    let Some(first) = failures.keys().next() else {
        return;
    };
    let (_, trace) = faults::run(*first, true);
    let mut report = trace[trace.len().saturating_sub(TRACE_LINES_MAX)..].join("\n");
    for (seed, violation) in failures {
        let replay = replay_command(*seed);
        report += &format!("\nseed {seed}: {violation}\nreplay with {replay}");
    }
    panic!("{report}\n{} seeds failed", failures.len());
}

#[test]
fn random_schedules_violate_no_invariant() {
    if let Some(seed) = env_number("SIMULATION_SEED") {
        let (outcome, trace) = faults::run(seed, true);
        println!("{}", trace.join("\n"));
        outcome.unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        return;
    }
    let first = env_number("SIMULATION_FIRST").unwrap_or(0);
    let seeds = env_number("SIMULATION_SEEDS").unwrap_or(DEFAULT_SEEDS);
    let last = first + seeds - 1;
    println!("seeds {first} to {last}; replay one with {}", replay_command(first));
    let (totals, failures) = run_seeds(first, seeds);
    if totals.counters.seeds > 0 {
        println!("{totals}");
    }
    report(&failures);
    // Runs without writes and elections would prove nothing.
    assert!(totals.counters.acknowledged > 10 * seeds && totals.counters.elections > seeds);
    assert_eq!(totals.deadlocks, 0, "ensembles that need an administrator");
    // The faults cause this in about one of 100,000 runs. More would mean that members lose data.
    let lost = totals.lost_quorums;
    assert!(lost <= seeds.div_ceil(20_000), "{lost} ensembles lost their quorum");
    if seeds >= 1_000 {
        totals.assert_coverage();
    }
}

#[test]
fn the_same_seed_produces_the_same_run() {
    for seed in 0..20 {
        let (first, second) = (faults::run(seed, true).1, faults::run(seed, true).1);
        assert!(first == second, "seed {seed} produced two different runs");
    }
}
