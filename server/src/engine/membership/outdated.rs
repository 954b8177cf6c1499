//! Compares the list of members that a server starts with to the one in its data.

use super::{read_config_node, to_zab_config};
use crate::engine::EngineError;
use tracing::warn;
use zk_config::ServerConfig;
use zk_protocol::ids::Zxid;
use zk_protocol::paths::CONFIG_NODE;
use zk_tree::Database;

/// Refuses a dynamic file from before the last reconfiguration in the data: its members could elect
/// a second leader. A list in zoo.cfg is accepted, because a new ensemble starts like that on a copy
/// of another's data.
pub(crate) fn check_list_against_data(
    config: &ServerConfig,
    database: &Database,
    last_logged: Zxid,
) -> Result<(), EngineError> {
    let listed = config.ensemble.membership();
    // The consensus drops a proposal that the log has not reached.
    let reached = config
        .proposed_ensembles
        .iter()
        .rfind(|proposed| !to_zab_config(proposed).is_after(last_logged));
    let newest = reached.unwrap_or(&config.ensemble);
    let Some(in_data) = read_config_node(database) else {
        return Ok(());
    };
    if in_data.version.0 <= newest.version || in_data.membership == listed {
        return Ok(());
    }

    // After a crash, the log may end in a dropped reconfiguration. So a file with a version is used
    // if the member needs others for a quorum: the election then gives it any newer configuration.
    let is_unsafe = config.ensemble.version == 0 || listed.is_quorum(config.server_id);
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
