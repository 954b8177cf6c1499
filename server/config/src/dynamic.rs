//! The ensemble. Either zoo.cfg lists it, or the file that `dynamicConfigFile` names. Each
//! reconfiguration writes a new version of that file.

use crate::error::ConfigError;
use crate::key::{path, section, text};
use crate::settings::{RawSettings, Setting, read_file};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use zk_protocol::ids::Zxid;
use zk_protocol::properties;
use zk_protocol::server_list::{Ensemble, ServerListError};

/// The files of the dynamic configuration, `<stem>.<version>` and `<stem>.next`.
/// Source: `QuorumPeer.java` makeDynamicConfigFilename, getNextDynamicConfigFilename.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DynamicConfig {
    /// The path without a version: that of `dynamicConfigFile`, or as in Java that of zoo.cfg with
    /// `.dynamic`. `None` without a zoo.cfg.
    pub stem: Option<PathBuf>,
    /// The file that the ensemble was read from, unless that is zoo.cfg.
    pub file: Option<PathBuf>,
    /// Whether this member's host is a wildcard, which implies `quorumListenOnAllIPs`. A rewritten
    /// zoo.cfg must set that key: the leader's list may have a host on which this member can't listen,
    /// as behind NAT.
    pub lists_own_wildcard: bool,
}

impl DynamicConfig {
    /// `<stem>.next` has the newest proposed configuration. Earlier ones precede it, each with an
    /// empty line after it. Their lines begin with this, so they are comments to Apache's server.
    pub const EARLIER_PREFIX: &str = "#earlier ";

    /// The file of the configuration with this version.
    #[must_use]
    pub fn versioned(&self, version: i64) -> Option<PathBuf> {
        self.with_suffix(&format!("{version:x}"))
    }

    /// The file of a proposed configuration that is not active yet.
    #[must_use]
    pub fn next(&self) -> Option<PathBuf> {
        self.with_suffix("next")
    }

    fn with_suffix(&self, suffix: &str) -> Option<PathBuf> {
        Some(with_suffix(self.stem.as_deref()?, suffix))
    }

    /// The version at the end of a file's name, in hexadecimal.
    /// Source: `QuorumPeerConfig.java` getVersionFromFilename.
    #[must_use]
    pub(crate) fn version_of(path: &Path) -> Option<i64> {
        let (_, version) = path.file_name()?.to_str()?.rsplit_once('.')?;
        i64::from_str_radix(version, 16).ok()
    }
}

section! {
    /// Where the ensemble is listed.
    pub(crate) struct DynamicKeys {
        /// File with the `server.N` lines, which `reconfig` replaces by newer ones. Use a name without
        /// a version where zoo.cfg is read-only: the newest `<file>.<version>` is then used. Its
        /// directory must be writable, or a restart loses the result of a `reconfig`.
        file: Option<PathBuf> = path("dynamicConfigFile").optional();
        /// Version of the ensemble that zoo.cfg lists, in hexadecimal.
        version: Option<String> = text("version", "").optional().default_text("0");
    }
}

type Result<T> = std::result::Result<T, ConfigError>;

/// What the files list.
pub(crate) struct Listed {
    /// The newest ensemble.
    pub(crate) ensemble: Ensemble,
    /// Newer ones that were proposed, oldest first. An error matters only with `reconfigEnabled`.
    pub(crate) proposed: Result<Vec<Ensemble>>,
    /// What zoo.cfg itself lists. It is the ensemble before the first reconfiguration.
    pub(crate) seed: Ensemble,
    pub(crate) dynamic: DynamicConfig,
    /// The file of a stored ensemble, if zoo.cfg names none.
    pub(crate) ignored: Option<PathBuf>,
}

/// Whether the key describes the membership: a server, a group or a weight.
pub(crate) fn is_ensemble_key(key: &str) -> bool {
    key.starts_with("server.") || key.starts_with("group") || key.starts_with("weight")
}

