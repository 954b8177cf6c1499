//! The observer's directory: its record for the tools, its zoo.cfg, `data` and `archive`.

use super::settings::Settings;
use super::{Observe, ObserveError, Outcome};
use crate::cli::private_dir::{self, LockError};
use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{self, Path, PathBuf};
use zk_auth::password_hash::PasswordHash;
use zk_commands::discovery::Discovered;
use zk_commands::state_dir::open_private;
use zk_commands::target::ObserverRecord;
use zk_protocol::properties;
use zk_protocol::server_list::Ensemble;

const LOCK_FILE: &str = "observe.lock";
const CONFIG_FILE: &str = "zoo.cfg";
const PROMETHEUS: &str = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";

pub(super) struct Directory(PathBuf);

impl Directory {
    /// The observer's directory at `dir`, which need not exist yet. Fails for a directory with other
    /// files, which may be a member's.
    pub(super) fn new(dir: &Path) -> Outcome<Self> {
        let directory = Directory(path::absolute(dir).map_err(ObserveError::io("find", dir))?);
        let mut entries = fs::read_dir(dir).into_iter().flatten().flatten();
        if !dir.join(LOCK_FILE).exists() && entries.any(|entry| entry.file_name() != "lost+found") {
            return Err(directory.refuse("has files that are not an observer's"));
        }
        Ok(directory)
    }

    fn refuse(&self, problem: &'static str) -> ObserveError {
        ObserveError::Directory { dir: self.0.clone(), problem }
    }

    fn unreadable(&self, name: &str, problem: &dyn Display) -> ObserveError {
        ObserveError::Unreadable { path: self.0.join(name), problem: problem.to_string() }
    }

    pub(super) fn config_file(&self) -> PathBuf {
        self.0.join(CONFIG_FILE)
    }

    pub(super) fn data_dir(&self) -> PathBuf {
        self.0.join("data")
    }

    pub(super) fn lock(&self) -> Outcome<File> {
        private_dir::lock(&self.0, LOCK_FILE).map_err(|error| match error {
            LockError::Shared => self.refuse("can be changed by other users"),
            LockError::InUse => self.refuse("is used by another observer"),
            LockError::Io(error) => ObserveError::io("write to", &self.0)(error),
        })
    }

    fn has(&self, name: &str) -> Outcome<bool> {
        let path = self.0.join(name);
        path.try_exists().map_err(ObserveError::io("read", &path))
    }

    /// What the observer knew of its ensemble when it last ran. `None` if it has never run.
    pub(super) fn last_discovered(&self) -> Outcome<Option<Discovered>> {
        if !self.has(CONFIG_FILE)? {
            return Ok(None);
        }
        let found = self.read_config().map_err(|error| self.unreadable(CONFIG_FILE, &error))?;
        Ok(Some(found))
    }

    /// Follows no path out of the directory, which may have been moved.
    fn read_config(&self) -> Result<Discovered, Box<dyn Error>> {
        let read = |name: &str| -> io::Result<BTreeMap<String, String>> {
            let properties = properties::parse(&fs::read(self.0.join(name))?);
            Ok(properties.into_iter().map(|property| (property.key, property.value)).collect())
        };
        let mut settings = read(CONFIG_FILE)?;
        let mut list = settings.clone();
        if let Some(name) =
            settings.get("dynamicConfigFile").and_then(|path| path.rsplit('/').next())
        {
            list = read(name).map_err(|error| format!("{name}: {error}"))?;
            list.extend(name.rsplit('.').next().map(|version| ("version".into(), version.into())));
        }

        let mut ensemble = Ensemble::default();
        list.iter().try_for_each(|(key, value)| ensemble.add_property(key, value, true))?;
        ensemble.voters().next().ok_or("it lists no voters")?;
        settings.retain(|key, _| {
            ["tickTime", "initLimit", "syncLimit", "reconfigEnabled"].contains(&&**key)
        });
        Ok(Discovered { settings, ensemble: Some(ensemble), ..Discovered::default() })
    }

    /// Writes the files for a start. The directory must be locked.
    pub(super) fn write(
        &self,
        mut settings: Settings,
        options: &Observe,
        release: Option<String>,
    ) -> Outcome {
        self.check_ensemble(&settings.ensemble)?;
        let earlier = self.has(ObserverRecord::FILE)?.then(|| ObserverRecord::read(&self.0));
        let earlier =
            earlier.transpose().map_err(|error| self.unreadable(ObserverRecord::FILE, &error))?;
        let new_password =
            zk_os::random_nonce().map_err(ObserveError::io("create a password in", &self.0))?;
        let record = ObserverRecord {
            servers: options.servers.text.clone(),
            release: release.or(earlier.as_ref().and_then(|earlier| earlier.release.clone())),
            admin_port: options.admin_port,
            password: earlier.map_or(new_password, |earlier| earlier.password),
            user_id: 0,
        };
        self.add_own_keys(&mut settings, options, &record);

        self.write_id(&settings)?;
        self.replace(ObserverRecord::FILE, &serde_json::json!(record).to_string())?;
        self.replace(CONFIG_FILE, &settings.text())?;
        self.remove_dynamic_files()
    }

