//! Checks of a running ensemble.

use super::facts::{Disk, EnsembleFacts, MemberFacts};
use super::report::Severity::{self, Error, Warning};
use super::report::{Check, DoctorReport};
use super::{checks, memory, slowness};
use crate::text::format_bytes;
use jiff::Timestamp;
use std::collections::{BTreeMap, BTreeSet};
use zk_admin_api::member::{CertificateReports, MemberState};
use zk_admin_api::usage::{Client, Counts};
use zk_protocol::ids::ServerId;
use zk_protocol::moment::format_time;

pub(crate) const LAG_MS_MAX: u64 = 2000;
const CLOCK_SKEW_MS_MAX: i64 = 1000;
/// Less than the 30 days at which cert-manager and ACME clients usually renew.
pub const CERTIFICATE_DAYS_MIN: i64 = 14;
const WATCH_PERCENT_MAX: u64 = 80;
/// With fewer connections or less load, it is normal that one client causes most of it.
const DOMINATED_CONNECTIONS_MIN: usize = 5;
const DOMINANT_REQUESTS_PER_SECOND_MIN: u64 = 100;
const DOMINANT_BYTES_PER_SECOND_MIN: u64 = 1 << 20;
const HOUR_MS: u64 = 3_600_000;
const NEEDS_ALL_MEMBERS: &str = "This check needs the other members: list all of them in --admin.";

/// The thresholds that depend on the hardware and on the owner's needs.
#[derive(clap::Args)]
pub(super) struct Thresholds {
    /// Warn if the slowest 5 % of a member's recent fsyncs took longer, or half of its
    /// acknowledgements four times as long.
    #[arg(long, value_name = "MS", default_value_t = Thresholds::DEFAULT.max_fsync_ms)]
    pub(super) max_fsync_ms: u32,
    /// Warn if no backup was downloaded for this long.
    #[arg(long, value_name = "HOURS", default_value_t = Thresholds::DEFAULT.max_backup_age_hours)]
    max_backup_age_hours: u64,
}

impl Thresholds {
    pub(super) const DEFAULT: Self = Self { max_fsync_ms: 50, max_backup_age_hours: 48 };
}

/// Runs all checks of a running ensemble, and adds their findings to `report`.
pub(super) fn check(facts: &EnsembleFacts, thresholds: &Thresholds, report: &mut DoctorReport) {
    availability(facts, report);
    split_brain(&facts.members, report);
    for member in &facts.members {
        check_own_state(member, facts.now, report);
        lag(member, &facts.members, report);
        data(member, report);
        watches(member, report);
        timeouts(member, report);
    }
    memory::check(facts, report);
    slowness::check(&facts.members, thresholds.max_fsync_ms, report);
    access(&facts.members, report);
    clocks(&facts.members, report);
    load(&facts.members, report);
    settings(&facts.members, report);
    if let Some(nodes) = report.require(Check::LargeNodes, &facts.largest_nodes) {
        checks::large_nodes(nodes, report);
    }
    // A member that does not serve may have an old configuration.
    if let Some(member) = facts.members.iter().max_by_key(|member| member.status.serving) {
        let voters = &member.status.voters;
        checks::size("The ensemble", voters.len() as u64, report);
        placement(&facts.members, voters, report);
    }
    backups(facts, thresholds, report);
}

/// The checks that also apply to a server without a vote and without clients.
pub(super) fn check_own_state(member: &MemberFacts, now: Timestamp, report: &mut DoctorReport) {
    dns(member, report);
    disk_space(member, report);
    disk_status(member, report);
    certificates(member, now, report);
}

