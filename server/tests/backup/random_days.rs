//! Ensembles and copies of their disks write one archive, through random restarts, outages of the
//! storage and expiries. Each restore is compared with the true history.
//!
//! `BACKUP_SEEDS` is a range such as `7..8`. A seed repeats the steps, but not the timing of the uploads.

use crate::backup::archiver::{create, post, wait_for_status, wait_until_archived};
use crate::backup::bucket::{Bucket, EXPIRES, copy_disk};
use harness::Ensemble;
use harness::random::Rng;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{env, fs};
use zk_protocol::ids::Zxid;

const STEPS: usize = 40;
const WORLDS_MAX: usize = 3;

/// An ensemble, and all that its clients have created.
struct World {
    ensemble: Ensemble,
    history: Vec<(Zxid, String)>,
}

impl World {
    fn new(ensemble: Ensemble, history: Vec<(Zxid, String)>) -> Self {
        let world = World { ensemble, history };
        world.reach_storage(true);
        world
    }

    /// A member whose credentials can't be read uploads nothing.
    fn reach_storage(&self, is_reachable: bool) {
        for dir in self.ensemble.members.iter().map(|member| member.dir.join("credentials")) {
            if is_reachable {
                fs::create_dir_all(&dir).unwrap();
                fs::write(dir.join("AWS_REGION"), "a").unwrap();
            } else if dir.exists() {
                fs::remove_dir_all(dir).unwrap();
            }
        }
    }

    fn write(&mut self, member: usize, name: String) -> Zxid {
        self.ensemble.start_all().unwrap();
        let zxid = create(&self.ensemble.members[member], &format!("/{name}"));
        self.history.push((zxid, name));
        zxid
    }

    fn names(&self, count: usize) -> Vec<String> {
        self.history.iter().take(count).map(|(_, name)| name.clone()).collect()
    }
}

struct Day {
    random: Rng,
    bucket: Bucket,
    layout: &'static str,
    config: String,
    expires: bool,
    worlds: Vec<World>,
    /// Each object that ever existed, with its inode.
    objects: BTreeMap<PathBuf, u64>,
}

impl Day {
    fn new(seed: u64) -> Self {
        let kinds = [("S", ""), ("S", "standaloneEnabled=false\n"), ("SSS", "")];
        let ((layout, mode), expires) = (kinds[seed as usize % 3], seed % 2 == 1);
        let retention = if expires { EXPIRES } else { "" };
        let config = format!("{mode}{retention}archive.credentialsDir=DIR/credentials\n");
        let bucket = Bucket::new();
        let mut first = World::new(bucket.configure(layout, &config), Vec::new());
        let zxid = first.write(0, "000".into());
        wait_until_archived(&first.ensemble.members[0], zxid);
        let (random, objects) = (Rng::with_seed(seed), BTreeMap::new());
        Day { random, bucket, layout, config, expires, worlds: vec![first], objects }
    }

    fn step(&mut self, number: usize) {
        let (count, member) = (self.worlds.len(), self.random.usize(..self.layout.len()));
        let (index, action) = (self.random.usize(..count), self.random.usize(..20));
        println!("step {number}: action {action} of member {member} in world {index}");
        let (world, name) = (&mut self.worlds[index], format!("{number:03}"));
        let is_running = world.ensemble.members[member].is_running();
        match action {
            0 if is_running => world.ensemble.members[member].stop().unwrap(),
            1 => world.ensemble.members[member].kill(),
            2 => world.ensemble.members.iter_mut().for_each(harness::Server::kill),
            3 => world.reach_storage(false),
            4 | 5 if count < WORLDS_MAX => self.copy(index),
            6..=9 => {
                world.reach_storage(true);
                let zxid = world.write(member, name);
                let member = &world.ensemble.members[member];
                if self.random.bool() {
                    assert_eq!(post(member, &format!("backup?name=scheduled_{number}")), 200);
                }
                wait_until_archived(member, zxid);
            }
            10 | 11 => self.check_latest(),
            _ => _ = world.write(member, name),
        }
        for (path, inode) in self.bucket.objects() {
            assert_eq!(*self.objects.entry(path.clone()).or_insert(inode), inode, "{path:?}");
        }
    }

    /// As a snapshot of the volumes does. The copy starts with its first write.
    fn copy(&mut self, index: usize) {
        let (original, copy) =
            (&self.worlds[index], self.bucket.configure(self.layout, &self.config));
        let running = || original.ensemble.members.iter().filter(|member| member.is_running());
        running().for_each(|member| member.pause().unwrap());
        original
            .ensemble
            .members
            .iter()
            .zip(&copy.members)
            .for_each(|(from, to)| copy_disk(from, to));
        running().for_each(|member| member.resume().unwrap());
        self.worlds.push(World::new(copy, original.history.clone()));
    }

    /// It may refuse, but never mixes two histories.
    fn check_latest(&self) {
        if let (_, Some(names)) = self.bucket.restore("--at latest") {
            assert!(self.worlds.iter().any(|world| world.names(names.len()) == names), "{names:?}");
        }
    }

    /// Each ensemble writes once more and stops. Then each has a branch with all its writes.
    fn check_end(&mut self) {
        for (index, world) in self.worlds.iter_mut().enumerate() {
            world.reach_storage(true);
            world.write(0, format!("last-{index}"));
            for member in &world.ensemble.members {
                wait_until_archived(member, world.history.last().unwrap().0);
            }
        }
        for member in self.worlds.iter().flat_map(|world| &world.ensemble.members) {
            let has_fork = self.worlds.len() > 1;
            wait_for_status(member, |status| status["fork"].is_string() == has_fork);
        }
        for (index, world) in self.worlds.iter_mut().enumerate() {
            world.write(0, format!("unwaited-{index}"));
            world.ensemble.members.iter_mut().for_each(|member| member.stop().unwrap());
        }

        let (branches, count) = (self.bucket.branches(), self.worlds.len());
        assert_eq!(branches.len(), count, "{:#?}", self.bucket.objects().keys());
        assert_eq!(self.bucket.restore("--at latest").1.is_some(), count == 1);
        for id in branches {
            let (output, names) = self.bucket.restore(&format!("--at latest --branch {id}"));
            let is_its = |world: &World| Some(world.names(usize::MAX)) == names;
            let index = self.worlds.iter().position(is_its);
            let world =
                self.worlds.remove(index.unwrap_or_else(|| panic!("{names:?}: {output:?}")));
            for (index, (zxid, _)) in world.history.iter().enumerate() {
                let (output, names) = self.bucket.restore(&format!("--at {zxid} --branch {id}"));
                if !(self.expires && output.status.code() == Some(4)) {
                    assert_eq!(names, Some(world.names(index + 1)), "{zxid}: {output:?}");
                }
            }
        }
    }
}

#[test]
#[ignore = "runs up to nine servers for a minute: cargo xtask test full"]
fn each_ensemble_that_shares_an_archive_gets_its_own_history_back() {
    let seeds = env::var("BACKUP_SEEDS").unwrap_or_else(|_| "0..6".into());
    let (first, end) = seeds.split_once("..").unwrap();
    for seed in first.parse().unwrap()..end.parse().unwrap() {
        println!("BACKUP_SEEDS={seed}..{}", seed + 1);
        let mut day = Day::new(seed);
        (1..=STEPS).for_each(|number| day.step(number));
        day.check_end();
    }
}
