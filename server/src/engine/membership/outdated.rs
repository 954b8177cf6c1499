//! Compares the list of members that a server starts with to the one in its data.

use super::{read_config_node, to_zab_config};
use crate::engine::EngineError;
use tracing::warn;
use zk_config::ServerConfig;
use zk_protocol::ids::Zxid;
use zk_protocol::paths::CONFIG_NODE;
use zk_protocol::server_list::Ensemble;
use zk_tree::Database;
use zk_zab::Config;

/// Refuses a dynamic file that the data contradicts: its members could elect a second leader.
pub(crate) fn check_list_against_data(
    config: &ServerConfig,
    database: &Database,
    last_logged: Zxid,
) -> Result<(), EngineError> {
    let in_data = read_config_node(database);
    if let (Some(file), Some(listed)) = (&config.dynamic.file, &config.dynamic.superseded)
        && is_left_over(config, listed, in_data.as_ref(), last_logged)
    {
        return Err(EngineError::UnconfirmedMembers(file.clone()));
    }
    in_data.map_or(Ok(()), |in_data| check_not_outdated(config, &in_data, last_logged))
}

/// Whether the stored members, which the configuration does not name, belong to other data than this.
fn is_left_over(
    config: &ServerConfig,
    listed: &Ensemble,
    in_data: Option<&Config>,
    last_logged: Zxid,
) -> bool {
    let version = Zxid(config.ensemble.version);
    if in_data.is_some_and(|in_data| in_data.version >= version) {
        return false;
    }
    let has_passed = last_logged >= version;
    if version.counter() > 0 {
        // A member can learn of a reconfiguration before it has the transaction. Its quorum has that.
        (has_passed && in_data.is_some())
            || config.ensemble.membership().is_quorum(config.server_id)
    } else {
        // No transaction records the first list. Only a server without `reconfigEnabled` stores version 0.
        has_passed
            && in_data.is_some_and(|in_data| {
                in_data.version == Zxid::ZERO && in_data.membership == listed.membership()
            })
    }
}

/// Refuses a dynamic file from before the last reconfiguration in the data. A list in zoo.cfg is
/// accepted, because a new ensemble starts like that on a copy of another's data.
fn check_not_outdated(
    config: &ServerConfig,
    in_data: &Config,
    last_logged: Zxid,
) -> Result<(), EngineError> {
    let listed = config.ensemble.membership();
    // The consensus drops a proposal that the log has not reached.
    let reached = config
        .proposed_ensembles
        .iter()
        .rfind(|proposed| !to_zab_config(proposed).is_after(last_logged));
    let newest = reached.unwrap_or(&config.ensemble);
    if in_data.version.0 <= newest.version || in_data.membership == listed {
        return Ok(());
    }

    // After a crash, the log may end in a dropped reconfiguration. So a file with a version is used
    // if the member needs others for a quorum: the election then gives it any newer configuration.
    // A first list in the data is no reconfiguration, so the file has been edited since.
    let is_unsafe = in_data.version.counter() > 0
        && (config.ensemble.version == 0 || listed.is_quorum(config.server_id));
    let lines = in_data.text.lines().filter(|line| !line.starts_with("version="));
    let members = lines.collect::<Vec<_>>().join("\n");
    if is_unsafe && let Some(file) = config.dynamic.file.clone() {
        return Err(EngineError::OutdatedMembers { file, version: in_data.version, members });
    }
    warn!(
        version = %in_data.version,
        members,
        "{CONFIG_NODE} in this server's data lists different members than its configuration files; this is expected if the data was copied to start a new ensemble; otherwise check that all members have the same server.N lines"
    );
    Ok(())
}