/// Reports a missing quorum, and members that do not answer, do not serve, or are not connected to
/// the leader.
fn availability(facts: &EnsembleFacts, report: &mut DoctorReport) {
    let statuses = || facts.members.iter().map(|member| &member.status);
    if statuses().any(|status| status.state == MemberState::Looking)
        && !statuses().any(|status| status.serving)
    {
        report.add(
            Error,
            Check::Quorum,
            "No member that answers has a quorum, so clients can't write.".to_owned(),
            "Start a majority of the voters, and let them reach each other's quorum and election \
             ports. Don't delete any data.",
        );
    }
    for error in &facts.unreachable {
        report.add(
            Error,
            Check::Members,
            format!("A member does not answer: {error}"),
            "Check that the member runs, and then its log and the address of its AdminServer. \
             Restart no other member until it is back.",
        );
    }
    for MemberFacts { name, status, .. } in
        facts.members.iter().filter(|member| !member.status.serving)
    {
        let reason = status.fault.as_deref().unwrap_or(match status.state.known() {
            Some(MemberState::Looking) => "it has no leader",
            Some(MemberState::Starting) => "it is reading its disk",
            _ => "it is synchronising",
        });
        report.add(
            Error,
            Check::Members,
            format!("{name} does not serve clients: {reason}."),
            "If this lasts, read the member's log. Restart no other member until it serves.",
        );
    }
    let Some(leader) =
        statuses().find(|status| status.serving && status.state == MemberState::Leading)
    else {
        if has_unasked_voters(facts) {
            report.skip(Check::Members, NEEDS_ALL_MEMBERS);
            report.skip(Check::Lag, NEEDS_ALL_MEMBERS);
        }
        return;
    };
    let mut missing = leader.voters.clone();
    missing.retain(|id| statuses().all(|status| status.server_id != *id));
    missing.retain(|id| leader.learners.iter().all(|learner| learner.id != *id));
    // Otherwise they are reported above, by their addresses.
    if missing.len() > facts.unreachable.len() {
        for id in missing {
            report.add(
                Error,
                Check::Members,
                format!("server.{id} is not connected to the leader."),
                "Start the member, and let it reach the leader's quorum port.",
            );
        }
    }
}

/// Whether some voters have neither answered nor failed to answer.
fn has_unasked_voters(facts: &EnsembleFacts) -> bool {
    let statuses = || facts.members.iter().map(|member| &member.status);
    let is_missing = |id: &&ServerId| statuses().all(|status| status.server_id != **id);
    statuses().any(|status| {
        status.serving && status.voters.iter().filter(is_missing).count() > facts.unreachable.len()
    })
}

/// Reports the settings that the data needs, but that a member lacks.
fn settings(members: &[MemberFacts], report: &mut DoctorReport) {
    for setting in
        BTreeSet::from_iter(members.iter().flat_map(|member| &member.status.settings.missing))
    {
        report.add(
            Warning,
            Check::Settings,
            format!("The data needs {setting}."),
            "Set it in the zoo.cfg of all members, or in spec.config, spec.auth or spec.tls. A restore \
             brings back no settings.",
        );
    }
}

/// Reports if more than one serving member leads or runs standalone.
fn split_brain(members: &[MemberFacts], report: &mut DoctorReport) {
    let is_leader = |state| matches!(state, Some(MemberState::Leading | MemberState::Standalone));
    let leaders: Vec<_> = members
        .iter()
        .filter(|member| member.status.serving && is_leader(member.status.state.known()))
        .map(|member| member.name.as_str())
        .collect();
    if leaders.len() > 1 {
        report.add(Error, Check::Quorum,
            format!("Several servers lead or run standalone: {}.", leaders.join(", ")),
            "If this lasts, they are not one ensemble, and their data differs. Check the addresses and \
             the server.N lines. A server must be empty before it joins another ensemble.",
        );
    }
}

