//! How a pod reaches archives: volumes, keys of zoo.cfg, and arguments of `init`.

use crate::crd::backup::ArchiveLocation;
use crate::spec::{EffectiveCluster, ValidBackup, ValidRestore};
use k8s_openapi::api::core::v1::{
    Container, PersistentVolumeClaimVolumeSource, SecretVolumeSource, Volume, VolumeMount,
};
use std::fmt::Display;

/// The prefixes of the volumes' names. Each volume is mounted at `/<name>`.
const DESTINATION: &str = "archive";
const SOURCE: &str = "restore";

/// The settings of a location: key of zoo.cfg, option of `init`, and value.
fn settings(
    prefix: &str,
    location: &ArchiveLocation,
) -> impl Iterator<Item = (&'static str, &'static str, String)> {
    let location = location.clone();
    let url = location.url.or_else(|| Some(format!("file:///{prefix}")));
    let credentials = location.credentials_secret_ref.map(|_| format!("/{prefix}-credentials"));
    let key_file = location
        .encryption_key_secret_ref
        .map(|secret| format!("/{prefix}-key/{}", secret.key.as_deref().unwrap_or("key")));
    [
        ("url", "from", url),
        ("endpoint", "endpoint", location.endpoint),
        ("region", "region", location.region),
        ("credentialsDir", "credentials-dir", credentials),
        ("encryptionKeyFile", "encryption-key-file", key_file),
    ]
    .into_iter()
    .filter_map(|(key, option, value)| Some((key, option, value?)))
}

pub(super) fn write_settings(backup: &ValidBackup, mut line: impl FnMut(&str, &dyn Display)) {
    for (key, _, value) in settings(DESTINATION, &backup.destination) {
        line(&format!("archive.{key}"), &value);
    }
    line("archive.retainDays", &backup.retain_days);
    line("archive.retainCount", &backup.retain_count);
    // The operator chooses the member that archives.
    line("archive.standby", &true);
}

/// Gives `init` the archive to restore, and the server the archive to write. Returns their volumes.
pub(super) fn attach(
    cluster: &EffectiveCluster,
    init: &mut Container,
    server: &mut Container,
) -> Vec<Volume> {
    let mut volumes = Vec::new();
    if let Some(ValidRestore { archive, at, keeps_versions }) = &cluster.restore_from {
        let command = init.command.get_or_insert_default();
        for (_, option, value) in settings(SOURCE, archive) {
            command.push(format!("--restore-{option}={value}"));
        }
        command.push(format!("--restore-at={at}"));
        command.extend(keeps_versions.then(|| "--restore-keep-versions".to_owned()));
        volumes.extend(mount(SOURCE, archive, init));
    }
    if let Some(backup) = &cluster.backup {
        volumes.extend(mount(DESTINATION, &backup.destination, server));
        // A new ensemble checks whether its archive has data.
        mount(DESTINATION, &backup.destination, init);
    }

    let command = init.command.get_or_insert_default();
    if cluster.restores_if_present() {
        command.push("--restore-if-present".to_owned());
    }
    if cluster.restore_from.is_some() || cluster.backup.is_some() {
        command.push("--restore-report=/dev/termination-log".to_owned());
    }
    volumes
}

fn mount(prefix: &str, location: &ArchiveLocation, container: &mut Container) -> Vec<Volume> {
    let secret = |suffix: &str, name: Option<&String>| {
        name.map(|name| Volume {
            name: format!("{prefix}-{suffix}"),
            secret: Some(SecretVolumeSource {
                secret_name: Some(name.clone()),
                // A missing Secret must not keep a member from starting.
                optional: Some(true),
                ..Default::default()
            }),
            ..Default::default()
        })
    };
    let claim = location.volume_claim_ref.clone().map(|claim| Volume {
        name: prefix.to_owned(),
        persistent_volume_claim: Some(PersistentVolumeClaimVolumeSource {
            claim_name: claim.name,
            read_only: None,
        }),
        ..Default::default()
    });
    let volumes: Vec<Volume> = claim
        .into_iter()
        .chain(secret("credentials", location.credentials_secret_ref.as_ref().map(|it| &it.name)))
        .chain(secret("key", location.encryption_key_secret_ref.as_ref().map(|it| &it.name)))
        .collect();
    let mounts = container.volume_mounts.get_or_insert_default();
    mounts.extend(volumes.iter().map(|volume| VolumeMount {
        name: volume.name.clone(),
        mount_path: format!("/{}", volume.name),
        read_only: (volume.name != DESTINATION).then_some(true),
        ..Default::default()
    }));
    volumes
}
