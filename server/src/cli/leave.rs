//! `zabra leave`: waits until this member may stop. Pods run it as their preStop hook.

use super::{Exit, block_on, fail, own_admin_server};
use crate::admin::client;
use crate::admin::connection::AdminSecurity;
use crate::admin::leave::post_leave;
use clap::Args;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};
use zk_admin_api::leave::{LeavePermission, LeaveResponse};
use zk_config::{IdNeed, read_config};
use zk_protocol::server_list::HostPort;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The wait ends once no leader has decided for this long. An election is faster, and without a
/// quorum there is nothing to protect.
const UNKNOWN_MAX: Duration = Duration::from_secs(3);

#[derive(Args)]
pub(super) struct Leave {
    /// The member's zoo.cfg, which has the address of its AdminServer.
    config: PathBuf,
    /// Time to wait once the quorum does not need this member, in seconds. `/ready` fails meanwhile,
    /// so that new clients are directed to other members before this one stops.
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    at_least: u64,
    /// Maximum time to wait, in seconds, even if the quorum still needs this member.
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    at_most: u64,
}

impl Leave {
    pub(super) fn execute(self) -> ExitCode {
        let config =
            match read_config(&self.config, &zk_config::inherited_settings(), IdNeed::Ignored) {
                Ok(config) => config,
                Err(error) => return fail(Exit::Usage, error),
            };
        let (server, security) = match own_admin_server(&config) {
            Ok(server) => server,
            Err(error) => return fail(Exit::Failed, error),
        };
        let tick = Duration::from_millis(config.tick_time_ms.unsigned_abs().into());
        let sync_limit = tick * config.quorum.sync_limit_ticks.unsigned_abs();
        match block_on(self.wait(&server, &security, sync_limit)) {
            Ok(reason) => println!("{reason}"),
            Err(error) => return fail(Exit::Failed, error),
        }
        ExitCode::SUCCESS
    }

    /// Asks the member's AdminServer repeatedly whether the member may stop, until [`WaitLimits`] ends
    /// the wait. Returns the reason that the last response gave.
    async fn wait(
        &self,
        server: &HostPort,
        security: &AdminSecurity,
        sync_limit: Duration,
    ) -> String {
        let begun = Instant::now();
        let mut patience = WaitLimits {
            at_least: Duration::from_secs(self.at_least),
            at_most: Duration::from_secs(self.at_most),
            last_decision: Duration::ZERO,
            last_hold: Duration::ZERO,
            unknown_max: UNKNOWN_MAX,
        };
        loop {
            let sent = Instant::now();
            let response = post_leave(security, server, "/leave").await;
            if sent.elapsed() >= client::TIMEOUT {
                // The leader may have lost power. Its followers may notice that only after syncLimit, and
                // one more request may time out then.
                patience.unknown_max = sync_limit + client::TIMEOUT + UNKNOWN_MAX;
            }
            let response = response.unwrap_or_else(|error| {
                LeaveResponse::unknown(format!("the AdminServer does not answer: {error}"))
            });
            if response.is_leader_unreachable {
                // Requests fail at once if the dead leader has no route. The election is still to come.
                let waited = (begun.elapsed() - patience.last_decision).min(sync_limit);
                patience.unknown_max = patience.unknown_max.max(waited + UNKNOWN_MAX);
            }
            if patience.is_over(begun.elapsed(), response.answer) {
                return response.because;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Decides when the wait ends.
#[derive(Clone, Copy, Debug)]
struct WaitLimits {
    at_least: Duration,
    at_most: Duration,
    /// When a leader last decided, since the start of the wait.
    last_decision: Duration,
    /// When the member last had to keep running. `/ready` has failed since the next request.
    last_hold: Duration,
    /// How long to wait for the next decision.
    unknown_max: Duration,
}

impl WaitLimits {
    /// Records an answer that arrived `elapsed` after the start, and returns whether the wait ends. It
    /// always ends at `at_most`. Before that, the member needs a permission, or `unknown_max` without
    /// any decision. Also, `at_least` must have passed since the member last had to keep running.
    fn is_over(&mut self, elapsed: Duration, answer: LeavePermission) -> bool {
        if answer != LeavePermission::Unknown {
            (self.last_decision, self.unknown_max) = (elapsed, UNKNOWN_MAX);
        }
        if elapsed >= self.at_most {
            return true;
        }
        let may_go = match answer {
            LeavePermission::Free | LeavePermission::Go => true,
            LeavePermission::Hold => {
                self.last_hold = elapsed;
                false
            }
            LeavePermission::Unknown => elapsed - self.last_decision >= self.unknown_max,
        };
        may_go && elapsed - self.last_hold >= self.at_least
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use LeavePermission::{Free, Go, Hold, Unknown};

    /// When the wait ends, in steps of [`POLL_INTERVAL`]. The last answer repeats forever.
    fn ends_after(at_least: u64, at_most: u64, answers: &[(u32, LeavePermission)]) -> u32 {
        let mut patience = WaitLimits {
            at_least: Duration::from_secs(at_least),
            at_most: Duration::from_secs(at_most),
            last_decision: Duration::ZERO,
            last_hold: Duration::ZERO,
            unknown_max: UNKNOWN_MAX,
        };
        let mut passed = 0;
        loop {
            let mut until = 0;
            let answer = answers.iter().find(|(quarters, _)| {
                until += quarters;
                passed < until
            });
            let answer = answer.or(answers.last()).unwrap().1;
            if patience.is_over(POLL_INTERVAL * passed, answer) {
                return passed;
            }
            passed += 1;
        }
    }

    #[test]
    fn the_wait_ends_when_the_member_may_stop_or_the_time_limit_is_reached() {
        for (answers, quarters) in [
            (&[(1, Free)][..], 8),
            (&[(1, Go)], 8),
            (&[(20, Hold), (1, Go)], 27),
            (&[(1, Hold)], 200),
            // A later answer revokes the permission.
            (&[(6, Go), (10, Hold), (1, Go)], 23),
            // No leader decides during an election.
            (&[(4, Unknown), (1, Go)], 8),
            (&[(20, Hold), (4, Unknown), (8, Hold), (1, Go)], 39),
            // Without a quorum, no leader ever decides.
            (&[(1, Unknown)], 12),
            (&[(20, Hold), (1, Unknown)], 31),
        ] {
            assert_eq!(ends_after(2, 50, answers), quarters, "{answers:?}");
        }
        assert_eq!(ends_after(2, 2, &[(1, Hold)]), 8);
        assert_eq!(ends_after(0, 50, &[(1, Go)]), 0);
    }
}