/// Reports the signs of damage in a member's metrics: digest mismatches, failed snapshots and
/// damaged files.
fn data(member: &MemberFacts, report: &mut DoctorReport) {
    let monitor = report.require(Check::Damage, &member.monitor);
    let count = |metric: &str| monitor?[metric].as_u64().filter(|count| *count > 0);
    let name = &member.name;
    if let Some(count) = count("digest_mismatches_count") {
        report.add(Error, Check::Damage,
            format!("The data of {name} has differed from its leader's. Transactions with another digest: {count}."),
            "Delete nothing yet: the leader's data may be the wrong one. Follow the steps for the \
             alert ZooKeeperDataDiffers in the documentation.",
        );
    }
    if let Some(count) = count("snapshot_error_count") {
        report.add(
            Warning,
            Check::Damage,
            format!("Snapshots that {name} could not write since its start: {count}."),
            "The member's log has the error. Without new snapshots, its transaction logs fill the disk.",
        );
    }
    if count("disk_damaged_files").is_some()
        && member.status.disk.as_ref().is_none_or(|disk| disk.last_damage.is_none())
    {
        let problem = format!("{name} found damaged or missing files when it read its disk.");
        report.add(
            Warning,
            Check::Damage,
            problem,
            "The member's log names them. Check the disk's hardware.",
        );
    }
}

fn dns(member: &MemberFacts, report: &mut DoctorReport) {
    let diagnostics = report.require(Check::Dns, &member.diagnostics);
    for lookup in diagnostics.iter().flat_map(|page| &page.lookups) {
        if let Some(problem) = &lookup.problem {
            report.add(Warning, Check::Dns,
                format!("{} can't resolve {}: {problem}.", member.name, lookup.host),
                "Members need these names to reconnect. Check the DNS server and the server.N lines. \
                 On Kubernetes, a pod's name resolves only while the pod has an address.",
            );
        }
    }
}

/// Reports each learner that is more than [`LAG_MS_MAX`] behind `leader`. Finds nothing for a
/// member without learners.
fn lag(leader: &MemberFacts, members: &[MemberFacts], report: &mut DoctorReport) {
    let Some(monitor) = report.require(Check::Lag, &leader.monitor) else {
        return;
    };
    for id in leader.status.learners.iter().map(|learner| learner.id) {
        if let Some(ms) = monitor[format!("{id}_learner_lag_ms")].as_f64()
            && ms > LAG_MS_MAX as f64
        {
            let learner = members.iter().find(|member| member.status.server_id == id);
            let name = learner.map_or(format!("server.{id}"), |member| member.name.clone());
            report.add(Warning, Check::Lag,
                format!("{name} is {:.1} s behind the leader.", ms / 1000.0),
                "Check the member's disk, CPU and network. The leader disconnects it after syncLimit.",
            );
        }
    }
}

fn disk_space(member: &MemberFacts, report: &mut DoctorReport) {
    let monitor = report.require(Check::DiskSpace, &member.monitor);
    let disks = ["data", "log"].iter().filter_map(|dir| {
        Some(Disk {
            name: format!("The {dir} disk of {}", member.name),
            free_bytes: monitor?[format!("{dir}_disk_free_bytes")].as_u64()?,
            size_bytes: monitor?[format!("{dir}_disk_size_bytes")].as_u64()?,
        })
    });
    checks::disk_space(&disks.collect::<Vec<_>>(), report);
}

/// Reports what a member says about its disks: refused writes, a forecast that they fill up, logs
/// deleted for space, and damaged files.
fn disk_status(member: &MemberFacts, report: &mut DoctorReport) {
    let (name, Some(disk)) = (&member.name, &member.status.disk) else {
        return;
    };
    let enlarge = "Enlarge the disks (spec.storage), or delete nodes.";
    if disk.refusing_writes {
        let problem = format!("{name} refuses writes that add data: disks are almost full.");
        report.add(Error, Check::DiskSpace, problem, enlarge);
    } else if let Some(time) = disk.full_at.map(format_time) {
        let problem = format!("At its present growth, a disk of {name} will be full at {time}.");
        report.add(Warning, Check::DiskSpace, problem, enlarge);
    }
    if disk.undo_shortened {
        let problem = format!(
            "{name} has deleted logs for space, so undo reaches less far than autopurge.retainHours."
        );
        let advice = "Enlarge the disks (spec.storage), or limit the writers that `top` shows.";
        report.add(Warning, Check::DiskSpace, problem, advice);
    }
    if let Some(damage) = &disk.last_damage {
        let (problem, is_repaired) = (&damage.problem, damage.repaired);
        let verb = if is_repaired { "replaced" } else { "has" };
        report.add(
            Severity::error_if(!is_repaired),
            Check::Damage,
            format!("{name} {verb} a damaged file: {problem}."),
            "Check the disk's hardware, and any script that deletes old files.",
        );
    }
}

