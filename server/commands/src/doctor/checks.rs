//! The checks of a data directory, and those that several subjects share.

use super::facts::{ConfigFacts, DirectoryFacts, Disk};
use super::report::Severity::{self, Error, Warning};
use super::report::{Check, DoctorReport};
use crate::text::format_bytes;
use zk_admin_api::commands::LargestNodes;

const FREE_PERCENT_MIN: u64 = 15;
pub(super) const PROTECT_ROOT: &str = "Require a login (spec.auth.requireAuthentication, or \
    enforce.auth.enabled). Or remove the permission `a` from /, which has no effect with skipACL.";

/// Reports damage, large nodes and a lack of disk space in a server's data directory.
pub(super) fn data_directory(facts: &DirectoryFacts, report: &mut DoctorReport) {
    match &facts.tree {
        Ok(nodes) => large_nodes(nodes, report),
        Err(damage) => report.add(
            Error,
            Check::Damage,
            format!("A server can't load this data: {damage}."),
            "If the server has a dataLogDir, first check that --data-log-dir names that directory, \
             and --data-dir the dataDir. If the error stays and the server still serves, download a \
             snapshot before you stop the server. Restart a member only if the other members have a \
             quorum; the restarted member then copies the leader's data. If no server serves, restore a backup, or see \
             `zabra accept-loss --help`.",
        ),
    }
    if let count @ 1.. = facts.digest_mismatches {
        report.add(
            Error,
            Check::Damage,
            format!("This data differs from its leader's. Transactions with another digest: {count}."),
            "Delete nothing yet. Follow the steps for the alert ZooKeeperDataDiffers in the documentation.",
        );
    }
    for damage in &facts.damaged_snapshots {
        report.add(
            Warning,
            Check::Damage,
            format!("A snapshot is damaged: {damage}."),
            "Don't use the file as a backup. Look for errors of the disk in the kernel's log.",
        );
    }
    if !facts.has_log {
        let reason =
            "The log has no transactions. If the server has a dataLogDir, add --data-log-dir.";
        report.skip(Check::Damage, reason);
    }
    disk_space(&facts.disks, report);
}

/// Reports the warnings that Zabra has for a zoo.cfg, or why it would not start with that file.
pub(super) fn config_file(facts: &ConfigFacts, report: &mut DoctorReport) {
    if let Some(error) = &facts.refusal {
        report.add(
            Error,
            Check::Move,
            format!("Zabra would not start with {}: {error}.", facts.name),
            "Correct that before a move, and check again. If a file is missing here, check on a member's machine.",
        );
    }
    for warning in &facts.warnings {
        let advice = "Before a move, decide whether this matters to your clients.";
        report.add(Warning, Check::Settings, format!("{warning}."), advice);
    }
    if facts.has_tls_clients {
        report.skip(
            Check::Certificates,
            "The clients' own keys are not in these files. Each must be RSA of 2048 to 8192 bits, EC on \
             P-256, P-384 or P-521, or Ed25519. Clients need TLS 1.3, or 1.2 with ECDHE and AES-GCM or ChaCha20.",
        );
    }
    if let Some(directory) = &facts.directory {
        data_directory(directory, report);
    }
}

/// Reports the fullest of a server's disks if less than [`FREE_PERCENT_MIN`] percent of it is free.
/// One finding is enough, because the disks often are the same.
pub(super) fn disk_space(disks: &[Disk], report: &mut DoctorReport) {
    let free_percent = |disk: &Disk| {
        disk.free_bytes.saturating_mul(100).checked_div(disk.size_bytes).unwrap_or(100)
    };
    if let Some(disk) = disks.iter().min_by_key(|disk| free_percent(disk))
        && free_percent(disk) < FREE_PERCENT_MIN
    {
        let (free, size) = (format_bytes(disk.free_bytes), format_bytes(disk.size_bytes));
        report.add(
            Severity::error_if(disk.free_bytes == 0),
            Check::DiskSpace,
            format!(
                "{} has {free} free of {size}. A member with a full disk stops serving.",
                disk.name
            ),
            "Enlarge the disk (spec.storage), or set autopurge.purgeInterval. If uploads to the \
             archive fail, repair the archive: members keep old logs until they are uploaded. \
             `zabra purge` would delete those logs without a backup.",
        );
    }
}

/// Reports nodes whose data or list of children takes more than half of `jute.maxbuffer`.
pub(super) fn large_nodes(nodes: &LargestNodes, report: &mut DoctorReport) {
    let limit = format_bytes(nodes.limit_bytes as u64);
    let is_large = |bytes| bytes > nodes.limit_bytes / 2;
    for node in nodes.by_data.iter().filter(|node| is_large(node.bytes)) {
        let (path, size) = (&node.path, format_bytes(node.bytes as u64));
        report.add(
            Warning,
            Check::LargeNodes,
            format!("{path} has {size} of data. Writes fail above {limit} (jute.maxbuffer)."),
            "Split the data, or store it elsewhere and keep only its address in the node.",
        );
    }
    for node in nodes.by_children.iter().filter(|node| is_large(node.bytes)) {
        let (path, children, size) = (&node.path, node.children, format_bytes(node.bytes as u64));
        report.add(
            Severity::error_if(node.bytes > nodes.limit_bytes),
            Check::LargeNodes,
            format!(
                "{path} has {children} children, whose names take {size}. Java clients can't list \
                 more than {limit} (jute.maxbuffer)."
            ),
            "Delete the children that are no longer used, or spread them over several parents.",
        );
    }
}

pub(super) fn unprotected_root(name: &str, report: &mut DoctorReport) {
    report.add(
        Warning,
        Check::Access,
        format!(
            "Anybody who reaches {name} may replace the access list of /, and lock others out."
        ),
        PROTECT_ROOT,
    );
}

/// Warns about a single voter, and about an even number of voters.
pub(super) fn size(name: &str, voters: u64, report: &mut DoctorReport) {
    let problem = match voters {
        1 => format!("{name} has one voter. Every restart interrupts service."),
        2 => format!("{name} has 2 voters, and stops when either fails."),
        4.. if voters.is_multiple_of(2) => format!(
            "{name} has {voters} voters, which tolerate no more failures than {}.",
            voters - 1
        ),
        _ => return,
    };
    report.add(Warning, Check::Size, problem, "Use 3 or 5 voters (spec.replicas).");
}
