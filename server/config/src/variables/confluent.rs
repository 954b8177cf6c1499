//! The variables of `confluentinc/cp-zookeeper`. Source: `zookeeper.properties.template` and `configure`
//! of `confluentinc/kafka-images`, release 7.9.

use super::{Environment, Generated, PURGE_INTERVAL_HOURS, VariableError};
use std::path::Path;

pub(super) const ID: &str = "ZOOKEEPER_SERVER_ID";
/// The dataDir of Confluent's image, which declares it as a volume.
pub const DATA_DIR: &str = "/var/lib/zookeeper/data";
pub(super) const LOG_DIR: &str = "/var/lib/zookeeper/log";

/// The keys that have a variable. That image ignores other variables, such as `ZOOKEEPER_DATA_DIR`.
const KEYS: &str = "admin.commandURL admin.enableServer admin.idleTimeout admin.serverAddress \
    admin.serverPort authProvider.sasl authProvider.x509 autopurge.purgeInterval \
    autopurge.snapRetainCount client.portUnification clientCnxnSocket clientPort clientPortAddress \
    cnxTimeout electionAlg forceSync fsync.warningthresholdms globalOutstandingLimit initLimit \
    jute.maxbuffer leaderServes maxClientCnxns maxSessionTimeout minSessionTimeout preAllocSize \
    quorumListenOnAllIPs secureClientPort serverCnxnFactory skipACL snapCount ssl.authProvider \
    sslQuorum syncEnabled syncLimit tickTime traceFile X509AuthenticationProvider.superUser";
/// The keys that exist after `ssl.` and after `ssl.quorum.`.
const TLS_KEYS: &str = "ciphersuites clientAuth context.supplier.class crl enabledProtocols \
    handshakeDetectionTimeoutMillis hostnameVerification keyStore.location keyStore.password \
    keyStore.type ocsp trustStore.location trustStore.password trustStore.type";

/// Variables with one value for each server or group, and the start of their keys.
const LISTS: [(&str, &str); 3] = [
    ("ZOOKEEPER_SERVERS", "server"),
    ("ZOOKEEPER_GROUPS", "group"),
    ("ZOOKEEPER_WEIGHTS", "weight"),
];

/// The key of a variable: `ZOOKEEPER_TICK_TIME` sets `tickTime`.
fn key_of(variable: &str) -> Option<String> {
    // That image misspells OCSP.
    let letters = variable.strip_prefix("ZOOKEEPER_")?.replace('_', "").replace("OCPS", "OCSP");
    let tls =
        TLS_KEYS.split(' ').flat_map(|key| [format!("ssl.{key}"), format!("ssl.quorum.{key}")]);
    let mut keys = KEYS.split(' ').map(str::to_owned).chain(tls);
    keys.find(|key| key.replace('.', "").eq_ignore_ascii_case(&letters))
}

/// A variable that shows that the container was written for this image.
pub(super) fn find_sign(environment: &Environment) -> Option<String> {
    // Kubernetes sets `ZOOKEEPER_CLIENT_PORT=tcp://…` for a Service named `zookeeper-client`.
    let is_link = |name: &str| environment.get(name).is_some_and(|value| value.contains("://"));
    environment.find(|name| {
        let is_known = name == ID || LISTS.iter().any(|(list, _)| name == *list);
        (is_known || key_of(name).is_some()) && !is_link(name)
    })
}

/// The configuration that Confluent's image would make from these variables. Fails without a client
/// port, or if the data was left behind in an anonymous volume.
pub(super) fn generate(environment: &Environment) -> Result<Generated, VariableError> {
    let port = "ZOOKEEPER_CLIENT_PORT";
    if environment.get(port).or(environment.get("ZOOKEEPER_SECURE_CLIENT_PORT")).is_none() {
        let problem =
            "Confluent's image needs this variable, or ZOOKEEPER_SECURE_CLIENT_PORT".into();
        return Err(VariableError::Invalid { name: port, problem });
    }

    let is_mounted = environment.mount_points.iter().any(|point| point == Path::new(DATA_DIR));
    if environment.has_empty_confluent_dir && !is_mounted {
        return Err(VariableError::AnonymousVolume);
    }

    let mut generated = Generated::on_volume(environment, DATA_DIR);
    generated.set_if_given("dataLogDir", environment.is_on_volume(LOG_DIR).then_some(LOG_DIR));
    generated.set("initLimit", 10);
    generated.set("syncLimit", 5);
    generated.set("autopurge.purgeInterval", PURGE_INTERVAL_HOURS);
    for name in environment.variables.keys() {
        if let Some(key) = key_of(name) {
            generated.set_if_given(&key, environment.get(name));
        }
    }
    for (name, key) in LISTS {
        let values = environment.get(name).into_iter().flat_map(|list| list.split(';'));
        let lines = (1..).zip(values).map(|(number, value)| format!("{key}.{number}={value}"));
        generated.servers.extend(lines);
    }
    Ok(generated)
}