/// Reports a member's certificates that have expired, expire soon, or can't be reloaded.
fn certificates(member: &MemberFacts, now: Timestamp, report: &mut DoctorReport) {
    let CertificateReports { clients, members } = &member.status.certificates;
    for (peers, certificate) in [("clients", clients), ("members", members)] {
        let Some(certificate) = certificate else {
            continue;
        };
        let name = format!("The certificate of {} for {peers}", member.name);
        if certificate.expires < now.as_second() + CERTIFICATE_DAYS_MIN * 86_400 {
            let end = Timestamp::from_second(certificate.expires).unwrap_or_default();
            let verb = if end < now { "expired" } else { "expires" };
            report.add(
                Severity::error_if(end < now),
                Check::Certificates,
                format!("{name} {verb} on {}.", end.strftime("%F at %R UTC")),
                "Renew the certificate. On Kubernetes, the status says who should have \
                 renewed it.",
            );
        }
        if let Some(problem) = &certificate.problem {
            report.add(Warning, Check::Certificates,
                format!("{name} can't be reloaded: {problem}."),
                "Repair the files before the member restarts. Until then, it uses the previous ones.",
            );
        }
    }
}

/// Reports an unprotected root node, and four-letter words that reveal other teams' paths or
/// sessions.
fn access(members: &[MemberFacts], report: &mut DoctorReport) {
    // A member that does not serve may have an empty tree.
    let serving = members.iter().filter(|member| member.status.serving);
    let pages: Vec<_> =
        serving.filter_map(|member| report.require(Check::Access, &member.diagnostics)).collect();
    if pages.iter().any(|page| page.is_root_unprotected) {
        checks::unprotected_root("the ensemble", report);
    }
    let words: BTreeSet<_> = pages.iter().flat_map(|page| page.revealing_words.clone()).collect();
    if !words.is_empty() {
        let words = Vec::from_iter(words).join(", ");
        report.add(
            Warning,
            Check::Access,
            format!("The ensemble is shared, and anybody can list all teams' paths or sessions: {words}."),
            "Remove these four-letter words from 4lw.commands.whitelist. The AdminServer has the same commands.",
        );
    }
}

/// Warns if a member has granted shorter session timeouts than its clients requested.
fn timeouts(member: &MemberFacts, report: &mut DoctorReport) {
    if member.status.serving
        && let Some(page) = report.require(Check::Timeouts, &member.diagnostics)
        && let Some(cut) = page.cut_timeouts
    {
        let problem = format!(
            "{} has cut the session timeout of {} of its clients, such as from {} ms to {} ms.",
            member.name, cut.clients, cut.requested_ms, cut.granted_ms
        );
        let advice = "Raise maxSessionTimeout, or lower the clients' timeout. Their sessions expire \
                      sooner than they expect.";
        report.add(Warning, Check::Timeouts, problem, advice);
    }
}

/// Warns if a member's watches take more than [`WATCH_PERCENT_MAX`] percent of their memory limit.
fn watches(member: &MemberFacts, report: &mut DoctorReport) {
    if let Some(monitor) = report.require(Check::Watches, &member.monitor)
        && let Some(used) = monitor["watch_memory_bytes"].as_u64()
        && let Some(limit) = monitor["watch_memory_limit_bytes"].as_u64()
        && used > limit / 100 * WATCH_PERCENT_MAX
    {
        let (used, limit) = (format_bytes(used), format_bytes(limit));
        report.add(
            Warning,
            Check::Watches,
            format!(
                "{} has {} watches, which take {used}. It refuses new ones at {limit}.",
                member.name, monitor["watch_count"]
            ),
            "Find the clients that set them. Replace many watches by one recursive watch, or \
             raise watchMaxBytes.",
        );
    }
}

