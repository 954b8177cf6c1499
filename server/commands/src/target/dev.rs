//! The record by which tools find the ensemble of `zabra dev`.
//!
//! The record is valid only while `dev` holds the lock of its file. The kernel releases the lock
//! when `dev` ends, so a remaining file never leads a tool to another server on the same ports.

use super::TargetError;
use crate::state_dir::{create_state_dir, open_private, state_dir};
use serde::{Deserialize, Serialize};
use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind};

const FILE: &str = "dev.json";

/// The members that `dev` runs.
#[derive(Clone, Serialize, Deserialize)]
pub struct DevEnsemble {
    /// The superuser's password.
    pub password: String,
    /// In the order of their ids.
    pub members: Vec<DevMember>,
}

/// A member's ports.
#[derive(Clone, Serialize, Deserialize)]
pub struct DevMember {
    /// For clients.
    pub client_port: u16,
    /// For the AdminServer.
    pub admin_port: u16,
}

impl DevEnsemble {
    /// Where all members listen.
    pub const HOST: &str = "127.0.0.1";

    /// The ensemble of this user's running `dev`. Its damaged record is an error, because the command would go to
    /// another server otherwise.
    pub(super) fn find() -> Result<Option<Self>, TargetError> {
        let path = state_dir().ok().map(|dir| dir.join(FILE));
        let file = path.as_ref().and_then(|path| File::open(path).ok()).filter(is_claimed);
        let read = |(path, file)| {
            serde_json::from_reader(io::BufReader::new(file))
                .map_err(|error| TargetError::DevRecord(path, error))
        };
        path.zip(file).map(read).transpose()
    }

    /// Writes and locks the record. Fails if another `dev` holds the lock. Tools find this ensemble
    /// until the returned file is closed.
    pub fn publish(&self) -> io::Result<File> {
        let file = open_private(&create_state_dir()?.join(FILE))?;
        loop {
            match file.try_lock() {
                Ok(()) => break,
                Err(TryLockError::Error(error)) => return Err(error),
                Err(_) if is_claimed(&file) => {
                    return Err(io::Error::other("another `dev` is their default"));
                }
                // A tool is testing the lock.
                Err(_) => std::thread::yield_now(),
            }
        }
        file.set_len(0)?;
        serde_json::to_writer(&file, self)?;
        Ok(file)
    }

    /// Fails if `dev` has stopped since this ensemble was found.
    pub(super) fn ensure_running(&self) -> io::Result<()> {
        if matches!(Self::find(), Ok(Some(current)) if current.password == self.password) {
            return Ok(());
        }
        let text = "`dev` has stopped, and another program has its port";
        Err(io::Error::new(ErrorKind::ConnectionRefused, text))
    }

    /// One port of each member, as a connect string.
    pub fn addresses(&self, port: fn(&DevMember) -> u16) -> String {
        let address = |member| format!("{}:{}", Self::HOST, port(member));
        let addresses: Vec<_> = self.members.iter().map(address).collect();
        addresses.join(",")
    }
}

/// Whether a running `dev` holds the file's exclusive lock.
fn is_claimed(file: &File) -> bool {
    let result = file.try_lock_shared().map(|()| file.unlock());
    matches!(result, Err(TryLockError::WouldBlock))
}
