//! Looks at the whole archive from time to time: finds forks and losses, verifies new objects, fills
//! gaps, and deletes what has expired.

use crate::append::{Appender, find_own};
use crate::archiver::{Archiver, Shipped};
use crate::names::{Object, Writer};
use crate::records::{Inventory, RECORDS, RecordName};
use crate::status::Findings;
use crate::{Archive, ArchiveError, Result};
use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};
use tracing::{info, warn};
use zk_os::now;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::Range;

/// Each new snapshot is verified at once.
const VERIFICATION_INTERVAL: Duration = Duration::from_secs(6 * 3600);

/// What a listing of the records shows of other programs.
#[derive(Default, PartialEq)]
struct News {
    writers: BTreeSet<Writer>,
    /// The names of choices and drills.
    others: BTreeSet<String>,
}

impl News {
    fn of(records: &[RecordName]) -> Self {
        let (inventories, others): (Vec<_>, Vec<_>) =
            records.iter().partition(|name| name.is::<Inventory>());
        News {
            writers: inventories.iter().map(|name| name.writer).collect(),
            others: others.iter().map(|name| name.listed.name.clone()).collect(),
        }
    }
}

struct Upkeep<'a> {
    archiver: &'a Archiver,
    /// The writer and the newest snapshot at the last verification.
    verified: Option<(Writer, Option<Object>)>,
    verification_due: Instant,
    /// How many verifications there were.
    count: usize,
    news: News,
    news_due: Instant,
    survey_due: Instant,
    /// A new writer may be a copy, whose history differs only later. So the pause between surveys
    /// begins short, and doubles.
    survey_pause: Duration,
}

/// The loop of the thread for the upkeep. It runs until the process ends.
pub(crate) fn run(archiver: &Archiver) {
    let started = Instant::now();
    let mut upkeep = Upkeep {
        archiver,
        verified: None,
        verification_due: started,
        count: 0,
        news: News::default(),
        news_due: started,
        survey_due: started,
        survey_pause: archiver.heartbeat_interval(),
    };
    loop {
        let shipped = archiver.shipped.lock().clone();
        match shipped.map_or(Ok(false), |shipped| upkeep.run_if_due(&shipped)) {
            // A snapshot may have arrived meanwhile.
            Ok(true) => {}
            Ok(false) => archiver.wait(archiver.interval()),
            Err(error) => {
                warn!(%error, "the verification of the archive failed, and will be repeated");
                archiver.status.lock().verification = Some((now(), Err(error)));
                upkeep.verification_due = Instant::now();
                thread::sleep(archiver.heartbeat_interval());
            }
        }
    }
}

