//! Generates zoo.cfg from the environment variables of the official `zookeeper` image, for
//! containers without a zoo.cfg. Source of the variables and their defaults: that image's
//! `docker-entrypoint.sh`.

use std::path::PathBuf;

/// Variables that set one key each, with the value that is used when the variable is not set. The
/// defaults are the official image's, except for `autopurge.purgeInterval`: that image keeps old
/// logs and snapshots until the disk is full.
const KEYS: [(&str, &str, &str); 8] = [
    ("ZOO_TICK_TIME", "tickTime", "2000"),
    ("ZOO_INIT_LIMIT", "initLimit", "5"),
    ("ZOO_SYNC_LIMIT", "syncLimit", "2"),
    ("ZOO_MAX_CLIENT_CNXNS", "maxClientCnxns", "60"),
    ("ZOO_STANDALONE_ENABLED", "standaloneEnabled", "true"),
    ("ZOO_ADMINSERVER_ENABLED", "admin.enableServer", "true"),
    ("ZOO_AUTOPURGE_SNAPRETAINCOUNT", "autopurge.snapRetainCount", "3"),
    ("ZOO_AUTOPURGE_PURGEINTERVAL", "autopurge.purgeInterval", "24"),
];

/// Variables without a default value. If one is not set, its key is left out of zoo.cfg.
const OPTIONAL_KEYS: [(&str, &str); 3] = [
    ("ZOO_DATA_LOG_DIR", "dataLogDir"),
    ("ZOO_4LW_COMMANDS_WHITELIST", "4lw.commands.whitelist"),
    // Not in the official image.
    ("ZOO_SUPER_PASSWORD_FILE", "DigestAuthenticationProvider.superPasswordFile"),
];

/// dataDir when `ZOO_DATA_DIR` is not set.
const DATA_DIR: &str = "/data";

/// The list when `ZOO_SERVERS` is not set.
const ONE_SERVER: &str = "server.1=localhost:2888:3888";

/// A zoo.cfg that was made from environment variables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Generated {
    /// dataDir, which the file is in.
    pub data_dir: PathBuf,
    /// The file's content.
    pub text: String,
    /// Its lines `server.N=…`.
    pub servers: String,
    /// The content of `myid`, when a variable sets it or there is only one server.
    pub server_id: Option<String>,
}

impl Generated {
    /// Where the file belongs.
    pub fn file(&self) -> PathBuf {
        self.data_dir.join("zoo.cfg")
    }
}

/// Generates a zoo.cfg. `variable` returns the value of an environment variable, or `None` if it is
/// not set or empty.
pub fn generate(variable: impl Fn(&str) -> Option<String>) -> Generated {
    let data_dir = variable("ZOO_DATA_DIR").unwrap_or_else(|| DATA_DIR.to_owned());
    let mut lines = vec![
        "# Made from the environment variables ZOO_* at each start. To change it, change them."
            .into(),
        // Changes by `reconfig` stay on the volume when the container is replaced.
        format!("dynamicConfigFile={data_dir}/zoo.cfg.dynamic"),
        format!("dataDir={data_dir}"),
    ];
    for (name, key, default) in KEYS {
        let value = variable(name).unwrap_or_else(|| default.to_owned());
        lines.push(format!("{key}={value}"));
    }
    for (name, key) in OPTIONAL_KEYS {
        lines.extend(variable(name).map(|value| format!("{key}={value}")));
    }
    let servers = variable("ZOO_SERVERS").unwrap_or_else(|| ONE_SERVER.to_owned());
    let servers: Vec<&str> = servers.split_whitespace().collect();
    lines.extend(servers.iter().map(ToString::to_string));
    let extra = variable("ZOO_CFG_EXTRA").unwrap_or_default();
    let has_secure_port =
        extra.split_whitespace().any(|line| line.starts_with("secureClientPort="));
    // Lists of ZooKeeper 3.4 have no client port. Newer lists omit it to accept only TLS.
    let may_be_tls_only = has_secure_port && variable("ZOO_SERVERS").is_some();
    if !may_be_tls_only && !servers.iter().any(|server| server.contains(';')) {
        lines.push("clientPort=2181".to_owned());
    }
    lines.extend(extra.split_whitespace().map(str::to_owned));
    lines.push(String::new());
    let only_one = || (servers.len() == 1).then(|| "1".to_owned());
    Generated {
        data_dir: data_dir.into(),
        text: lines.join("\n"),
        servers: servers.join("\n"),
        server_id: variable("ZOO_MY_ID").or_else(only_one),
    }
}

