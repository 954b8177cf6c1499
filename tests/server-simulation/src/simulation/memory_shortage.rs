//! One voter reaches its memory limit. All members must then refuse to add data, but still delete
//! it. Once the voter has memory again, they accept data again.

use super::coverage::{self, Feature};
use super::ensemble::Ensemble;
use super::plan::{MEMORY_LIMIT_BYTES, Plan};
use super::timeline;
use harness::wire::{Encoder, code, create_mode, op};
use harness::{Context as _, Outcome};
use simulated_linux::Host;
use std::thread::sleep;
use std::time::Duration;

/// Exists when the shortage begins.
const DELETED: &str = "/deleted-in-shortage";
const REFUSED: &str = "/refused-in-shortage";

/// A member measures its memory twice in this time.
const MEASURING_TIME: Duration = Duration::from_secs(1);

/// A shortage that has begun.
pub(super) struct Shortage {
    host: Host,
}

pub(super) fn begin(ensemble: &Ensemble, voter: usize) -> Outcome<Shortage> {
    wait_until_created(ensemble, voter, DELETED)?;

    let host = ensemble.members[voter].host;
    timeline::record(format_args!("ROUND in which {} is short of memory", host.name()));
    host.set_used_memory(MEMORY_LIMIT_BYTES);
    Ok(Shortage { host })
}

impl Shortage {
    /// Sends its requests to the member `asked`. All members must serve.
    pub(super) fn check_and_end(self, plan: &Plan, ensemble: &Ensemble, asked: usize) -> Outcome {
        // A follower reports its memory with the answer to the leader's next ping.
        sleep(MEASURING_TIME + plan.tick);

        let errors = (create(ensemble, asked, REFUSED)?, delete(ensemble, asked, DELETED)?);
        if errors != (code::NOT_READ_ONLY, code::OK) {
            return Err(format!(
                "{} is short of memory, but a create and a delete had the errors {errors:?}",
                self.host.name()
            ));
        }
        coverage::count(Feature::WriteRefusedForMemory);

        timeline::record(format_args!("REPAIR the memory of {}", self.host.name()));
        self.host.set_used_memory(0);
        // This also fails if the refused request has created the node.
        wait_until_created(ensemble, asked, REFUSED)?;
        delete(ensemble, asked, REFUSED).map(drop)
    }
}

fn wait_until_created(ensemble: &Ensemble, member: usize, path: &str) -> Outcome {
    ensemble.wait_for(|| match create(ensemble, member, path)? {
        code::OK => Ok(()),
        error => {
            Err(format!("no member is short of memory, but creating {path} had the error {error}"))
        }
    })
}

fn create(ensemble: &Ensemble, member: usize, path: &str) -> Outcome<i32> {
    let mut client = ensemble.connect_as_superuser(member).context("connect")?;
    client.create(path, &[0; 5000], create_mode::PERSISTENT).context(format_args!("create {path}"))
}

fn delete(ensemble: &Ensemble, member: usize, path: &str) -> Outcome<i32> {
    let mut client = ensemble.connect_as_superuser(member).context("connect")?;
    let reply = client.ask(op::DELETE, &Encoder::default().string(path).int(-1).0);
    Ok(reply.context(format_args!("delete {path}"))?.error)
}
