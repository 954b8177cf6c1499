//! Carries the credentials of an ensemble to its rebuild. The operator has sealed them with a key that
//! no member has, so they are only text here.

use crate::names::Writer;
use crate::objects::Objects;
use crate::records::Record;
use crate::{Archive, Result};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use zk_protocol::ids::WallMs;
use zk_storage::files;

/// In dataDir: what a rebuild has found in the archive, until the operator has taken it.
const RESTORED_FILE: &str = "restored-credentials";

#[derive(Serialize, Deserialize)]
pub(crate) struct SealedCredentials {
    sealed: String,
}

impl Record for SealedCredentials {
    const KIND: &str = "credentials";
}

impl Archive {
    /// Leaves the newest credentials of this branch in the `data_dir` of a rebuilt member. Returns
    /// whether there are any.
    pub fn restore_credentials(&self, data_dir: &Path) -> Result<bool> {
        let survey = &self.survey;
        let is_own =
            |writer| survey.run_of(writer).is_some_and(|run| self.branch().whole.contains(&run));
        let mut names = survey.records.iter();
        let newest = names.rfind(|name| name.is::<SealedCredentials>() && is_own(name.writer));

        let mut damage = Vec::new();
        let found =
            self.objects().read_records::<SealedCredentials>(newest.into_iter(), &mut damage)?;
        damage.iter().for_each(|error| tracing::warn!(%error, "the credentials are not restored"));
        for (_, credentials) in &found {
            files::replace(&data_dir.join(RESTORED_FILE), credentials.sealed.as_bytes())?;
        }
        Ok(!found.is_empty())
    }
}

/// A member's files with sealed credentials.
pub(crate) struct CredentialFiles {
    /// `archive.sealedFile`.
    sealed: Option<PathBuf>,
    restored: PathBuf,
}

impl CredentialFiles {
    pub(crate) fn new(sealed: Option<PathBuf>, data_dir: &Path) -> Self {
        CredentialFiles { sealed, restored: data_dir.join(RESTORED_FILE) }
    }

    /// What the operator has yet to take. Deletes it once the operator has sealed credentials itself,
    /// or no longer seals any.
    pub(crate) fn read_restored(&self) -> Result<Option<String>> {
        let restored = files::read_text(&self.restored)?;
        if restored.is_some() && self.sealed.as_ref().is_none_or(|sealed| sealed.exists()) {
            files::remove(&self.restored)?;
            return Ok(None);
        }
        Ok(restored)
    }

    /// Uploads the operator's file unless it is the writer's `last` upload.
    pub(crate) fn upload(
        &self,
        objects: &Objects,
        writer: Writer,
        last: &mut Option<String>,
    ) -> Result<()> {
        let sealed = self.sealed.as_deref().map(files::read_text).transpose()?.flatten();
        if let Some(sealed) = sealed.filter(|sealed| last.as_ref() != Some(sealed)) {
            objects.put_record(writer, &SealedCredentials { sealed: sealed.clone() }, WallMs(0))?;
            *last = Some(sealed);
        }
        Ok(())
    }
}
