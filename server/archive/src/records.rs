//! The small objects in JSON. None is replaced: a newer one of the same kind supersedes it.

use crate::names::Writer;
use crate::objects::{Objects, new_nonce};
use crate::store::Listed;
use crate::{ArchiveError, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use zk_admin_api::archive::DrillReport;
use zk_os::now;
use zk_protocol::ids::{WallMs, Zxid};

pub(crate) const RECORDS: &str = "records";

/// The content of an object `DIR/KIND-TIME-WRITER-NONCE.json`.
pub(crate) trait Record: Serialize + DeserializeOwned {
    const DIR: &str = RECORDS;
    const KIND: &str;
}

/// A record's name.
#[derive(Clone, Debug)]
pub(crate) struct RecordName {
    pub(crate) kind: String,
    pub(crate) time: WallMs,
    pub(crate) writer: Writer,
    pub(crate) listed: Listed,
}

impl RecordName {
    pub(crate) fn parse(listed: Listed) -> Option<Self> {
        let fields = Vec::from_iter(listed.name.strip_suffix(".json")?.split(['/', '-']));
        let [_, kind, time, writer, _] = fields[..] else {
            return None;
        };
        let (time, writer) = (WallMs(time.parse().ok()?), Writer::parse(writer)?);
        Some(RecordName { kind: kind.to_owned(), time, writer, listed })
    }

    pub(crate) fn is<R: Record>(&self) -> bool {
        self.kind == R::KIND
    }
}

impl Objects {
    /// Uploads a record that supersedes those up to the time `after`, whatever the clocks say.
    pub(crate) fn put_record<R: Record>(
        &self,
        writer: Writer,
        record: &R,
        after: WallMs,
    ) -> Result<()> {
        let time = now().0.max(after.0.saturating_add(1));
        let name = format!("{}/{}-{time}-{writer}-{:08x}.json", R::DIR, R::KIND, new_nonce()?);
        let text = serde_json::to_vec(record).map_err(ArchiveError::local)?;
        self.put(&name, &text[..]).map(drop)
    }

    /// Begins a writer's uploads with its origin.
    pub(crate) fn announce_writer(&self, origin: &Origin) -> Result<Writer> {
        let writer = self.new_writer()?;
        let inventory = Inventory { origin: Some(origin.clone()), ..Inventory::default() };
        self.put_record(writer, &inventory, WallMs(0))?;
        Ok(writer)
    }

    /// The records of a directory that have this key, oldest first.
    pub(crate) fn list_records(&self, dir: &str) -> Result<Vec<RecordName>> {
        let names = self.store.list_all(dir)?.into_iter().filter_map(RecordName::parse);
        let mut names = Vec::from_iter(names.filter(|name| self.has_key_of(name.writer)));
        names.sort_by_key(|name| name.time);
        Ok(names)
    }

    /// Downloads those of `names` that are an `R`. Damaged ones go to `damage`, and deleted ones are
    /// left out.
    pub(crate) fn read_records<'a, R: Record>(
        &self,
        names: impl Iterator<Item = &'a RecordName>,
        damage: &mut Vec<ArchiveError>,
    ) -> Result<Vec<(RecordName, R)>> {
        let names = names.filter(|name| name.is::<R>()).map(|name| (name, name.listed.clone()));
        let mut records = Vec::new();
        for (name, listed, content) in self.read_all(names) {
            match content.and_then(|text| parse_json(&listed.name, &text)) {
                Ok(record) => records.push((name.clone(), record)),
                Err(error @ ArchiveError::Damaged { .. }) => damage.push(error),
                Err(error) if error.is_not_found() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(records)
    }
}

pub(crate) fn parse_json<T: DeserializeOwned>(name: &str, text: &[u8]) -> Result<T> {
    serde_json::from_slice(text).map_err(|error| ArchiveError::damaged(name, error))
}

/// Who a writer is, and what its branch must have. An expiry leaves objects out of a new inventory
/// before it deletes them, so any other deletion is a loss. Segments need no list, because each names
/// its predecessor.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Inventory {
    /// Format 1 has none.
    pub(crate) origin: Option<Origin>,
    /// Empty until the writer's first verification.
    pub(crate) snapshots: BTreeSet<String>,
    /// The snapshots whose loss an archiver has reported.
    pub(crate) lost: BTreeSet<String>,
    /// The objects that have failed a verification.
    pub(crate) damaged: BTreeSet<String>,
    /// The archived length of each session journal.
    pub(crate) journal_bytes: BTreeMap<String, u64>,
    pub(crate) expired_before: Zxid,
}

impl Record for Inventory {
    const KIND: &str = "inventory";
}

/// A person's choice of one branch.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Choice {
    /// The writers of the other branches, with their last zxids. One that goes on is a fork again.
    pub(crate) abandoned: BTreeMap<String, Zxid>,
}

