//! Checks `spec.backup` and `spec.restoreFrom`, whose values become part of zoo.cfg and of arguments.

use super::{InvalidSpec, Schedule, ValidCluster, invalid, is_object_name};
use crate::crd::backup::{ArchiveLocation, RestoreFrom};
use crate::crd::rules::{
    ARCHIVE_URL, BACKUP_NEEDS_TLS, DESTINATION_IS_SOURCE, MOMENT, URL_OR_VOLUME_CLAIM,
};
use crate::crd::spec::{MemberTls, ZooKeeperClusterSpec};
use k8s_openapi::jiff::Timestamp;

/// `spec.backup` with all defaults filled in.
#[derive(Clone, Debug)]
pub struct ValidBackup {
    /// Where the archive is written.
    pub destination: ArchiveLocation,
    /// When a snapshot is archived.
    pub schedule: Schedule,
    /// Days for which every moment stays restorable.
    pub retain_days: i32,
    /// Snapshots that are kept, however old they are.
    pub retain_count: i32,
}

impl ValidCluster {
    /// Names the archive of `spec.backup` by all fields whose change begins another archive.
    pub fn destination(&self) -> Option<String> {
        let location = &self.backup.as_ref()?.destination;
        let [url, endpoint, claim] = identity(location);
        let key = location.encryption_key_secret.as_deref();
        let parts = [
            ("", url),
            (" at ", endpoint),
            ("volume claim ", claim),
            (" with the key in Secret ", key),
        ];
        let parts = parts.into_iter().filter_map(|(label, value)| Some([label, value?]));
        Some(parts.flatten().collect())
    }
}

pub(super) fn parse_backup(
    spec: &ZooKeeperClusterSpec,
) -> Result<Option<ValidBackup>, InvalidSpec> {
    let Some(backup) = &spec.backup else {
        return Ok(None);
    };
    check_location("backup.destination", &backup.destination)?;
    if spec.tls.as_ref().and_then(|tls| tls.members) == Some(MemberTls::Disabled) {
        return Err(invalid(BACKUP_NEEDS_TLS));
    }
    if let Some(restore) = &spec.restore_from
        && identity(&restore.archive) == identity(&backup.destination)
    {
        return Err(invalid(DESTINATION_IS_SOURCE));
    }
    let schedule = Schedule::parse(backup.schedule.as_deref().unwrap_or("0 3 * * *"));
    let schedule = schedule.map_err(|error| {
        invalid(format!(
            "write backup.schedule as minute, hour, day, month and weekday, such as \"0 3 * * *\": {error}"
        ))
    })?;
    let retention = backup.retention.clone().unwrap_or_default();
    Ok(Some(ValidBackup {
        destination: backup.destination.clone(),
        schedule,
        retain_days: retention.days.unwrap_or(7),
        retain_count: retention.count.unwrap_or(3),
    }))
}

pub(super) fn parse_restore(
    spec: &ZooKeeperClusterSpec,
) -> Result<Option<RestoreFrom>, InvalidSpec> {
    let Some(restore) = &spec.restore_from else {
        return Ok(None);
    };
    check_location("restoreFrom.archive", &restore.archive)?;
    let is_moment =
        |at: &str| at == "latest" || parse_zxid(at).is_some() || at.parse::<Timestamp>().is_ok();
    if !restore.at.as_deref().is_none_or(is_moment) {
        return Err(invalid(MOMENT));
    }
    Ok(Some(restore.clone()))
}

/// Parses a zxid such as `0x1000004bb`.
pub(crate) fn parse_zxid(text: &str) -> Option<i64> {
    i64::from_str_radix(text.strip_prefix("0x")?, 16).ok()
}

fn identity(location: &ArchiveLocation) -> [Option<&str>; 3] {
    [&location.url, &location.endpoint, &location.volume_claim]
        .map(|part| Some(part.as_ref()?.trim_end_matches('/')))
}

fn check_location(field: &str, location: &ArchiveLocation) -> Result<(), InvalidSpec> {
    let ArchiveLocation {
        url,
        endpoint,
        region,
        credentials_secret,
        encryption_key_secret,
        volume_claim,
    } = location;
    let has_one_store = match volume_claim {
        Some(_) => [url, endpoint, region, credentials_secret] == [&None; 4],
        None => url.is_some(),
    };
    let names = [credentials_secret, encryption_key_secret, volume_claim];
    let problem = if !has_one_store {
        URL_OR_VOLUME_CLAIM
    } else if !url.iter().all(|url| is_url(url, &["s3", "gs", "az"], "._-")) {
        ARCHIVE_URL
    } else if !endpoint.iter().all(|url| is_url(url, &["http", "https"], "._-:[]")) {
        "write endpoint as https://host:port; credentials belong in credentialsSecret"
    } else if !region.iter().all(|region| is_word(region, "._-")) {
        "write region with letters, digits, '.', '_' and '-'"
    } else if !names.into_iter().flatten().all(|name| is_object_name(name)) {
        "write the names of Secrets and volume claims with lower-case letters, digits, '.' and '-'"
    } else {
        return Ok(());
    };
    Err(invalid(format!("{field}: {problem}")))
}

fn is_url(text: &str, schemes: &[&str], punctuation: &str) -> bool {
    text.split_once("://").is_some_and(|(scheme, rest)| {
        let mut segments = rest.strip_suffix('/').unwrap_or(rest).split('/');
        schemes.contains(&scheme) && segments.all(|segment| is_word(segment, punctuation))
    })
}

/// Rejects `.` and `..`, too, which would give one archive several URLs.
fn is_word(text: &str, punctuation: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || punctuation.contains(c);
    !matches!(text, "" | "." | "..") && text.chars().all(is_allowed)
}