/// Warns if two members' clocks differ by [`CLOCK_SKEW_MS_MAX`] or more. Reports only a difference
/// that no delay of the requests can explain.
fn clocks(members: &[MemberFacts], report: &mut DoctorReport) {
    // Bounds of how far each clock is ahead of this machine's.
    let (mut lower_ms, mut upper_ms) = (Vec::new(), Vec::new());
    for member in members {
        if let Some(page) = report.require(Check::Clocks, &member.diagnostics) {
            let (before_ms, after_ms) = member.request_ms;
            lower_ms.push((page.answered_ms.saturating_sub(after_ms), &member.name));
            upper_ms.push((page.received_ms.saturating_sub(before_ms), &member.name));
        }
    }
    if let (Some((lower, ahead)), Some((upper, behind))) =
        (lower_ms.iter().max(), upper_ms.iter().min())
        && let skew_ms @ CLOCK_SKEW_MS_MAX.. = lower.saturating_sub(*upper)
    {
        report.add(Warning, Check::Clocks,
            format!("The clock of {ahead} is at least {} s ahead of the clock of {behind}.", skew_ms / 1000),
            "Synchronise the clocks with NTP. TTL nodes, the times of nodes and certificates depend on \
             them.",
        );
    }
}

/// Reports clients that exceed a limit, or that cause more than half of a considerable load.
fn load(members: &[MemberFacts], report: &mut DoctorReport) {
    let pages = members.iter().filter_map(|member| report.require(Check::Load, &member.usage));
    let pages: Vec<_> = pages.collect();
    let mut total = Counts::default();
    for page in &pages {
        total.add(page.total, 1);
    }
    let connections: usize = members.iter().map(|member| member.status.connections).sum();
    for page in pages {
        let seconds = page.seconds.max(1);
        for client in &page.clients {
            let Client { address, session, user } = &client.key;
            let name = format!("The client {address} (session {session}, {user})");
            let Counts { requests, bytes, limited, .. } = client.counts;
            let measures = [
                ("requests", requests, total.requests, DOMINANT_REQUESTS_PER_SECOND_MIN),
                ("bytes", bytes, total.bytes, DOMINANT_BYTES_PER_SECOND_MIN),
            ];
            let dominant = measures
                .into_iter()
                .find(|(_, own, all, rate_min)| *own > all / 2 && own / seconds >= *rate_min);
            if limited > 0 {
                report.add(Warning, Check::Load,
                    format!("{name} exceeds a limit or quota. Requests delayed or refused in the last {seconds} s: {limited}."),
                    "Fix the client, or raise its limit or quota.",
                );
            } else if let Some((unit, own, all, _)) = dominant
                && connections >= DOMINATED_CONNECTIONS_MIN
            {
                let (percent, rate) = (own.saturating_mul(100) / all.max(own), own / seconds);
                report.add(Warning, Check::Load,
                    format!("{name} causes {percent} % of all {unit}, {rate} per second."),
                    "Look at the busiest paths. If the load is not intended, fix the client, or limit \
                     it with limit.NAME.requestsPerSecond or limit.NAME.bytesPerSecond.",
                );
            }
        }
    }
}

/// Reports voters that share a machine: the same Kubernetes node, or else the same boot id.
fn placement(members: &[MemberFacts], voters: &[ServerId], report: &mut DoctorReport) {
    let mut by_machine = BTreeMap::<_, Vec<_>>::new();
    for member in members.iter().filter(|member| voters.contains(&member.status.server_id)) {
        let boot_id = || report.require(Check::Placement, &member.diagnostics)?.boot_id.as_ref();
        if let Some(machine) = member.node.as_ref().or_else(boot_id) {
            by_machine.entry(machine).or_default().push(member);
        }
    }
    for together in by_machine.values().filter(|together| together.len() > 1) {
        let names: Vec<_> = together.iter().map(|member| member.name.as_str()).collect();
        let machine = together[0]
            .node
            .as_ref()
            .map_or("one machine".to_owned(), |node| format!("the node {node}"));
        report.add(
            Warning,
            Check::Placement,
            format!(
                "{} of {} voters run on {machine} and fail together: {}.",
                names.len(),
                voters.len(),
                names.join(", ")
            ),
            "Give each voter its own machine. On Kubernetes, require a podAntiAffinity in \
             spec.pod.affinity.",
        );
    }
}

