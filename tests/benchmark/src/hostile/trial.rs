//! A scenario's ensemble, the writers beside the hostile client, and what these measure.

use crate::ensemble::{MEMBERS, clients_except, start};
use harness::Writers;
use harness::{Ensemble, Memory, Outcome, Programs, Server};
use std::fs;
use std::time::{Duration, Instant};

/// The memory limits are the defaults of a pod with 512 MiB.
const CONFIG: &str = "reconfigEnabled=true\nconnectionMemoryMaxBytes=67108864\n\
                      watchMaxBytes=67108864\ncommitLogMaxBytes=67108864\n";
/// How long the writers write before the scenario starts.
const WARM_UP: Duration = Duration::from_secs(1);
/// A scenario ends after this time.
const LENGTH_MAX: Duration = Duration::from_secs(20);
/// A scenario ends when a member has grown by this much, to protect the machine.
const GROWTH_MAX_BYTES: u64 = 2 << 30;

/// What a scenario cost the others.
#[derive(Debug)]
pub(crate) struct Costs {
    /// The longest time that a writer was without an acknowledged write.
    pub(crate) longest_gap: Duration,
    /// The 99th percentile of the latency of writes.
    pub(crate) write_p99: Duration,
    /// The largest growth of a member's resident memory.
    pub(crate) growth_bytes: u64,
}

struct Measurement {
    writers: Writers,
    /// When the scenario started, in the writers' time.
    since: Duration,
    deadline: Instant,
    /// The members' resident memory at the start.
    resident_bytes: [u64; MEMBERS],
}

pub(crate) struct Trial {
    pub(crate) ensemble: Ensemble,
    leader: usize,
    measurement: Option<Measurement>,
}

impl Trial {
    pub(crate) fn new(programs: &Programs) -> Outcome<Self> {
        let ensemble = start(programs, "SSS", CONFIG)?;
        let leader = ensemble.leader()?;
        Ok(Trial { ensemble, leader, measurement: None })
    }

    pub(crate) fn leader(&self) -> &Server {
        &self.ensemble.members[self.leader]
    }

    pub(crate) fn follower_index(&self) -> usize {
        (self.leader + 1) % MEMBERS
    }

    pub(crate) fn follower(&self) -> &Server {
        &self.ensemble.members[self.follower_index()]
    }

    /// Starts the measurement. Call it when everything is prepared.
    pub(crate) fn measure(&mut self) -> Outcome {
        self.measure_without(None)
    }

    /// The same without a writer at a member that will be killed.
    pub(crate) fn measure_without(&mut self, killed: Option<usize>) -> Outcome {
        let writers = crate::start_writers(&clients_except(&self.ensemble, killed), WARM_UP)?;
        let mut resident_bytes = [0; MEMBERS];
        for (member, bytes) in self.ensemble.members.iter().zip(&mut resident_bytes) {
            // Resets the peak of the resident memory. Source: proc_pid_clear_refs(5).
            fs::write(format!("/proc/{}/clear_refs", member.pid()?), "5")
                .map_err(|error| format!("can't reset the peak memory of {member}: {error}"))?;
            *bytes = member.memory_bytes(Memory::Resident)?;
        }
        self.measurement = Some(Measurement {
            since: writers.now(),
            writers,
            deadline: Instant::now() + LENGTH_MAX,
            resident_bytes,
        });
        Ok(())
    }

    /// Whether the scenario is within its limits of time and memory.
    pub(crate) fn may_continue(&self) -> bool {
        let Some(measurement) = &self.measurement else {
            return true;
        };
        let growth = self.growth_bytes(measurement, Memory::Resident);
        Instant::now() < measurement.deadline && growth.is_ok_and(|bytes| bytes < GROWTH_MAX_BYTES)
    }

    /// Waits for `length`, or until the scenario has to end.
    pub(crate) fn sleep(&self, length: Duration) {
        let end = Instant::now() + length;
        while Instant::now() < end && self.may_continue() {
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    pub(crate) fn finish(mut self) -> Outcome<Costs> {
        let measurement = self.measurement.take().ok_or("nothing was measured")?;
        let growth_bytes = self.growth_bytes(&measurement, Memory::Peak)?;
        let record = measurement.writers.stop()?.since(measurement.since);
        Ok(Costs {
            longest_gap: record.longest_gap_of_one(),
            write_p99: record.p99(),
            growth_bytes,
        })
    }

    fn growth_bytes(&self, measurement: &Measurement, which: Memory) -> Outcome<u64> {
        let mut largest = 0;
        for (member, before) in self.ensemble.members.iter().zip(measurement.resident_bytes) {
            largest = largest.max(member.memory_bytes(which)?.saturating_sub(before));
        }
        Ok(largest)
    }
}
