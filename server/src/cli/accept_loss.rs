//! `zabra accept-loss`: accepts the loss of transactions on a damaged or empty disk.

use super::disk::DataDirs;
use super::{Exit, fail};
use clap::Args;
use std::process::ExitCode;
use zk_protocol::ids::Zxid;
use zk_storage::accept_loss_after;

#[derive(Args)]
pub(super) struct AcceptLoss {
    #[command(flatten)]
    data_dirs: DataDirs,
    /// The last transaction to keep, as a hexadecimal zxid, or 0x0 for an empty disk. The server's message
    /// names it.
    #[arg(long, value_name = "ZXID", value_parser = zk_commands::arguments::zxid)]
    after: Zxid,
}

impl AcceptLoss {
    pub(super) fn execute(self) -> ExitCode {
        let data_dir = match self.data_dirs.read() {
            Ok(disk) => disk.data_dir,
            Err(error) => return fail(Exit::Usage, error),
        };
        match accept_loss_after(&data_dir, self.after) {
            Ok(()) => {
                println!(
                    "the server in {} will continue with the transactions up to {}. A server that is \
                     waiting for this command continues now; a stopped server continues at its next start",
                    data_dir.display(),
                    self.after
                );
                ExitCode::SUCCESS
            }
            Err(error) => fail(Exit::Failed, error),
        }
    }
}
