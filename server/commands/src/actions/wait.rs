//! Waits for the operator, and shows its progress on standard error.

use crate::arguments::Output;
use crate::process::{Exit, Failure};
use crate::target::Target;
use jiff::SignedDuration;
use std::io::{self, Write as _};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// An operator reacts within this many seconds, also if it has to take over the Lease first.
const OPERATOR_TIMEOUT_S: u64 = 60;

/// How far the operator has carried out a request.
pub(super) enum State<T> {
    /// The status does not reflect the request.
    Unobserved,
    /// `done` of `total` steps are complete.
    Waiting {
        done: usize,
        total: usize,
        reason: String,
    },
    Finished(T),
}

/// Calls `read` until the request is finished, or until no step has completed for `timeout_s`.
pub(super) async fn wait<T>(
    target: &Target,
    timeout_s: u64,
    output: Output,
    read: impl AsyncFn() -> Result<State<T>, Failure>,
) -> Result<T, Failure> {
    let started = Instant::now();
    let (mut advanced, mut observed) = (started, started);
    let (mut done_max, mut shown) = (0, String::new());
    loop {
        let mut estimate = None;
        let (line, exit) = match read().await {
            Ok(State::Finished(result)) => return Ok(result),
            Ok(State::Unobserved) => {
                if observed.elapsed().as_secs() >= timeout_s.min(OPERATOR_TIMEOUT_S) {
                    return Err(no_operator(target));
                }
                ("waiting for the operator".to_owned(), Exit::Unavailable)
            }
            Ok(State::Waiting { done, total, reason }) => {
                observed = Instant::now();
                if done > done_max {
                    (done_max, advanced) = (done, observed);
                }
                estimate = time_left(advanced - started, advanced.elapsed(), done_max, total);
                let steps =
                    if total > 1 { format!("{done}/{total} done: ") } else { String::new() };
                (steps + &reason, if done > 0 { Exit::Partial } else { Exit::Failed })
            }
            Err(Failure { exit: Exit::Unavailable, message }) => {
                observed = Instant::now();
                (message, Exit::Unavailable)
            }
            Err(failure) => return Err(failure),
        };
        if line != shown && output == Output::Text {
            let left = estimate.map(|left| format!(" (about {} left)", format_duration(left)));
            let (elapsed, left) = (format_duration(started.elapsed()), left.unwrap_or_default());
            let _closed = writeln!(io::stderr(), "{elapsed:>7}  {line}{left}");
        }
        if (observed - advanced).as_secs() >= timeout_s {
            let status = target.command("status", &["--watch"]);
            let text = format!(
                "no progress for {timeout_s} s: {line}. The request stays in effect. To follow it:\n  {status}"
            );
            return Err(Failure::new(exit, text));
        }
        shown = line;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The failure for a request to which no operator has reacted.
fn no_operator(target: &Target) -> Failure {
    let selector = "app.kubernetes.io/name=zabra-operator";
    let check = target.cluster().kubectl.advice(&["get", "deployments", "-A", "-l", selector]);
    let text = format!(
        "the operator does not react. The request stays in effect until the operator runs again. To check the operator:\n  {check}"
    );
    Failure::new(Exit::Unavailable, text)
}

/// Estimates the remaining time. The first `done` of `total` steps `took` this long, and `since`
/// has passed after the last of them. `None` before the first step is done, and once the estimate
/// is exceeded.
fn time_left(took: Duration, since: Duration, done: usize, total: usize) -> Option<Duration> {
    let step = took.checked_div(done.try_into().ok()?)?;
    step.checked_mul(total.checked_sub(done)?.try_into().ok()?)?.checked_sub(since)
}

fn format_duration(time: Duration) -> String {
    format!("{:#}", SignedDuration::from_secs(time.as_secs().cast_signed()))
}
