//! What a seed decides before its run starts. Each seed has only some kinds of faults, and its own
//! small limits, so that rare combinations are frequent in some runs.

use super::applications::{self, Application};
use super::nemesis::Fault;
use harness::http::SUPER_DIGEST;
use harness::random::{self, Rng, RngExt as _};
use histories::ensemble::server_line;
use histories::workload;
use simulated_linux::Hardware;
use std::fmt;
use std::time::Duration;
use zk_leases::CLOCK_DRIFT_PERCENT_MAX;

/// Settings of zoo.cfg. A seed sets each with the given percentage, to one of the values.
const SETTINGS: &[(&str, u8, &[&str])] = &[
    ("preAllocSize", 100, &["4", "16", "64"]),
    ("snapCount", 70, &["20", "100", "500"]),
    ("txnLogSizeLimitInKb", 30, &["8", "64"]),
    ("commitLogCount", 60, &["1", "10", "50"]),
    ("snapshotSizeFactor", 85, &["-1", "0", "0.1", "0.33", "5"]),
    ("forceSnapshotSync", 10, &["true"]),
    ("leader.maxConcurrentSnapSyncs", 20, &["1"]),
    ("leader.maxConcurrentDiffSyncs", 20, &["1"]),
    ("digest.enabled", 35, &["false"]),
    ("snapshot.compression.method", 20, &["gz", "snappy"]),
    ("dataLogDir", 30, &[LOG_DIR]),
    ("autopurge.purgeInterval", 60, &["1"]),
    ("autopurge.retainHours", 70, &["0"]),
    ("diskCheckIntervalSeconds", 30, &["10", "60"]),
    ("diskReserveMaxBytes", 50, &["0", "65536"]),
    ("sslQuorum", 25, &["true"]),
    ("keyedPasswordsDelayMs", 30, &["-1", "0"]),
];

/// So large that only a [`super::memory_shortage`] reaches it.
pub(super) const MEMORY_LIMIT_BYTES: u64 = 1 << 30;

const DEFAULT_TICK: Duration = Duration::from_secs(2);

pub(super) const DATA_DIR: &str = "/data";
const LOG_DIR: &str = "/log";

/// The largest error of a clock's rate, in millionths: half of what two clocks may differ by.
const DRIFT_PPM_MAX: i64 = CLOCK_DRIFT_PERCENT_MAX * 4_975;

#[derive(Clone)]
pub(super) struct Plan {
    pub(super) seed: u64,
    /// The voters come first.
    pub(super) machines: Vec<Hardware>,
    /// One voter is a standalone server.
    pub(super) voters: usize,
    pub(super) tick: Duration,
    pub(super) sync_limit: u32,
    pub(super) init_limit: u32,
    pub(super) has_reconfigs: bool,
    pub(super) has_observer_masters: bool,
    pub(super) settings: Vec<(&'static str, &'static str)>,
    pub(super) workload: workload::Settings,
    pub(super) applications: Vec<Application>,
    pub(super) lock_holders: usize,
    /// The size of the largest write.
    pub(super) write_bytes_max: usize,
    pub(super) rounds: u32,
    pub(super) faults: Vec<Fault>,
    /// The only member whose files are ever damaged, so that no acknowledged write may be lost.
    pub(super) fragile: Option<usize>,
}

impl Plan {
    pub(super) fn new(seed: u64) -> Self {
        let random = &mut random::for_part(seed, 0);
        let voters = random.pick(&[1, 2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5, 5]);
        let has_reconfigs = voters >= 3 && random.chance(20);
        let observers = if voters == 1 || has_reconfigs { 0 } else { random.pick(&[0, 0, 1, 2]) };
        let tick = Duration::from_millis(random.pick(&[200, 500, 2_000, 2_000]));
        let drift_ppm = random.pick(&[0, DRIFT_PPM_MAX]);
        let mut settings = Vec::new();
        for (key, percent, values) in SETTINGS {
            settings.extend(random.chance(*percent).then(|| (*key, random.pick(values))));
        }
        let mut faults = Fault::ALL.to_vec();
        random.shuffle(&mut faults);
        faults.truncate(random.pick(&[1, 2, 3, 5, 8, Fault::ALL.len()]));
        // These two have many more variants than the others.
        faults.extend([Fault::Damage, Fault::HangDisk].into_iter().filter(|_| random.chance(25)));
        // After a reconfig, the other voters may be no quorum.
        let may_damage = faults.contains(&Fault::Damage) && voters >= 3 && !has_reconfigs;
        let applications = Application::choose(random, voters);
        // Sharing needs keyed passwords.
        let is_shared = applications.contains(&Application::Tenants);
        settings.retain(|setting| !is_shared || *setting != ("keyedPasswordsDelayMs", "-1"));
        Plan {
            seed,
            fragile: may_damage.then(|| random.usize(..voters + observers)),
            machines: (0..voters + observers).map(|_| hardware(random, drift_ppm)).collect(),
            voters,
            tick,
            sync_limit: if tick == DEFAULT_TICK { 5 } else { random.pick(&[3, 5]) },
            init_limit: random.pick(&[10, 20]),
            has_reconfigs,
            has_observer_masters: observers > 0 && random.chance(50) && !is_shared,
            settings,
            workload: workload::Settings {
                clients: random.usize(1..=4),
                seed,
                tick,
                burst_interval: Some(tick * random.pick(&[1, 2, 4, 8]) / 2),
                has_apache: false,
                uses_extensions: true,
                has_local_sessions: applications.contains(&Application::LocalSessions),
            },
            applications,
            lock_holders: random.usize(1..=6),
            write_bytes_max: random.pick(&[10, 10, 1_000, 40_000]),
            rounds: random.u32(2..=5),
            faults,
        }
    }

