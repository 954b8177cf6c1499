//! Which ensemble an archive is from. An encryption key proves only that the writer had that key, and
//! several ensembles may share one.

use serde::{Deserialize, Serialize};
use std::fmt;

/// What the writer of an archive has recorded about itself. It is encrypted like the data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Origin {
    /// The URL that it wrote to.
    pub url: String,
    /// The `status.clusterId` of a ZooKeeperCluster, or what `init --cluster-id` has set.
    pub cluster_id: Option<String>,
    /// The members' hosts. Empty for a standalone server and for an import.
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
}