impl Upkeep<'_> {
    /// Returns whether something was due.
    fn run_if_due(&mut self, shipped: &Shipped) -> Result<bool> {
        let archiver = self.archiver;
        let newest = archiver.known.lock().newest_snapshot();
        let mut verifies = self.verified != Some((shipped.writer, newest))
            || Instant::now() >= self.verification_due;
        if !verifies && Instant::now() < self.survey_due && !self.has_news(shipped) {
            return Ok(false);
        }

        let before = archiver.known.lock().begin_survey();
        let mut archive = shipped.open_own_branch()?;
        let news = News::of(&archive.survey.records);
        self.survey_pause = match news.writers == self.news.writers {
            true => (self.survey_pause * 2).min(VERIFICATION_INTERVAL),
            false => archiver.heartbeat_interval(),
        };
        (self.news, self.survey_due) = (news, Instant::now() + self.survey_pause);

        let mut damage = archive.survey.damage.clone();
        let named = self.publish(&archive, &mut damage)?;
        let loss = find_new_loss(&archive, &before);
        verifies |= loss.is_some() || !self.news.writers.contains(&shipped.writer);
        if verifies {
            self.verify(&mut archive, shipped.writer, &named)?;
            // Reported until the next verification, which does not find a loss again.
            let problem = loss.or(damage.into_iter().next());
            problem.iter().for_each(|error| warn!(%error, "a part of the archive can't be read"));
            archiver.status.lock().verification = Some((now(), problem.map_or(Ok(()), Err)));
        }
        if fill_gaps(archiver, &archive)? {
            self.survey_due = Instant::now();
        }
        Ok(true)
    }

    /// Whether another program has begun to write, has recorded something, or has deleted records.
    fn has_news(&mut self, shipped: &Shipped) -> bool {
        if Instant::now() < self.news_due {
            return false;
        }
        self.news_due = Instant::now() + self.archiver.heartbeat_interval();
        // The thread that ships the log reports an outage.
        shipped.objects.list_records(RECORDS).is_ok_and(|records| News::of(&records) != self.news)
    }

    /// Shows the branch in the status. Returns the zxids of its named backups.
    fn publish(&self, archive: &Archive, damage: &mut Vec<ArchiveError>) -> Result<Vec<Zxid>> {
        let survey = &archive.survey;
        let named_backups =
            Vec::from_iter(archive.backups(damage)?.iter().map(|named| named.at.zxid));
        let (drill, drill_error) = survey.last_drills()?;
        let fork = survey.fork_beside(archive.branch());
        let findings = Findings { fork, drill, drill_error, named_backups: named_backups.clone() };

        let earlier = self.archiver.status.lock().findings.replace(findings.clone());
        if let (Some(error), None) = (&findings.fork, earlier.and_then(|earlier| earlier.fork)) {
            warn!(%error, "another history is archived beside this one; nothing expires until a person chooses");
        }
        self.archiver.set_catalog(&archive.catalog);
        Ok(named_backups)
    }

    /// Checks the newest snapshot, the segments since the last verification, and one of the `named`
    /// backups. Records damaged objects. Without any, deletes the expired ones.
    fn verify(&mut self, archive: &mut Archive, writer: Writer, named: &[Zxid]) -> Result<()> {
        let (archiver, catalog) = (self.archiver, &archive.catalog);
        let newest = catalog.snapshots.last().copied();
        let previous = self.verified.and_then(|(_, snapshot)| snapshot);
        let previous = previous.or(catalog.snapshots.iter().nth_back(1).copied()).or(newest);
        let start = previous.min(newest).map_or(Zxid::ZERO, |start| start.last);
        let in_turn =
            self.count.checked_rem(named.len()).and_then(|index| catalog.snapshot_at(named[index]));
        let mut checked = BTreeSet::from_iter(newest.into_iter().chain(in_turn.copied()));
        checked.extend(catalog.segments.iter().filter(|segment| segment.last > start));

        let mut errors = Vec::new();
        archive.check(&Vec::from_iter(checked), &mut |_, _| {}, &mut errors)?;
        let recently = WallMs(now().0 - 2 * archiver.heartbeat_interval().as_millis() as i64);
        let mut expiry = match errors.is_empty() {
            true => archive.find_expired(archiver.retention(), recently),
            false => Ok(None),
        };
        if let Ok(Some(found)) = &expiry
            && Some(found.base) != newest
        {
            let mut of_base = Vec::new();
            archive.check(&[found.base], &mut |_, _| {}, &mut of_base)?;
            match of_base.pop() {
                // An old snapshot may be in cold storage. Each retry would download the newest one again.
                Some(error @ ArchiveError::Storage { .. }) => expiry = Err(error),
                Some(error) => (expiry, errors) = (Ok(None), vec![error]),
                None => {}
            }
        }

        let expired = expiry.as_ref().ok().and_then(Option::as_ref);
        let recorded = archive.record_and_expire(writer, &archiver.origin, expired);
        archiver.set_catalog(&archive.catalog);
        let expiry_error = recorded.and(expiry).err();
        expiry_error
            .iter()
            .for_each(|error| warn!(%error, "expired objects stay until the next verification"));
        archiver.status.lock().expiry_error = expiry_error;

        errors
            .iter()
            .for_each(|error| warn!(%error, "an object of the archive failed its verification"));
        errors.into_iter().next().map_or(Ok(()), Err)?;
        self.verified = Some((writer, newest));
        self.verification_due = Instant::now() + VERIFICATION_INTERVAL;
        self.count += 1;
        Ok(())
    }
}

/// A loss that no archiver has reported yet. `before` could be restored at the last survey. Earlier
/// losses stay in the status as gaps.
fn find_new_loss(archive: &Archive, before: &[Range]) -> Option<ArchiveError> {
    let was_restorable = |gap: &Range| {
        before.iter().any(|range| gap.from.zxid < range.to.zxid && range.from.zxid < gap.to.zxid)
    };
    let mut names = archive.missing.iter().map(Object::name);
    let snapshot = names.find(|name| !archive.inventory.lost.contains(name));
    // A gap that a verification has caused was published with its damaged object.
    let gap = archive.catalog.gaps().into_iter().find(was_restorable);
    let gap = gap.map(|gap| format!("those after {}", gap.from.zxid));
    let all = (archive.catalog.snapshots.is_empty() && !before.is_empty())
        .then(|| "all snapshots".to_owned());

    let lost = snapshot.or(gap).or(all)?;
    Some(ArchiveError::Changed {
        url: archive.survey.url(),
        problem: format!(
            "has lost objects before their expiry, such as {lost}; check the bucket's lifecycle rules"
        ),
    })
}

/// Uploads the transactions of each gap that this member's log covers. Returns whether it has.
fn fill_gaps(archiver: &Archiver, archive: &Archive) -> Result<bool> {
    let (objects, mut has_filled) = (archive.objects(), false);
    for gap in archive.catalog.gaps() {
        // A gap before the first range lacks a snapshot, and no transactions.
        let ends = archive.catalog.objects().filter(|object| object.last == gap.from.zxid);
        let is_after_range = archive.catalog.ranges().iter().any(|range| range.to == gap.from);
        if is_after_range
            && archiver.committed().is_ok_and(|committed| gap.to.zxid <= committed.durable)
            && let Some(head) = find_own(objects, &archiver.local, &Vec::from_iter(ends.copied()))?
            && let Some(tail) = archiver.local.tail_after(head.zxid, gap.to.zxid)?
        {
            let writer = objects.announce_writer(&archiver.origin)?;
            let mut appender = Appender { writer, head, tail };
            while appender.append(objects, gap.to.zxid)?.is_some() {}
            info!(%gap, "filled a gap of the archive from this member's log");
            has_filled = true;
        }
    }
    Ok(has_filled)
}