/// Reports the archive's errors, lag and gaps, and an ensemble in which no member archives.
pub(super) fn archive(facts: &EnsembleFacts, report: &mut DoctorReport) {
    let mut add =
        |severity, text: String, advice| report.add(severity, Check::Backups, text, advice);
    let mut has_archiver = false;
    for MemberFacts { name, status, .. } in &facts.members {
        let Some(archive) = status.archive.as_ref().filter(|archive| archive.active) else {
            continue;
        };
        has_archiver = true;
        let lag = archive.lag_seconds.unwrap_or_default();
        if let Some(error) = archive.error.as_ref().map(|error| &error.message) {
            add(
                Error,
                format!("{name} can't archive: {error}."),
                "Remove the cause. The member then continues by itself.",
            );
        } else if archive.lags() {
            add(
                Warning,
                format!("The archive is {lag:.0} s behind {name}."),
                "Check the member's CPU limit and its network to the storage.",
            );
        }
        if let Some(error) = archive.verification.as_ref().and_then(|check| check.error.as_ref()) {
            add(
                Error,
                format!("The archive's verification failed: {error}."),
                "Check the storage. After damage, the member uploads a new snapshot by itself.",
            );
        }
        if let Some(fork) = &archive.fork {
            add(
                Error,
                format!("Nothing expires, and `latest` may be refused: {fork}."),
                "Give the other ensemble another URL, and then run `archive choose`.",
            );
        }
        if let Some(error) = &archive.drill_error {
            add(
                Error,
                format!("The archive's last drill failed: {error}."),
                "Run `archive verify` to see what is damaged. Then take a backup, and drill again.",
            );
        }
        if let Some(error) = &archive.expiry_error {
            add(
                Warning,
                format!("Expired objects stay in the archive: {error}."),
                "Allow deletions, keep the objects out of cold storage, and raise \
                 archive.retainDays above the bucket's retention lock.",
            );
        }
        for gap in &archive.gaps {
            let [from, until] = [gap.from.time, gap.until.time].map(format_time);
            add(
                Warning,
                format!("The archive has a gap between {from} and {until}."),
                "Only moments outside the gap can be restored. The members' logs name its cause.",
            );
        }
    }
    if !has_archiver && has_unasked_voters(facts) {
        report.skip(Check::Backups, NEEDS_ALL_MEMBERS);
    } else if !has_archiver && facts.unreachable.is_empty() {
        add(
            Error,
            "No member archives: all are standbys.".into(),
            "Check that the operator runs, or POST /commands/archive?active=true to one member.",
        );
    }
}

/// Checks the archive, if there is one. Otherwise warns if no backup was downloaded recently.
/// Members remember downloads only while they run, so that warning needs an answer from each
/// member.
fn backups(facts: &EnsembleFacts, thresholds: &Thresholds, report: &mut DoctorReport) {
    if facts.members.iter().any(|member| member.status.archive.is_some()) {
        return archive(facts, report);
    }
    let hours = facts.members.iter().map(|member| {
        Some(report.require(Check::Backups, &member.diagnostics)?.without_backup_ms / HOUR_MS)
    });
    // `None` is the minimum, so one member without an answer skips the warning.
    if let Some(hours) = hours.min().flatten()
        && hours >= thresholds.max_backup_age_hours
        && facts.unreachable.is_empty()
    {
        if has_unasked_voters(facts) {
            return report.skip(Check::Backups, NEEDS_ALL_MEMBERS);
        }
        report.add(
            Warning,
            Check::Backups,
            format!("No backup was downloaded from these members in the last {hours} hours."),
            "Set spec.backup or archive.url. If you copy files or volumes instead, add \
             --skip backups.",
        );
    }
}

