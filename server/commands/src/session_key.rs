//! `change-session-key`.

use crate::arguments::Printing;
use crate::process::{Failure, print_line, run};
use crate::target::{Location, TargetOptions};
use clap::Args;
use serde::de::IgnoredAny;
use serde_json::json;

/// The options of `change-session-key`.
#[derive(Args)]
pub struct ChangeSessionKey<L: Location> {
    #[command(flatten)]
    target: TargetOptions<L>,
    #[command(flatten)]
    printing: Printing,
}

impl<L: Location> ChangeSessionKey<L> {
    /// Runs the command.
    pub fn execute(self) -> Result<(), Failure> {
        run(async {
            let target = self.target.resolve().await?;
            let (leader, _) = target.find_leader().await?;
            target.post::<IgnoredAny>(&leader, "/commands/change_session_key").await?;
            print_line(
                self.printing.output,
                &json!({"leader": leader.name}),
                "The key is changed. All clients reconnect once, and keep their sessions. The leader \
                 logs when it has deleted the former key.",
            )
        })
    }
}
