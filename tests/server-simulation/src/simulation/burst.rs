//! A burst of large writes that fills slow links between the members. It may delay writes, and must do no
//! other harm.

use super::clients::WRITTEN;
use super::coverage::{self, Feature};
use super::ensemble::Ensemble;
use super::plan::Plan;
use super::timeline;
use harness::random::{Rng, RngExt as _};
use harness::wire::{Encoder, code, op};
use harness::{Client, Connect, Context as _, Outcome};
use simulated_linux::Link;
use std::io;
use std::net::SocketAddr;
use std::thread::spawn;
use std::time::Duration;

/// What a link carries in a tick. For the operator's tick, that is 2 Mbit/s.
const BYTES_PER_TICK: u32 = 500_000;
const WRITES_PER_CLIENT: usize = 8;

/// Slows all links, and waits for the burst. The caller repairs the links afterwards.
pub(super) fn send_over_slow_links(plan: &Plan, ensemble: &Ensemble, random: &mut Rng) -> Outcome {
    let bytes_per_second = BYTES_PER_TICK / plan.tick.as_millis() as u32 * 1_000;
    let link = Link { bytes_per_second: Some(bytes_per_second), ..Link::HEALTHY };
    ensemble.set_links(link);

    let (clients, bytes) = (random.usize(4..=16), random.pick(&[5_000, 20_000, 40_000]));
    timeline::record(format_args!(
        "ROUND with links of {bytes_per_second} bytes/s; {clients} clients send writes of {bytes} bytes"
    ));
    let mut senders = Vec::new();
    for _ in 0..clients {
        let member = ensemble.members[random.usize(..ensemble.members.len())].address();
        let timeout = plan.tick * 20;
        senders.push(spawn(move || send(member, timeout, bytes)));
    }

    for sender in senders {
        let sent = sender.join().map_err(|_| "a client of the burst has panicked")?;
        sent.context("a client that only waits for slow links")?;
    }
    coverage::count(Feature::BurstOverSlowLinks);
    Ok(())
}

fn send(member: SocketAddr, timeout: Duration, bytes: usize) -> io::Result<()> {
    // Source: `ClientCnxn.java` readTimeout.
    let mut client =
        Client::connect_timeout(member, &Connect::new_session(timeout), timeout * 2 / 3)?;
    let mut body = Encoder::default();
    body.string(WRITTEN).buffer(&vec![1; bytes]).int(-1);

    for _ in 0..WRITES_PER_CLIENT {
        client.send(op::SET_DATA, &body.0)?;
    }
    for _ in 0..WRITES_PER_CLIENT {
        let error = client.receive()?.error;
        if error != code::OK {
            return Err(io::Error::other(format!("a write failed with the error {error}")));
        }
    }
    client.close().map(drop)
}