#[cfg(test)]
mod tests {
    use super::super::facts::SkipReason;
    use super::*;
    use zk_admin_api::usage::{Entry, UsageReport};

    fn problems(check: impl FnOnce(&mut DoctorReport)) -> String {
        let mut report = DoctorReport::default();
        check(&mut report);
        report.findings.into_iter().map(|finding| finding.problem).collect()
    }

    #[test]
    fn a_slow_request_is_not_reported_as_clock_skew() {
        let found = |request_ms| {
            problems(|report| {
                clocks(
                    &[
                        MemberFacts::for_tests(1),
                        MemberFacts { request_ms, ..MemberFacts::for_tests(2) },
                    ],
                    report,
                )
            })
        };
        assert_eq!(found((0, 30_000)) + &found((-30_000, 0)), "");
        assert!(found((2_000, 30_000)).contains("demo-1 is at least 2 s ahead"));
    }

    #[test]
    fn voters_on_one_node_are_reported_and_observers_are_not() {
        let members = [(1, "a"), (2, "b"), (3, "c"), (4, "a")].map(|(id, node)| MemberFacts {
            node: Some(node.to_owned()),
            ..MemberFacts::for_tests(id)
        });
        let found = |voters: [i64; 3]| {
            problems(|report| placement(&members, &voters.map(ServerId), report))
        };
        assert_eq!(found([1, 2, 3]), "");
        assert_eq!(
            found([1, 2, 4]),
            "2 of 3 voters run on the node a and fail together: demo-1, demo-4."
        );
    }

    #[test]
    fn a_client_dominates_only_with_most_of_a_high_load_among_several_clients() {
        let found = |connections, requests, bytes, equal_clients| {
            let counts = Counts { requests, bytes, ..Counts::default() };
            let key = Client {
                address: ([10, 0, 0, 1], 1).into(),
                session: "0x1".into(),
                user: "sasl:a".into(),
            };
            let mut page = UsageReport {
                seconds: 60,
                clients: vec![Entry { key, counts }],
                ..UsageReport::default()
            };
            page.total.add(counts, equal_clients);
            let mut member = MemberFacts::for_tests(1);
            (member.usage, member.status.connections) = (Ok(page), connections);
            problems(|report| load(&[member], report))
        };
        assert!(found(5, 6000, 0, 1).ends_with("100 % of all requests, 100 per second."));
        assert!(found(5, 60, 60 << 20, 1).contains("100 % of all bytes"));
        assert_eq!([found(4, 6000, 0, 1), found(5, 5999, 0, 1), found(5, 6000, 0, 2)], [""; 3]);
    }

    #[test]
    fn wrong_digests_failed_snapshots_and_damage_at_the_start_are_reported() {
        let found = |metric: &str, count: u64| {
            let mut member = MemberFacts::for_tests(1);
            member.monitor = Ok(serde_json::json!({metric: count}));
            problems(|report| data(&member, report))
        };
        assert_eq!(found("digest_mismatches_count", 0), "");
        assert!(found("digest_mismatches_count", 1).contains("has differed"));
        assert!(found("snapshot_error_count", 1).contains("could not write"));
        assert!(found("disk_damaged_files", 1).contains("found damaged"));
    }

    #[test]
    fn a_missing_download_is_reported_only_if_all_voters_were_asked() {
        let found = |voters: &[i64]| {
            let mut member = MemberFacts::for_tests(1);
            (member.status.serving, member.status.voters) =
                (true, voters.iter().copied().map(ServerId).collect());
            let facts = EnsembleFacts {
                members: vec![member],
                unreachable: Vec::new(),
                largest_nodes: Err(SkipReason(String::new())),
                writers: BTreeMap::new(),
                now: Timestamp::UNIX_EPOCH,
            };
            let thresholds = Thresholds { max_fsync_ms: 50, max_backup_age_hours: 0 };
            problems(|report| backups(&facts, &thresholds, report))
        };
        assert!(found(&[1]).starts_with("No backup"));
        assert_eq!(found(&[1, 2, 3]), "");
    }
}
