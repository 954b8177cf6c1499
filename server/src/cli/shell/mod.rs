//! `zookeeper-server shell`.

use super::target::TargetOptions;
use super::{FAILED, block_on, fail};
use clap::Args;
use std::io;
use std::process::ExitCode;

#[derive(Args)]
pub(super) struct Shell {
    #[command(flatten)]
    target: TargetOptions,
}

impl Shell {
    pub(super) fn execute(self) -> ExitCode {
        let connected = block_on(async {
            let target = self.target.resolve().await.map_err(io::Error::other)?;
            target
                .session()
                .await
                .map_err(io::Error::other)?
                .close()
                .await;
            Ok(ExitCode::SUCCESS)
        });
        connected.unwrap_or_else(|error| fail(FAILED, error))
    }
}