    /// Voters on equal machines, with the operator's timing.
    pub(super) fn with_defaults(seed: u64, voters: usize) -> Self {
        Plan {
            machines: vec![Hardware::default(); voters],
            voters,
            tick: DEFAULT_TICK,
            sync_limit: 5,
            init_limit: 10,
            has_reconfigs: false,
            has_observer_masters: false,
            settings: vec![("preAllocSize", "16")],
            applications: Vec::new(),
            ..Plan::new(seed)
        }
    }

    /// `syncLimit` as a time.
    pub(super) fn sync_timeout(&self) -> Duration {
        self.tick * self.sync_limit
    }

    /// The longest pause of the clients that measure whether the ensemble serves.
    pub(super) fn write_interval(&self) -> Duration {
        self.tick.min(Duration::from_millis(400))
    }

    /// Whether the settings let a client send many large writes at once.
    pub(super) fn allows_bursts(&self) -> bool {
        self.voters >= 2 && self.sync_limit >= 5
    }

    pub(super) fn log_dir(&self) -> &'static str {
        if self.settings.contains(&("dataLogDir", LOG_DIR)) { LOG_DIR } else { DATA_DIR }
    }

    /// Whether a quorum without the leader's follower can confirm a digest.
    pub(super) fn can_replace_wrong_tree(&self) -> bool {
        self.voters >= 3 && !self.settings.contains(&("digest.enabled", "false"))
    }

    pub(super) fn zoo_cfg(&self) -> String {
        let Plan { sync_limit, init_limit, .. } = self;
        // As in the operator's pods, an empty disk votes only at the first start.
        let mut lines = vec![format!(
            "dataDir={DATA_DIR}\ntickTime={}\nsyncLimit={sync_limit}\ninitLimit={init_limit}\n\
             db.autocreate=false\nmaxClientCnxns=0\n4lw.commands.whitelist=*\n\
             memoryLimitBytes={MEMORY_LIMIT_BYTES}\nenforce.auth.enabled=false\n{SUPER_DIGEST}\
             ssl.quorum.keyStore.location=/key.pem\nssl.quorum.trustStore.location=/trust.pem",
            self.tick.as_millis()
        )];
        lines.extend(self.settings.iter().map(|(key, value)| format!("{key}={value}")));
        lines.extend(applications::settings(&self.applications, self.tick));
        if self.has_reconfigs {
            lines.push(format!(
                "reconfigEnabled=true\nstandaloneEnabled=false\nquorum.allowedAddresses=0.0.0.0/0\n\
                 dynamicConfigFile={DATA_DIR}/zoo.cfg.dynamic"
            ));
        }
        lines.extend(self.has_observer_masters.then(|| "observerMasterPort=2191".to_owned()));
        let role = |id| if id <= self.voters { "participant" } else { "observer" };
        match self.machines.len() {
            1 => lines.push("clientPort=2181".to_owned()),
            count => lines.extend((1..=count).map(|id| server_line(id, role(id)))),
        }
        lines.join("\n") + "\n"
    }
}

fn hardware(random: &mut Rng, drift_ppm: i64) -> Hardware {
    Hardware {
        drift_ppm: drift_ppm * random.pick(&[-1, 0, 1]),
        wake_delay: Duration::from_micros(random.pick(&[5, 50, 500])),
        packet_delay: Duration::from_micros(random.pick(&[50, 300, 2_000])),
        socket_bytes: random.pick(&[8 << 10, 64 << 10, 1 << 20]),
        sync_delay: Duration::from_micros(random.pick(&[200, 800, 8_000])),
        has_direct_io: random.bool(),
        ..Hardware::default()
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Plan { seed, faults, applications, .. } = self;
        writeln!(
            f,
            "seed {seed}, with the faults {faults:?} and the applications {applications:?}"
        )?;
        writeln!(f, "{}", self.zoo_cfg())?;
        let mut machines = (1..).zip(&self.machines);
        machines.try_for_each(|(id, machine)| writeln!(f, "member{id}: {machine:?}"))
    }
}
