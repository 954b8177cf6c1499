//! The file `restored-from`: what `zabra init` has restored to a disk.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::path::Path;
use zk_storage::{RESTORE_RECORD_FILE, StorageError, files};

/// The options that decide which data is restored.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Request {
    pub url: String,
    pub endpoint: Option<String>,
    pub at: String,
    pub keeps_versions: bool,
    /// Whether the source is the ensemble's own archive.
    #[serde(rename = "rebuilt")]
    pub is_rebuild: bool,
}

impl Request {
    /// The first option in which this request differs from `other`, with this request's value, for a
    /// message. `None` if they ask for the same data.
    pub(super) fn difference_from(&self, other: &Self) -> Option<String> {
        if (&self.url, &self.endpoint) != (&other.url, &other.endpoint) {
            Some(format!(
                "url: {:?}, endpoint: {:?}",
                self.url,
                self.endpoint.as_deref().unwrap_or_default()
            ))
        } else if self.at != other.at {
            Some(format!("at: {:?}", self.at))
        } else if self.keeps_versions != other.keeps_versions {
            Some(format!("versions: {}", if self.keeps_versions { "Keep" } else { "Raise" }))
        } else {
            None
        }
    }
}

/// What a restored disk records, and what becomes `status.restoredFrom`.
#[derive(Serialize, Deserialize)]
pub(super) struct Record {
    #[serde(flatten)]
    pub request: Request,
    /// Whether the archive had sealed credentials for a rebuild.
    #[serde(default, rename = "credentials")]
    pub has_credentials: bool,
    pub zxid: String,
    pub time: String,
    pub warnings: Option<Vec<String>>,
}

impl Record {
    /// `None` if the disk was not restored.
    pub(super) fn read(data_dir: &Path) -> Result<Option<Self>, StorageError> {
        let path = data_dir.join(RESTORE_RECORD_FILE);
        let parse = |text: String| serde_json::from_value(migrate(serde_json::from_str(&text)?));
        files::read_text(&path)?.map(parse).transpose().map_err(|error| StorageError::InvalidFile {
            path,
            expected: "record of a restore",
            problem: error.to_string(),
        })
    }

    pub(super) fn write(&self, data_dir: &Path) -> Result<(), StorageError> {
        files::replace(&data_dir.join(RESTORE_RECORD_FILE), self.to_json().as_bytes())
    }

    pub(super) fn to_json(&self) -> String {
        serde_json::json!(self).to_string()
    }
}

/// Format 1 has `versions` in place of `keepsVersions`, and had no rebuilds.
fn migrate(mut record: Map<String, Value>) -> Value {
    if let Some(versions) = record.remove("versions") {
        record.insert("keepsVersions".to_owned(), (versions == "Keep").into());
        record.insert("rebuilt".to_owned(), false.into());
    }
    record.into()
}
