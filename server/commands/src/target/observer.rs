//! The record by which tools find the observer of `zabra observe`, and its ensemble.

use super::TargetError;
use super::local::listening_users;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::net::TcpStream;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// An observer beside an ensemble. Tools read the past from it, and write as ordinary clients of the
/// ensemble's members.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObserverRecord {
    /// The ensemble's connect string.
    pub servers: String,
    /// The release that its members reported at the observer's start, such as `3.9.3`.
    pub release: Option<String>,
    /// The port of the observer's AdminServer, at [`ObserverRecord::HOST`].
    pub admin_port: u16,
    /// The password of the observer's superuser. The members do not know it.
    pub password: String,
    /// The Unix user who owns the record.
    #[serde(skip)]
    pub user_id: u32,
}

impl ObserverRecord {
    /// The record's name in the observer's directory.
    pub const FILE: &str = "observer.json";
    /// Where the AdminServer listens.
    pub const HOST: &str = "127.0.0.1";

    /// Reads the record in an observer's directory.
    ///
    /// # Errors
    /// [`TargetError::NoObserver`].
    pub fn read(dir: &Path) -> Result<Self, TargetError> {
        let path = dir.join(Self::FILE);
        let read = || {
            let file = File::open(&path)?;
            let user_id = file.metadata()?.uid();
            Ok(ObserverRecord { user_id, ..serde_json::from_str(&io::read_to_string(file)?)? })
        };
        read().map_err(|error| {
            TargetError::NoObserver(std::path::absolute(&path).unwrap_or(path), error)
        })
    }

    /// As [`ObserverRecord::read`], but fails unless the observer runs.
    pub(super) fn of_running(dir: &Path) -> Result<Self, TargetError> {
        let record = Self::read(dir)?;
        match TcpStream::connect((Self::HOST, record.admin_port)) {
            Ok(_) => Ok(record),
            Err(_) => Err(TargetError::ObserverStopped(dir.to_owned())),
        }
    }

    /// Fails if another user's program has the AdminServer's port, and would receive the password.
    pub(super) fn check_port(&self) -> io::Result<()> {
        if listening_users(self.admin_port).iter().all(|user| *user == self.user_id) {
            return Ok(());
        }
        let text = "the observer has stopped, and another user's program has its port";
        Err(io::Error::new(ErrorKind::ConnectionRefused, text))
    }
}
