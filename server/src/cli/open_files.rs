//! The limit of open files. Containers often start with a soft limit of 1,024, which a pod can't
//! change. A server that can't open its next log has to stop, so clients must not use up the limit.

use rustix::process::{Resource, getrlimit, setrlimit};
use tracing::{info, warn};
use zk_config::ClientConfig;

/// Bounds of the number of files that clients can't take. Strangers can hold 64 connections on each of
/// five other ports. The rest is for logs, snapshots, members and the archive.
const RESERVE_MIN: u32 = 512;
const RESERVE_MAX: u32 = 1_024;
/// The default of Linux.
const FILES_MIN: u32 = 1_024;

#[derive(Debug, thiserror::Error)]
#[error(
    "the limit of open files is {0}, so client connections could keep the server from opening its transaction log; raise the limit to at least {FILES_MIN} (`ulimit -n`, or systemd's LimitNOFILE)"
)]
pub(super) struct TooFewFiles(u32);

/// Raises the soft limit as far as possible, as the JVM does, and lowers `maxCnxns` to fit.
pub(super) fn adjust_limits(config: &mut ClientConfig) -> Result<(), TooFewFiles> {
    let mut raised = getrlimit(Resource::Nofile);
    raised.current = zk_os::open_files_max();
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        warn!(%error, "can't raise the limit of open files");
    }
    let Some(Ok(files)) = getrlimit(Resource::Nofile).current.map(u32::try_from) else {
        return Ok(());
    };
    if files < FILES_MIN {
        return Err(TooFewFiles(files));
    }

    let reserve = (files / 8).clamp(RESERVE_MIN, RESERVE_MAX);
    let connections = files - reserve;
    config.cnxns_ceiling = Some(connections);
    if config.connections_max() != config.max_cnxns {
        info!(files, maxCnxns = connections, "the limit of open files determines maxCnxns");
    }
    Ok(())
}
