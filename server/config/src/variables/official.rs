//! The variables of the official `zookeeper` image. Source: its `docker-entrypoint.sh` and `Dockerfile`.

use super::{Environment, Generated, OWN_VOLUME, PURGE_INTERVAL_HOURS};

pub(super) const ID: &str = "ZOO_MY_ID";
pub(super) const LOG_VOLUME: &str = "/datalog";

/// Variables that set one key each, with the value that is used when the variable is not set.
const KEYS: [(&str, &str, &str); 8] = [
    ("ZOO_TICK_TIME", "tickTime", "2000"),
    ("ZOO_INIT_LIMIT", "initLimit", "5"),
    ("ZOO_SYNC_LIMIT", "syncLimit", "2"),
    ("ZOO_MAX_CLIENT_CNXNS", "maxClientCnxns", "60"),
    ("ZOO_STANDALONE_ENABLED", "standaloneEnabled", "true"),
    ("ZOO_ADMINSERVER_ENABLED", "admin.enableServer", "true"),
    ("ZOO_AUTOPURGE_SNAPRETAINCOUNT", "autopurge.snapRetainCount", "3"),
    ("ZOO_AUTOPURGE_PURGEINTERVAL", "autopurge.purgeInterval", PURGE_INTERVAL_HOURS),
];

/// Variables that no other image reads.
const OWN_VARIABLES: [&str; 6] = [
    ID,
    "ZOO_CFG_EXTRA",
    "ZOO_STANDALONE_ENABLED",
    "ZOO_ADMINSERVER_ENABLED",
    "ZOO_AUTOPURGE_SNAPRETAINCOUNT",
    "ZOO_AUTOPURGE_PURGEINTERVAL",
];

/// The list when `ZOO_SERVERS` is not set.
const ONE_SERVER: &str = "server.1=localhost:2888:3888";

pub(super) fn data_dir(environment: &Environment) -> &str {
    environment.get("ZOO_DATA_DIR").unwrap_or(OWN_VOLUME)
}

/// A variable that shows that the container was written for this image.
pub(super) fn find_sign(environment: &Environment) -> Option<String> {
    environment.find(|name| match name {
        "ZOO_SERVERS" => environment.get(name).is_some_and(|servers| servers.contains('=')),
        "ZOO_DATA_DIR" => data_dir(environment) != OWN_VOLUME,
        _ => OWN_VARIABLES.contains(&name),
    })
}

/// The configuration that the official image would make from these variables.
pub(super) fn generate(environment: &Environment) -> Generated {
    let mut generated =
        Generated { data_dir: data_dir(environment).into(), ..Generated::default() };
    for (name, key, default) in KEYS {
        generated.set(key, environment.get(name).unwrap_or(default));
    }
    // Without a volume, the log stays in dataDir, so that it isn't lost with the container.
    let log_volume = environment.is_on_volume(LOG_VOLUME).then_some(LOG_VOLUME);
    generated.set_if_given("dataLogDir", environment.log_dir().or(log_volume));
    generated.set_if_given("4lw.commands.whitelist", environment.get("ZOO_4LW_COMMANDS_WHITELIST"));

    let servers = environment.get("ZOO_SERVERS");
    generated.servers = servers.unwrap_or(ONE_SERVER).split_whitespace().map(Into::into).collect();
    let extra = environment.get("ZOO_CFG_EXTRA").unwrap_or_default().split_whitespace();
    // Lists of ZooKeeper 3.4 have no client port. Newer lists omit it to accept only TLS.
    let may_be_tls_only =
        servers.is_some() && extra.clone().any(|line| line.starts_with("secureClientPort="));
    if !may_be_tls_only && !generated.servers.iter().any(|server| server.contains(';')) {
        generated.set("clientPort", 2181);
    }
    generated.lines.extend(extra.map(Into::into));
    generated
}
