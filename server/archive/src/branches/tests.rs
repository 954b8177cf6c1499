use super::*;
use proptest::prelude::*;
use zk_protocol::ids::WallMs;

const MINUTE_MS: i64 = 60_000;

/// Histories that have each zxid, one minute apart. The history `n` leaves the history 0 after `forks[n]`.
#[derive(Default)]
struct World {
    forks: Vec<i64>,
    /// The history of each writer.
    writers: Vec<usize>,
    runs: Vec<Run>,
    has_one_origin: bool,
}

impl World {
    fn new(forks: &[i64]) -> Self {
        World { forks: [&[0], forks].concat(), has_one_origin: true, ..World::default() }
    }

    fn point(&self, history: usize, zxid: i64) -> Point {
        let owner = if zxid > self.forks[history] { history } else { 0 };
        let hash = (zxid * 100 + owner as i64 + 1) as u32;
        Point { zxid: Zxid(zxid), mark: Mark { tree: hash, transaction: hash } }
    }

    fn object(&self, kind: Kind, history: usize, after: i64, last: i64) -> Object {
        let writer = Writer(self.writers.len() as u64);
        Object::at(kind, writer, self.point(history, last), WallMs(last * MINUTE_MS))
            .following(self.point(history, after))
    }

    /// Adds a writer of the segments between `ends`, and of `more`.
    fn write(&mut self, history: usize, ends: &[i64], more: &[Object]) {
        let segments =
            ends.windows(2).map(|ends| self.object(Kind::Segment, history, ends[0], ends[1]));
        self.runs.extend(Run::new(segments.chain(more.iter().copied()).collect()));
        self.writers.push(history);
    }

    fn start(&mut self, history: usize, ends: &[i64]) {
        self.write(history, ends, &[self.object(Kind::Snapshot, history, ends[0], ends[0])]);
    }

    /// For each branch, its writers with their last zxids.
    fn branches(&self) -> Vec<Vec<(usize, i64)>> {
        let branches = find_branches(&self.runs, &mut &*self).unwrap();
        let parts = |branch: &Branch| branch.parts.iter().map(|(run, cut)| (*run, cut.0)).collect();
        branches.iter().map(parts).collect()
    }
}

impl Evidence for &World {
    fn mark_in(&mut self, segment: &Object, zxid: Zxid) -> Result<Option<Mark>> {
        Ok(Some(self.point(self.writers[segment.writer.0 as usize], zxid.0).mark))
    }

    fn may_continue(&self, _: &Run, _: Writer) -> bool {
        self.has_one_origin
    }
}

#[test]
fn members_of_one_ensemble_are_one_branch_however_they_cut_their_segments() {
    let mut world = World::new(&[]);
    world.start(0, &[1, 5, 9]);
    world.write(0, &[5, 7, 12], &[]);
    world.start(0, &[3, 8]);
    assert_eq!(world.branches(), [[(0, 9), (1, 12), (2, 8)]]);
}

#[test]
fn a_copy_shares_the_history_up_to_its_last_common_object() {
    let mut world = World::new(&[6]);
    world.start(0, &[1, 5, 9]);
    world.write(1, &[5, 8], &[]);
    assert_eq!(world.branches(), [vec![(0, 9)], vec![(0, 5), (1, 8)]]);
}

#[test]
fn a_gap_is_joined_only_within_one_ensemble() {
    let mut world = World::new(&[]);
    world.start(0, &[1, 5]);
    world.start(0, &[20, 25]);
    assert_eq!(world.branches(), [[(0, 5), (1, 25)]]);
    world.has_one_origin = false;
    assert_eq!(world.branches(), [[(1, 25)], [(0, 5)]]);
}

#[test]
fn an_idle_ensemble_that_lives_beside_its_copy_is_a_branch() {
    for (minute, branches) in [(9, 1), (60, 2)] {
        let mut world = World::new(&[5]);
        let time = WallMs(minute * MINUTE_MS);
        world.write(0, &[1, 5], &[Object { time, ..world.object(Kind::Heartbeat, 0, 5, 5) }]);
        world.write(1, &[5, 8], &[]);
        assert_eq!(world.branches().len(), branches);
    }
}

#[test]
fn a_later_snapshot_does_not_hide_that_an_idle_ensemble_lives() {
    let mut world = World::new(&[5]);
    let at =
        |kind, minute| Object { time: WallMs(minute * MINUTE_MS), ..world.object(kind, 0, 5, 5) };
    let idle = [at(Kind::Heartbeat, 60), at(Kind::Snapshot, 61)];
    world.write(0, &[1, 5], &idle);
    world.write(1, &[5, 8], &[]);
    assert_eq!(world.branches().len(), 2);
}

#[test]
fn a_rebuild_continues_its_predecessor_and_contradicts_later_writes_of_that() {
    let mut world = World::new(&[5]);
    world.start(0, &[1, 5]);
    world.write(1, &[100, 105], &[world.object(Kind::Snapshot, 1, 5, 100)]);
    assert_eq!(world.branches(), [[(0, 5), (1, 105)]]);
    world.write(0, &[5, 6], &[]);
    assert_eq!(world.branches(), [[(0, 5), (1, 105)], [(0, 5), (2, 6)]]);
}

proptest! {
    #[test]
    fn no_branch_has_two_versions_of_a_transaction_and_no_object_is_left_out(
        forks in prop::collection::vec(1..30_i64, 0..3),
        writers in prop::collection::vec(
            (0..3_usize, any::<bool>(), prop::collection::btree_set(1..40_i64, 2..6)),
            1..8,
        ),
    ) {
        let mut world = World::new(&forks);
        for (history, has_snapshot, ends) in writers {
            let (history, ends) = (history % world.forks.len(), Vec::from_iter(ends));
            if has_snapshot { world.start(history, &ends) } else { world.write(history, &ends, &[]) }
        }
        let branches = find_branches(&world.runs, &mut &world).unwrap();
        prop_assert!(!forks.is_empty() || branches.len() == 1);
        for run in 0..world.runs.len() {
            prop_assert!(branches.iter().any(|branch| branch.whole.contains(&run)));
        }
        for branch in &branches {
            let mut versions = BTreeMap::new();
            for object in branch.objects(&world.runs) {
                for zxid in object.after.0..=object.last.0 {
                    let point = world.point(world.writers[object.writer.0 as usize], zxid);
                    prop_assert_eq!(*versions.entry(zxid).or_insert(point), point);
                }
            }
        }
    }
}
