//! The files of the active and of the proposed configurations. The log thread writes them, in order
//! with the log.

use super::to_zab_config;
use parking_lot::Mutex;
use std::sync::Arc;
use tracing::{error, info, warn};
use zk_config::ServerConfig;
use zk_protocol::ids::Zxid;
use zk_storage::{DynamicConfigFiles, StorageError};
use zk_zab::{Config, Output, ZabSettings};

/// The files, and what has been written to them.
#[derive(Clone)]
pub(in crate::engine) struct ConfigStore {
    files: DynamicConfigFiles,
    written: Arc<Mutex<Written>>,
}

struct Written {
    active_version: Zxid,
    proposed: Vec<Arc<Config>>,
}

impl ConfigStore {
    pub(super) fn new(config: &ServerConfig) -> Self {
        let proposed = config.proposed_ensembles.iter().map(to_zab_config).map(Arc::new).collect();
        let written = Written { active_version: Zxid(config.ensemble.version), proposed };
        ConfigStore {
            files: DynamicConfigFiles::new(config.dynamic.clone(), config.file.clone()),
            written: Arc::new(Mutex::new(written)),
        }
    }

    pub(super) fn write_proposed(&self, configs: Vec<Arc<Config>>) -> Result<(), StorageError> {
        let texts: Vec<_> = configs.iter().map(|config| config.text.as_str()).collect();
        self.files.set_proposed(&texts).or_else(ignore_if_unwritable)?;
        self.written.lock().proposed = configs;
        Ok(())
    }

    /// Stores the active configuration, and deletes the file of the proposed ones if none of them
    /// is newer.
    pub(super) fn write_active(
        &self,
        config: &Config,
        has_client_address: bool,
    ) -> Result<(), StorageError> {
        match self.files.set_active(config.version.0, &config.text, has_client_address) {
            Ok(true) => {}
            Ok(false) => {
                info!("zoo.cfg can't be written and still names the previous configuration file");
            }
            Err(error) => return ignore_if_unwritable(error),
        }
        let has_no_proposal = {
            let mut written = self.written.lock();
            written.active_version = config.version;
            written.proposed.retain(|proposed| proposed.version > config.version);
            written.proposed.is_empty()
        };
        if has_no_proposal && let Err(error) = self.files.set_proposed(&[]) {
            warn!(%error, "can't delete the file of the proposed configuration");
        }
        Ok(())
    }

    /// Gives `settings` the proposed configurations that belong to the history on disk. Returns the
    /// outputs that bring the files and peers up to date: a failure of the disk may have discarded
    /// such outputs, or their writes. Call this only after the log thread has ended.
    pub(in crate::engine) fn restore(&self, settings: &mut ZabSettings) -> Vec<Output> {
        let (written, active) = (self.written.lock(), &settings.config);
        let mut outputs = Vec::new();
        if active.version > written.active_version {
            outputs.push(Output::ConfigActivated(Arc::new(active.clone())));
        }
        if settings.reconfig_enabled {
            let newer = written.proposed.iter().filter(|config| config.version > active.version);
            settings.proposed_configs = newer.cloned().collect();
            outputs.push(Output::ConfigsProposed(settings.proposed_configs.clone()));
        }
        outputs
    }
}

/// Only logs that a file is unwritable, as Java does: ensembles that never change often have their
/// files in a read-only directory. Other errors stop the member, as for a write to its log.
fn ignore_if_unwritable(error: StorageError) -> Result<(), StorageError> {
    if !error.is_unwritable() {
        return Err(error);
    }
    error!(
        %error,
        "can't store the list of members, so this member would forget changes to the list at a restart; set dynamicConfigFile to a path in a writable directory before a reconfig"
    );
    Ok(())
}