impl Record for Choice {
    const KIND: &str = "choice";
}

/// A drill that has passed.
impl Record for DrillReport {
    const KIND: &str = "drill";
}

/// A drill that has failed.
#[derive(Serialize, Deserialize)]
pub(crate) struct FailedDrill {
    pub(crate) error: String,
}

impl Record for FailedDrill {
    const KIND: &str = "failed_drill";
}

/// What a writer has recorded about its ensemble. It is encrypted like the data. An encryption key
/// proves only that the writer had that key, and several ensembles may share one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Origin {
    /// The URL that it wrote to.
    pub url: String,
    /// The `status.clusterId` of a ZooKeeperCluster, or what `init --cluster-id` has set.
    pub cluster_id: Option<String>,
    /// The members' hosts, or the machine of a standalone server. Empty for an import.
    pub hosts: Vec<String>,
}

impl Origin {
    /// Why the archive at `url` may be another one than expected. A directory's path proves nothing,
    /// because it depends on where a volume is mounted.
    #[must_use]
    pub fn doubt_about(&self, url: &str) -> Option<String> {
        let is_moved = self.url.trim_end_matches('/') != url.trim_end_matches('/');
        (is_moved && !url.starts_with("file:"))
            .then(|| format!("the archive is a copy, or another ensemble's: it is from {self}"))
    }

    /// Whether `name` is the cluster's id, a member's host, or the URL.
    #[must_use]
    pub fn is_named(&self, name: &str) -> bool {
        self.cluster_id.iter().chain(&self.hosts).chain([&self.url]).any(|known| known == name)
    }

    /// Whether the two are known to be different ensembles.
    pub(crate) fn is_foreign_to(&self, other: &Origin) -> bool {
        match (&self.cluster_id, &other.cluster_id) {
            (Some(own), Some(other)) => own != other,
            _ if self.hosts.is_empty() || other.hosts.is_empty() => false,
            _ => !self.hosts.iter().any(|host| other.hosts.contains(host)),
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.url)?;
        if let Some(id) = &self.cluster_id {
            write!(f, ", cluster {id}")?;
        }
        self.hosts.first().map_or(Ok(()), |host| write!(f, ", member {host}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_archive_in_another_bucket_or_path_is_doubted() {
        let origin = Origin { url: "s3://backups/test".to_owned(), ..Origin::default() };
        assert_eq!(origin.doubt_about("s3://backups/test/"), None);
        assert!(origin.doubt_about("s3://backups/production").unwrap().contains("backups/test"));
    }

    #[test]
    fn an_ensemble_is_known_by_its_id_or_else_by_one_common_host() {
        let origin = |id: Option<&str>, hosts: &str| Origin {
            cluster_id: id.map(str::to_owned),
            hosts: hosts.split_whitespace().map(str::to_owned).collect(),
            ..Origin::default()
        };
        assert!(origin(Some("x"), "a").is_foreign_to(&origin(Some("y"), "a")));
        assert!(origin(None, "a b").is_foreign_to(&origin(Some("y"), "c")));
        assert!(!origin(None, "a b").is_foreign_to(&origin(None, "b c")));
        assert!(!origin(None, "").is_foreign_to(&origin(None, "c")));
    }
}
