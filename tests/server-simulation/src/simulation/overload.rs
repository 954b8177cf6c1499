//! Ten times the writes that an ensemble can take. Simulated processors are never the limit, so the links
//! between the members are.

use super::ensemble::Ensemble;
use super::plan::Plan;
use super::timeline;
use harness::Outcome;
use harness::overload::{Overload, USERS};
use histories::reconfigurer::Members as _;
use simulated_linux::Link;
use std::net::SocketAddr;
use std::thread::{sleep, spawn};
use std::time::Duration;

/// Less than the clients' queues hold.
const MEMORY_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Sharing {
    Unshared,
    Shared,
}

pub(super) fn run(sharing: Sharing, seed: u64) -> Outcome {
    let mut plan = Plan::with_defaults(seed, 3);
    plan.settings = [("preAllocSize", "1024"), ("connectionMemoryMaxBytes", "1048576")].into();
    plan.settings.extend(USERS);
    let ensemble = Ensemble::start(&plan)?;
    ensemble.wait_until_all_serve()?;
    let link = Link { bytes_per_second: Some(500_000), ..Link::HEALTHY };
    ensemble.set_links(link);

    let overload = Overload {
        members: ensemble.client_addresses(),
        is_shared: sharing == Sharing::Shared,
        writers: 12,
        peak_queue: 2,
        queue_max: 40,
        value_bytes: 8000,
        warm_up: Duration::from_secs(2),
    };
    let clients = spawn(move || overload.run());
    let mut peak_bytes = 0;
    while !clients.is_finished() {
        for member in ensemble.client_addresses() {
            peak_bytes =
                held_bytes(member).ok_or("a member does not report its memory")?.max(peak_bytes);
        }
        sleep(Duration::from_secs(3));
    }
    let effects = clients.join().map_err(|_| "a client has panicked")??;

    let report = format!("{effects}; connections held up to {peak_bytes} bytes");
    timeline::record(&report);
    let is_unharmed = effects.lost_connections == 0
        && peak_bytes <= MEMORY_BYTES_MAX
        && effects.overloaded_rate > effects.peak_rate * 2.0 / 3.0
        && effects.latency_after <= effects.latency_before * 2;
    if is_unharmed { Ok(()) } else { Err(report) }
}

fn held_bytes(member: SocketAddr) -> Option<usize> {
    let metrics = harness::four_letter_word(member, "mntr", Duration::from_secs(1))?;
    metrics.lines().find_map(|line| line.strip_prefix("zk_connection_memory_bytes\t"))?.parse().ok()
}
