//! Runs a sequence at both servers and compares what they send.

use crate::execution::{Addresses, Execution, Received, SLOTS};
use crate::normalize::Normalizer;
use crate::request::{Connect, RequestedSession, Step};
use harness::{Context, Outcome};
use std::fmt;

/// Where and how a sequence runs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Target {
    pub(crate) java: Addresses,
    pub(crate) ours: Addresses,
    /// Whether no other sequence runs at the same time.
    pub(crate) is_exclusive: bool,
}

/// The first difference between the servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Difference {
    slot: usize,
    step: usize,
    java: String,
    ours: String,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Difference { slot, step, java, ours } = self;
        write!(f, "slot {slot}, step {step}\n  Java: {java}\n  ours: {ours}")
    }
}

/// What the connections to Java received.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    replies: u64,
    errors: u64,
    events: u64,
    connects: u64,
}

impl Counts {
    fn count(&mut self, received: &Received) {
        match received {
            Received::Connected(_) => self.connects += 1,
            Received::Event(_) => self.events += 1,
            Received::Reply { frame, .. } => {
                self.replies += 1;
                self.errors += u64::from(frame.get(12..16) != Some(&[0; 4]));
            }
            Received::Closed | Received::Timeout => {}
        }
    }

    pub(crate) fn add(&mut self, other: Counts) {
        self.replies += other.replies;
        self.errors += other.errors;
        self.events += other.events;
        self.connects += other.connects;
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Counts { replies, errors, events, connects } = self;
        write!(f, "{replies} replies ({errors} errors), {events} events, {connects} connects")
    }
}

/// A sequence at both servers.
struct Comparison<'a> {
    java: Execution<'a>,
    ours: Execution<'a>,
    is_ensemble: bool,
    /// The slot of the last requests. Another slot's server may not have applied them yet.
    last_slot: Option<usize>,
}

/// Runs the steps below the node `root`, then closes all sessions.
///
/// # Errors
/// A server can't be reached.
pub(crate) fn compare(
    target: &Target,
    root: &str,
    steps: &[Step],
) -> Outcome<Result<Counts, Difference>> {
    let mut run = Comparison {
        java: Execution::new(target.java, root),
        ours: Execution::new(target.ours, root),
        is_ensemble: target.java.are_of_ensemble(),
        last_slot: None,
    };
    let mut at = 0;
    for step in steps {
        if run.is_ensemble
            && let Step::Connect(slot, connect) = step
            && let RequestedSession::OfSlot(other) = connect.session
            && other != *slot
        {
            // When a session moves, this project's server closes the old connection at once, Java's
            // with the connection's next request.
            run.execute(at, &Step::Disconnect(other))?;
        }
        run.catch_up(at, step);
        run.execute(at, step)?;
        at += 1;
        if !run.is_comparable() {
            break;
        }
    }
    for slot in 0..SLOTS {
        for step in run.closing_steps(slot) {
            run.catch_up(at, &step);
            run.execute(at, &step)?;
            at += 1;
        }
    }
    let result = run.result(target.is_exclusive);
    run.java.close_abandoned(at)?;
    run.ours.close_abandoned(at)?;
    Ok(result)
}

impl Comparison<'_> {
    fn execute(&mut self, at: usize, step: &Step) -> Outcome {
        self.java.send(step).context("Java")?;
        self.ours.send(step).context("ours")?;
        self.java.receive(at, step);
        self.ours.receive(at, step);
        Ok(())
    }

    /// Waits, before a step uses another server of an ensemble, until that server has applied the
    /// sequence's writes.
    fn catch_up(&mut self, at: usize, step: &Step) {
        match step {
            _ if !self.is_ensemble => {}
            // The first requests of the connection have to wait too.
            Step::Connect(..) => self.last_slot = None,
            Step::Send { slot, .. } => {
                if self.last_slot.replace(*slot) != Some(*slot) {
                    self.java.catch_up(at, *slot);
                    self.ours.catch_up(at, *slot);
                }
            }
            Step::Disconnect(_) => {}
        }
    }

    /// Whether both servers have the same connections and sessions, so that the next step can have
    /// the same result.
    fn is_comparable(&self) -> bool {
        (0..SLOTS).all(|slot| {
            self.java.is_connected(slot) == self.ours.is_connected(slot)
                && self.java.has_session(slot) == self.ours.has_session(slot)
                && self.java.logs()[slot].len() == self.ours.logs()[slot].len()
        })
    }

    /// The steps that close a slot's session.
    fn closing_steps(&self, slot: usize) -> Vec<Step> {
        if self.java.is_connected(slot) && self.ours.is_connected(slot) {
            vec![Step::close(slot)]
        } else if self.java.has_session(slot) || self.ours.has_session(slot) {
            let connect = Connect::new(RequestedSession::OfSlot(slot));
            vec![Step::Connect(slot, connect), Step::close(slot)]
        } else {
            Vec::new()
        }
    }

    fn result(&self, is_exclusive: bool) -> Result<Counts, Difference> {
        let (java, ours) = (self.java.logs(), self.ours.logs());
        let mut java_normalizer = Normalizer::new(is_exclusive, &java);
        let mut ours_normalizer = Normalizer::new(is_exclusive, &ours);
        let mut counts = Counts::default();
        let mut first: Option<Difference> = None;
        for slot in 0..SLOTS {
            for entry in java[slot] {
                counts.count(&entry.received);
            }
            let java = java_normalizer.normalize(java[slot]);
            let ours = ours_normalizer.normalize(ours[slot]);
            let length = java.len().max(ours.len());
            let Some(at) = (0..length).find(|at| java.get(*at) != ours.get(*at)) else {
                continue;
            };
            let (java, ours) = (java.get(at), ours.get(at));
            let step = java.or(ours).map_or(0, |(step, _)| *step);
            if first.as_ref().is_none_or(|first| step < first.step) {
                let text = |entry: Option<&(usize, String)>| match entry {
                    Some((at, text)) if *at == step => text.clone(),
                    Some((at, text)) => format!("at step {at}: {text}"),
                    None => "nothing".to_owned(),
                };
                first = Some(Difference { slot, step, java: text(java), ours: text(ours) });
            }
        }
        first.map_or(Ok(counts), Err)
    }
}