/// Finds the newest ensemble. A `dynamicConfigFile` with a version in its name is used as it is:
/// Java writes the new name into zoo.cfg at each reconfiguration. Without a version in its name,
/// the newest `<file>.<version>` is used, and before the first reconfiguration the file itself or
/// zoo.cfg's own list.
pub(crate) fn ensemble(
    settings: &mut RawSettings,
    file: Option<&Path>,
    multi_address: bool,
) -> Result<Listed> {
    let mut inline: Vec<(String, Setting)> = Vec::new();
    for prefix in ["server.", "group", "weight"] {
        for (rest, setting) in settings.take_prefix(prefix) {
            inline.push((format!("{prefix}{rest}"), setting));
        }
    }

    let DynamicKeys { file: named, version } = DynamicKeys::read(settings)?;
    let mut seed = Ensemble::default();
    for (key, setting) in &inline {
        seed.add_property(key, &setting.value, multi_address)
            .map_err(|problem| setting.wrong(problem))?;
    }
    if let (None, Some(version)) = (&named, version) {
        seed.add_property("version", &version, multi_address)
            .map_err(|problem| settings.wrong("version", problem))?;
    }
    seed.check_groups().map_err(|problem| settings.invalid(problem))?;

    let Some(named) = named else {
        let stem = file.map(|file| with_suffix(file, "dynamic"));
        let ignored = stem.as_deref().and_then(|stem| newest(stem).ok()?);
        let dynamic = DynamicConfig { stem, ..DynamicConfig::default() };
        // A reconfiguration can be proposed before any configuration was activated and named. A
        // crash during its activation leaves its versioned file, which zoo.cfg does not name yet.
        let proposed = read_proposed(&dynamic, &seed, multi_address).map(|mut proposed| {
            // An initial configuration with other members is from before an edit of zoo.cfg.
            proposed.retain(|ensemble| {
                Zxid(ensemble.version).counter() > 0 || ensemble.members == seed.members
            });
            proposed
        });
        return Ok(Listed { ignored, ensemble: seed.clone(), proposed, seed, dynamic });
    };

    let names_version = DynamicConfig::version_of(&named).is_some();
    let (stem, file) = if names_version {
        (named.with_extension(""), Some(named))
    } else {
        // Without any list, reading the missing file reports the error.
        let unversioned = (named.exists() || inline.is_empty()).then(|| named.clone());
        let file = newest(&named)?.or(unversioned);
        (named, file)
    };
    let ensemble = match (&file, inline.first()) {
        (Some(path), Some((_, setting))) if names_version || *path == stem => {
            return Err(setting.wrong(format!(
                "{} lists members, too. An outdated list can elect a second leader: keep only the one that agrees with /zookeeper/config of the running members",
                path.display()
            )));
        }
        (Some(path), _) => read(path, multi_address, &mut settings.warnings)?,
        (None, _) => seed.clone(),
    };

    let dynamic = DynamicConfig { stem: Some(stem), file, ..DynamicConfig::default() };
    let proposed = read_proposed(&dynamic, &ensemble, multi_address);
    Ok(Listed { ignored: None, proposed, ensemble, seed, dynamic })
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(".");
    path.push(suffix);
    path.into()
}

/// The newest `<stem>.<version>`.
fn newest(stem: &Path) -> Result<Option<PathBuf>> {
    let dir = match stem.parent() {
        Some(dir) if !dir.as_os_str().is_empty() => dir,
        _ => Path::new("."),
    };
    let entries = match std::fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(source) => {
            let path = dir.to_owned();
            return Err(ConfigError::Unreadable { path, source });
        }
    };
    let versions = entries
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.with_extension("").file_name() == stem.file_name())
        .filter_map(|path| Some((DynamicConfig::version_of(&path)?, path)));
    Ok(versions.max().map(|(_, path)| path))
}

/// Reads a dynamic file, whose name ends in its version.
fn read(path: &Path, multi_address: bool, warnings: &mut Vec<String>) -> Result<Ensemble> {
    let bytes = read_file(path)?;
    let mut ensemble = Ensemble::default();
    let mut seen = BTreeMap::new();
    for property in properties::parse(&bytes) {
        let setting = Setting {
            place: format!("{}:{}", path.display(), property.line),
            key: property.key.clone(),
            value: property.value,
        };
        if !is_ensemble_key(&property.key) {
            return Err(setting.wrong(
                "does not belong in a dynamic file; only server.N, group.N and weight.N do",
            ));
        }
        if let Some(line) = seen.insert(property.key.clone(), property.line) {
            warnings.push(setting.wrong(format!("replaces line {line}, as in Java")).to_string());
        }
        ensemble
            .add_property(&property.key, &setting.value, multi_address)
            .map_err(|problem| setting.wrong(problem))?;
    }
    ensemble.check_groups().map_err(|problem| file_error(path, problem))?;
    ensemble.version = DynamicConfig::version_of(path).unwrap_or(0);
    Ok(ensemble)
}

/// Reads the configurations in `<stem>.next` that are newer than `active`. Each has its version in
/// the line `version=…`.
fn read_proposed(
    files: &DynamicConfig,
    active: &Ensemble,
    multi_address: bool,
) -> Result<Vec<Ensemble>> {
    // If it is unknown whether the file exists, reading it reports why.
    let Some(path) = files.next().filter(|next| next.try_exists().unwrap_or(true)) else {
        return Ok(Vec::new());
    };
    let parse = |bytes: &[u8]| {
        let mut ensemble = Ensemble::default();
        for property in properties::parse(bytes) {
            ensemble.add_property(&property.key, &property.value, multi_address)?;
        }
        ensemble.check_groups().map(|()| ensemble)
    };

    let bytes = read_file(&path)?;
    let text = String::from_utf8_lossy(&bytes);
    let earlier =
        text.split("\n\n").filter(|block| block.starts_with(DynamicConfig::EARLIER_PREFIX));
    let earlier =
        earlier.map(|block| parse(block.replace(DynamicConfig::EARLIER_PREFIX, "").as_bytes()));
    let mut proposed = Vec::new();
    for ensemble in earlier.chain([parse(&bytes)]) {
        proposed.push(ensemble.map_err(|problem| file_error(&path, problem))?);
    }
    if proposed.iter().any(|ensemble| ensemble.members.is_empty()) {
        let problem =
            "lists no members, so it is damaged: copy it from another member, or delete it";
        return Err(ConfigError::Whole {
            place: path.display().to_string(),
            problem: problem.to_owned(),
        });
    }
    proposed.retain(|ensemble| ensemble.version > active.version);
    Ok(proposed)
}

/// An error about the server list in the file at `path`.
fn file_error(path: &Path, error: ServerListError) -> ConfigError {
    ConfigError::Whole { place: path.display().to_string(), problem: error.to_string() }
}
