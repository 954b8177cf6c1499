//! Finds the entries of Secrets behind a server's files and variables.
//!
//! Sources: `statefulset.yaml` and `scripts-configmap.yaml` of Bitnami's chart.

use super::objects::{SourceKind, SourceRef};
use super::settings::{Server, Settings, key_of_file};
use crate::common::SecretKeyRef;
use k8s_openapi::api::core::v1::{EnvVar, KeyToPath};
use std::collections::BTreeSet;
use std::path::Path;

/// The init container in which Bitnami's chart fills the stores, and its script.
const STORES_CONTAINER: &str = "init-certs";
const STORES_SCRIPT: &str = "/scripts/init-certs.sh";
/// If a Secret has all these entries, that script converts them and ignores any stores beside them.
const PEM_ENTRIES: [&str; 3] = ["tls.key", "tls.crt", "ca.crt"];

/// A Secret in a volume.
struct MountedSecret<'a> {
    name: &'a String,
    /// The entries that the volume shows. `None`: all.
    items: &'a Option<Vec<KeyToPath>>,
}

impl<'a> Server<'a> {
    /// The Secrets that the server reads, and those from which its stores are made.
    pub(super) fn secret_names(self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for server in [self].into_iter().chain(self.stores_container()) {
            let variables = server.container.env.iter().flatten();
            names.extend(variables.filter_map(entry_in).map(|entry| entry.name));
            for mount in server.container.volume_mounts.iter().flatten() {
                names.extend(
                    server.secrets_in(&mount.name).iter().map(|secret| secret.name.clone()),
                );
            }
        }
        names
    }

    /// The entry with the value of one of Bitnami's variables. `NAME_FILE` names a file with the
    /// value, and takes precedence.
    pub(super) fn entry_of_variable(self, name: &str) -> Option<SecretKeyRef> {
        let file = self.definition_of(&format!("{name}_FILE"));
        match file.and_then(|variable| variable.value.as_ref()) {
            Some(path) => self.entry_of_file(path),
            None => self.definition_of(name).and_then(entry_in).filter(|entry| self.exists(entry)),
        }
    }

    /// The container's definition of a variable. The last one counts.
    pub(super) fn definition_of(self, name: &str) -> Option<&'a EnvVar> {
        self.container.env.iter().flatten().rfind(|variable| variable.name == name)
    }

    /// The entry that a file shows. If several Secrets of a volume have it, the last one counts.
    pub(super) fn entry_of_file(self, path: &str) -> Option<SecretKeyRef> {
        let (mount, file) = self.mount_of(path)?;
        self.secrets_in(&mount.name).iter().rev().find_map(|secret| {
            let key = key_of_file(secret.items, &file)?;
            let entry = SecretKeyRef { name: secret.name.clone(), key: Some(key.to_owned()) };
            self.exists(&entry).then_some(entry)
        })
    }

    /// The entry with the store at `location`. Without a key, the store is made of [`PEM_ENTRIES`].
    pub(super) fn entry_of_store(self, location: &str) -> Option<SecretKeyRef> {
        if let Some(entry) = self.entry_of_file(location) {
            return Some(entry);
        }

        // The init container makes `…/certs/client/FILE` of the Secret in `/certs/client`.
        let init = self.stores_container()?;
        let directory = Path::new(location).parent()?.file_name()?.to_str()?;
        let pem = PEM_ENTRIES.map(|file| init.entry_of_file(&format!("/certs/{directory}/{file}")));
        if let [Some(key), Some(_), Some(_)] = pem {
            return Some(SecretKeyRef { name: key.name, key: None });
        }

        let script = init.file(STORES_SCRIPT, &mut Settings::default())?;
        script.lines().find_map(|line| {
            let words = Vec::from_iter(line.split_whitespace().map(|word| word.trim_matches('"')));
            match words[..] {
                ["cp", from, to] if to == location => init.entry_of_file(from),
                _ => None,
            }
        })
    }

    /// The init container [`STORES_CONTAINER`] of the same pod, if there is one.
    fn stores_container(self) -> Option<Self> {
        let mut containers = self.pod.init_containers.iter().flatten();
        let container = containers.find(|container| container.name == STORES_CONTAINER)?;
        Some(Self { container, ..self })
    }

    /// The Secrets that the pod's volume of this name shows, directly or as a projected volume.
    fn secrets_in(self, volume: &str) -> Vec<MountedSecret<'a>> {
        let Some(volume) = self.pod.volumes.iter().flatten().find(|found| found.name == volume)
        else {
            return Vec::new();
        };
        let direct = volume.secret.iter().filter_map(|secret| {
            Some(MountedSecret { name: secret.secret_name.as_ref()?, items: &secret.items })
        });
        let sources = volume.projected.iter().flat_map(|projected| &projected.sources).flatten();
        let projected = sources.filter_map(|source| {
            let secret = source.secret.as_ref()?;
            Some(MountedSecret { name: &secret.name, items: &secret.items })
        });
        direct.chain(projected).collect()
    }

    /// Whether the source has the entry's Secret, and that Secret has the entry's key.
    fn exists(self, entry: &SecretKeyRef) -> bool {
        let secret = self.objects.get(&SourceRef(SourceKind::Secret, entry.name.clone()));
        secret
            .zip(entry.key.as_ref())
            .is_some_and(|(secret, key)| secret.json["data"][key].is_string())
    }
}

/// The entry that a variable takes its value from.
fn entry_in(variable: &EnvVar) -> Option<SecretKeyRef> {
    let selector = variable.value_from.as_ref()?.secret_key_ref.as_ref()?;
    Some(SecretKeyRef { name: selector.name.clone(), key: Some(selector.key.clone()) })
}
