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
    /// The members that the configuration lists, if it does not name `file` and that has others. The
    /// data must not contradict `file` then.
    pub superseded: Option<Ensemble>,
    /// The stored first list that an edit of zoo.cfg has replaced. A server deletes it, because it would count
    /// again with `reconfigEnabled`.
    pub replaced: Option<PathBuf>,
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
        /// a version where zoo.cfg is read-only: with `reconfigEnabled`, the newest `<file>.<version>` is
        /// then used, unless the data contradicts it. Its directory must be writable, or a restart loses
        /// the result of a `reconfig`.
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

/// Finds the ensemble. A `dynamicConfigFile` with a version in its name is used as it is: Java writes
/// the new name into zoo.cfg at each reconfiguration. Without a version in its name, the file itself or
/// zoo.cfg lists the members, unless a `<file>.<version>` [supersedes](may_supersede) that list.
pub(crate) fn ensemble(
    settings: &mut RawSettings,
    file: Option<&Path>,
    reconfig_enabled: bool,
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
        let proposed = read_proposed(&dynamic, &seed, multi_address)
            .map(|proposed| without_stale_initial(proposed, &seed));
        return Ok(Listed { ignored, ensemble: seed.clone(), proposed, seed, dynamic });
    };

    let names_version = DynamicConfig::version_of(&named).is_some();
    let stem = if names_version { named.with_extension("") } else { named.clone() };
    let stored = if names_version { None } else { newest(&stem)? };
    // Without any list, reading the missing file reports the error.
    let is_listed_in_file =
        names_version || named.exists() || (inline.is_empty() && stored.is_none());
    let mut read = |path: &Path| read(path, multi_address, &mut settings.warnings);
    let listed = if is_listed_in_file { read(&named)? } else { seed.clone() };
    let stored = stored.map(|path| Ok((read(&path)?, path))).transpose()?;

    let mut dynamic = DynamicConfig { stem: Some(stem), ..DynamicConfig::default() };
    let counts =
        |stored: &Ensemble| may_supersede(stored, &listed, is_listed_in_file, reconfig_enabled);
    let ensemble = match (stored, inline.first()) {
        (Some((stored, path)), _) if counts(&stored) => {
            dynamic.file = Some(path);
            dynamic.superseded =
                Some(listed).filter(|listed| listed.membership() != stored.membership());
            stored
        }
        (_, Some((_, setting))) if is_listed_in_file => {
            return Err(setting.wrong(format!(
                "{} lists members, too. An outdated list can elect a second leader: keep only the one that agrees with /zookeeper/config of the running members",
                named.display()
            )));
        }
        (stored, _) => {
            if is_listed_in_file {
                dynamic.file = Some(named);
            } else if let Some((stored, path)) = stored
                && stored.members != listed.members
            {
                dynamic.replaced = Some(path);
            }
            listed
        }
    };

    let mut proposed = read_proposed(&dynamic, &ensemble, multi_address);
    if is_listed_in_file {
        proposed = proposed.map(|proposed| without_stale_initial(proposed, &ensemble));
    }
    Ok(Listed { ignored: None, proposed, ensemble, seed, dynamic })
}

/// Whether a `reconfig` has made this ensemble. Otherwise it is the list that the first leader had in its
/// configuration, with the start of that leader's epoch as its version.
fn is_reconfigured(ensemble: &Ensemble) -> bool {
    Zxid(ensemble.version).counter() > 0
}

/// Whether the newest `<stem>.<version>` counts in place of the `listed` members.
///
/// A file that zoo.cfg names is the only list for Apache's server, so the files beside it may be of any
/// age. A list in zoo.cfg beside `dynamicConfigFile` has only the members to begin with, and may already
/// have those that a `reconfig` is about to add.
fn may_supersede(
    stored: &Ensemble,
    listed: &Ensemble,
    is_listed_in_file: bool,
    reconfig_enabled: bool,
) -> bool {
    if is_listed_in_file {
        reconfig_enabled && (is_reconfigured(stored) || stored.members == listed.members)
    } else {
        reconfig_enabled || is_reconfigured(stored) || listed.members.is_empty()
    }
}

/// Drops an initial configuration with other members than `listed`: it is from before an edit of the list.
fn without_stale_initial(mut proposed: Vec<Ensemble>, listed: &Ensemble) -> Vec<Ensemble> {
    proposed.retain(|ensemble| is_reconfigured(ensemble) || ensemble.members == listed.members);
    proposed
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