/// The `-Dkey=value` options in `JVMFLAGS`, with which users of the official image set Java system
/// properties. Other JVM options are ignored.
pub fn system_properties(jvm_flags: &str) -> Vec<(String, String)> {
    jvm_flags
        .split_whitespace()
        .filter_map(|flag| flag.strip_prefix("-D"))
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

/// The names of the ZooKeeper and JAAS properties that a script sets, except those for Java's logging.
pub fn script_properties(script: &str) -> Vec<String> {
    let has_prefix = |key: &str, prefixes: &[&str]| prefixes.iter().any(|it| key.starts_with(it));
    script
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'))
        .flat_map(|line| system_properties(&line.replace(['"', '\'', '='], " ")))
        .map(|(key, _)| key)
        .filter(|key| {
            has_prefix(key, &["zookeeper.", "jute.", "java.security.auth.", "java.security.krb5."])
        })
        .filter(|key| !has_prefix(key, &["zookeeper.log.", "zookeeper.root.logger"]))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{IdNeed, ServerConfig, read_config};
    use std::path::Path;

    fn generated(variables: &[(&str, &str)]) -> Generated {
        generate(|name| {
            let found = variables.iter().find(|(key, _)| *key == name);
            found.map(|(_, value)| (*value).to_owned())
        })
    }

    fn read(generated: &Generated) -> ServerConfig {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("zoo.cfg");
        std::fs::write(&file, &generated.text).unwrap();
        read_config(&file, &[], IdNeed::Ignored).unwrap()
    }

    #[test]
    fn without_variables_one_server_serves_clients_and_deletes_old_files() {
        let generated = generated(&[]);
        assert_eq!(generated.server_id.as_deref(), Some("1"));
        let config = read(&generated);
        assert!(!config.is_distributed());
        assert_eq!(config.client.address.unwrap().port, 2181);
        assert_eq!(config.purge.purge_interval.as_secs(), 24 * 3600);
        assert!(config.warnings.is_empty(), "{:?}", config.warnings);
    }

    #[test]
    fn the_official_images_variables_make_an_ensemble() {
        let servers =
            "server.1=zk1:2888:3888;2181 server.2=zk2:2888:3888;2181 server.3=zk3:2888:3888;2181";
        let generated = generated(&[
            ("ZOO_MY_ID", "2"),
            ("ZOO_SERVERS", servers),
            ("ZOO_DATA_DIR", "/var/data"),
            ("ZOO_TICK_TIME", "1000"),
            ("ZOO_CFG_EXTRA", "snapCount=0x10 reconfigEnabled=true"),
        ]);
        assert_eq!(generated.server_id.as_deref(), Some("2"));
        assert_eq!(generated.file(), Path::new("/var/data/zoo.cfg"));
        let config = read(&generated);
        assert_eq!(config.ensemble.voters().count(), 3);
        assert_eq!(config.tick_time_ms, 1000);
        assert_eq!(config.storage.snap_count, Some(16));
        assert!(config.reconfig_enabled);
        assert_eq!(
            config.dynamic.versioned(0xa).unwrap().to_str(),
            Some("/var/data/zoo.cfg.dynamic.a")
        );
    }

    #[test]
    fn a_list_without_client_ports_gets_the_usual_one() {
        let config =
            read(&generated(&[("ZOO_SERVERS", "server.1=a:2888:3888 server.2=b:2888:3888")]));
        assert_eq!(config.client.address.unwrap().port, 2181);
    }

    #[test]
    fn a_list_without_client_ports_gets_none_beside_a_secure_port() {
        let secure = ("ZOO_CFG_EXTRA", "secureClientPort=2281");
        let servers = ("ZOO_SERVERS", "server.1=a:2888:3888");
        assert!(!generated(&[secure, servers]).text.contains("2181"));
        assert!(generated(&[secure]).text.contains("2181"));
    }

    #[test]
    fn system_properties_are_taken_from_the_jvms_options() {
        assert_eq!(
            system_properties("-Xmx1g -Dzookeeper.snapCount=7  -Dreadonlymode.enabled=true"),
            [
                ("zookeeper.snapCount".to_owned(), "7".to_owned()),
                ("readonlymode.enabled".to_owned(), "true".to_owned())
            ]
        );
    }
}