    /// Fails if the directory has data, and none of its stored voters has the address of a voter in
    /// `ensemble`. Another ensemble's leader would replace the data, which may be the last copy of the
    /// first one's.
    fn check_ensemble(&self, ensemble: &Ensemble) -> Outcome {
        let is_listed = |stored: &Ensemble| {
            stored
                .voters()
                .any(|known| ensemble.voters().any(|voter| voter.address() == known.address()))
        };
        let is_empty = zk_storage::is_empty_disk(&self.data_dir(), &self.data_dir());
        let has_data = !is_empty.map_err(crate::engine::EngineError::from)?;
        match self.last_discovered()?.and_then(|stored| stored.ensemble) {
            Some(stored) if has_data && !is_listed(&stored) => {
                Err(self.refuse("has the data of an ensemble with other members"))
            }
            _ => Ok(()),
        }
    }

    /// Adds the keys that concern the observer itself: its role, directory, AdminServer, archive and
    /// metrics.
    fn add_own_keys(&self, settings: &mut Settings, options: &Observe, record: &ObserverRecord) {
        settings.set("peerType", "observer");
        settings.set("dataDir", self.data_dir().display());
        // Otherwise its history would begin with an empty tree, and a gap up to the leader's snapshot.
        settings.set("db.autocreate", false);
        settings.set("admin.serverAddress", ObserverRecord::HOST);
        settings.set("admin.serverPort", record.admin_port);
        let digest = PasswordHash::default().id_of(&format!("super:{}", record.password));
        settings.set("DigestAuthenticationProvider.superDigest", digest);

        let own_archive = format!("file://{}", self.0.join("archive").display());
        match &options.archive {
            Some(url) => settings.set("archive.url", url),
            None => settings.set_default("archive.url", &own_archive),
        }
        if settings.get("archive.url") == Some(&own_archive) {
            settings.set_default("archive.maxBytes", self.archive_bytes_max());
        }
        if let Some(port) = options.metrics_port {
            settings.set("metricsProvider.className", PROMETHEUS);
            settings.set("metricsProvider.httpPort", port);
        }
    }

    /// A third of the space that the observer has or can get. Its snapshots and logs need the rest.
    fn archive_bytes_max(&self) -> u64 {
        fn bytes_below(path: &Path) -> u64 {
            let entries = fs::read_dir(path).into_iter().flatten().flatten();
            let bytes = |entry: fs::DirEntry| match entry.metadata() {
                Ok(meta) if meta.is_dir() => bytes_below(&entry.path()),
                meta => meta.map_or(0, |meta| meta.len()),
            };
            entries.map(bytes).sum()
        }
        let volume = rustix::fs::statvfs(&self.0);
        let usable =
            volume.map_or(0, |volume| volume.f_bavail * volume.f_frsize + bytes_below(&self.0));
        // Two leading bits, so that zoo.cfg rarely changes: a full disk could not take a new one.
        let step = (usable / 3).checked_ilog2().map_or(1, |bits| 1 << bits.saturating_sub(1));
        usable / 3 / step * step
    }

    /// Chooses a random id and writes `myid`, unless that file exists. The id stays the same across
    /// starts, because Apache's members keep a little memory for each id that they have seen.
    fn write_id(&self, settings: &Settings) -> Outcome {
        let data_dir = self.data_dir();
        if data_dir.join("myid").exists() {
            return Ok(());
        }
        fs::create_dir_all(&data_dir).map_err(ObserveError::io("create", &data_dir))?;
        let random =
            zk_os::random_bytes().map_err(ObserveError::io("choose an id in", &data_dir))?;
        let id = settings.choose_id(u32::from_be_bytes(random));
        Ok(zk_storage::write_myid(&data_dir, id).map_err(crate::engine::EngineError::from)?)
    }

    /// Replaces a file that only this user may read. An unchanged one needs no free disk space.
    fn replace(&self, name: &str, text: &str) -> Outcome {
        let (file, new) = (self.0.join(name), self.0.join(format!("{name}.new")));
        if fs::read_to_string(&file).is_ok_and(|found| found == text) {
            return Ok(());
        }
        let write = || {
            let mut out = open_private(&new)?;
            out.set_len(0)?;
            out.write_all(text.as_bytes())?;
            out.sync_all()?;
            fs::rename(&new, &file)
        };
        write().map_err(ObserveError::io("write", &file))
    }

    /// Deletes the files in which the server has stored each `reconfig`. The new zoo.cfg has the newest
    /// list of members itself.
    fn remove_dynamic_files(&self) -> Outcome {
        let entries = fs::read_dir(&self.0).map_err(ObserveError::io("read", &self.0))?;
        for entry in entries.flatten() {
            if entry.file_name().to_string_lossy().starts_with("zoo.cfg.dynamic") {
                fs::remove_file(entry.path()).map_err(ObserveError::io("delete", &entry.path()))?;
            }
        }
        Ok(())
    }
}
