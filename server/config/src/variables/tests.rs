use super::*;
use crate::{IdNeed, ServerConfig, read_config};

fn environment(variables: &[(&str, &str)], volumes: &[&str]) -> Environment {
    Environment {
        variables: variables
            .iter()
            .map(|(name, value)| ((*name).into(), (*value).into()))
            .collect(),
        mount_points: ["/", "/data"].iter().chain(volumes).map(PathBuf::from).collect(),
        ..Environment::default()
    }
}

fn generated_with(variables: &[(&str, &str)], volumes: &[&str]) -> Result<Generated, String> {
    let environment = environment(variables, volumes);
    let image = Image::detect(&environment);
    image.and_then(|image| generate(image, &environment)).map_err(|error| error.to_string())
}

fn generated(variables: &[(&str, &str)]) -> Generated {
    generated_with(variables, &[]).unwrap()
}

fn read(generated: &Generated) -> ServerConfig {
    let dir = tempfile::tempdir().unwrap();
    let (file, jaas) = (dir.path().join("zoo.cfg"), dir.path().join("jaas.conf"));
    std::fs::write(&file, generated.text()).unwrap();
    let mut define = generated.properties.clone();
    if let Some(text) = &generated.jaas {
        std::fs::write(&jaas, text).unwrap();
        define.push(("java.security.auth.login.config".into(), jaas.display().to_string()));
    }
    read_config(&file, &define, IdNeed::Ignored).unwrap()
}

#[test]
fn without_variables_one_server_serves_clients_and_deletes_old_files() {
    let generated = generated(&[]);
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
    let config = read(&generated(&[("ZOO_SERVERS", "server.1=a:2888:3888 server.2=b:2888:3888")]));
    assert_eq!(config.client.address.unwrap().port, 2181);
}

#[test]
fn a_list_without_client_ports_gets_none_beside_a_secure_port() {
    let secure = ("ZOO_CFG_EXTRA", "secureClientPort=2281");
    let servers = ("ZOO_SERVERS", "server.1=a:2888:3888");
    assert!(!generated(&[secure, servers]).text().contains("2181"));
    assert!(generated(&[secure]).text().contains("2181"));
}

#[test]
fn a_volume_alone_selects_the_directories_of_its_image() {
    let bitnami = generated_with(&[], &["/bitnami"]).unwrap();
    assert_eq!(bitnami.data_dir, Path::new("/bitnami/zookeeper/data"));

    let variables = [("ZOOKEEPER_CLIENT_PORT", "32181"), ("ZOOKEEPER_DATA_DIR", "/ignored")];
    let confluent = read(&generated_with(&variables, &["/var/lib/zookeeper"]).unwrap());
    assert_eq!(confluent.data_dir, Path::new("/var/lib/zookeeper/data"));
    assert_eq!(confluent.data_log_dir, Path::new("/var/lib/zookeeper/log"));
    assert_eq!(generated(&variables).data_dir, Path::new("/data"));

    let moved = [("ZOO_DATA_DIR", "/var/lib/zookeeper/data")];
    let official = environment(&moved, &["/var/lib/zookeeper"]);
    assert_eq!(Image::detect(&official).unwrap(), Image::Official);
}

#[test]
fn signs_of_two_images_stop_the_start_by_their_names() {
    for (variables, volume, expected) in [
        (
            &[("ZOO_MY_ID", "1"), ("ZOO_ENABLE_AUTH", "yes")][..],
            "/x",
            "but ZOO_ENABLE_AUTH to Bitnami",
        ),
        (&[("ZOO_MY_ID", "1")], "/bitnami", "but the volume at /bitnami/zookeeper/data to"),
        (
            &[("ZOO_SERVER_ID", "1"), ("ZOOKEEPER_TICK_TIME", "1")],
            "/x",
            "but ZOOKEEPER_TICK_TIME to",
        ),
    ] {
        let error = generated_with(variables, &[volume]).err().unwrap();
        assert!(error.contains(expected), "{error}");
    }
    let two_trees = Environment { has_data_in_own_volume: true, ..environment(&[], &["/bitnami"]) };
    assert!(Image::detect(&two_trees).is_err());
}

#[test]
fn the_variables_that_kubernetes_sets_for_services_are_no_signs() {
    let links = [
        ("ZOO_MY_ID", "1"),
        ("ZOO_PORT", "tcp://10.0.0.1:2181"),
        ("ZOOKEEPER_SERVICE_PORT_CLIENT", "2181"),
        ("ZOOKEEPER_CLIENT_PORT", "tcp://10.0.0.2:2181"),
    ];
    assert_eq!(Image::detect(&environment(&links, &[])).unwrap(), Image::Official);
}

#[test]
fn bitnamis_variables_make_an_ensemble_with_tls_and_logins_and_no_password_in_the_file() {
    let passwords = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&passwords, "hush1,hush2\n").unwrap();
    let generated = generated(&[
        ("ZOO_SERVERS", "a:2888:3888::0, b:2888:3888::4;c:2888:3888:observer::5"),
        ("ZOO_PORT_NUMBER", "2182"),
        ("ZOO_LOG_LEVEL", "ERROR"),
        ("ZOO_CFG_autopurge_snapRetainCount", "7"),
        ("ZOO_ENABLE_AUTH", "yes"),
        ("ZOO_SERVER_USERS", "kafka,solr"),
        ("ZOO_SERVER_PASSWORDS_FILE", passwords.path().to_str().unwrap()),
        ("ZOO_ENABLE_QUORUM_AUTH", "True"),
        ("ZOO_QUORUM_SERVER_USERS", "member"),
        ("ZOO_QUORUM_SERVER_PASSWORDS", "hush3"),
        ("ZOO_QUORUM_LEARNER_USER", "member"),
        ("ZOO_QUORUM_LEARNER_PASSWORD", "hush3"),
        ("ZOO_TLS_CLIENT_ENABLE", "true"),
        ("ZOO_TLS_CLIENT_AUTH", "none"),
        ("ZOO_TLS_CLIENT_KEYSTORE_FILE", "/certs/key.jks"),
        ("ZOO_TLS_CLIENT_KEYSTORE_PASSWORD", "hush4"),
    ]);
    assert!(!generated.text().contains("hush"), "{}", generated.text());
    assert!(generated.jaas.as_ref().unwrap().contains(r#"user_solr="hush2";"#));
    let config = read(&generated);
    let ids: Vec<_> = config.ensemble.members.keys().map(|id| id.0).collect();
    assert_eq!((ids, config.ensemble.voters().count()), (vec![0, 4, 5], 2));
    assert_eq!(config.client.address.unwrap().port, 2182);
    assert_eq!(config.client.secure_address.unwrap().port, 3181);
    assert_eq!(config.purge.snap_retain_count, 7);
}

#[test]
fn logins_without_their_passwords_stop_the_start() {
    let variables =
        [("ZOO_ENABLE_AUTH", "yes"), ("ZOO_SERVER_USERS", "a,b"), ("ZOO_SERVER_PASSWORDS", "c")];
    let error = generated_with(&variables, &[]).err().unwrap();
    assert!(error.starts_with("ZOO_SERVER_PASSWORDS: needs one password"), "{error}");
}

#[test]
fn confluents_variables_make_an_ensemble() {
    let config = read(&generated(&[
        ("ZOOKEEPER_SERVERS", "a:22888:23888;b:32888:33888;c:42888:43888"),
        ("ZOOKEEPER_CLIENT_PORT", "22181"),
        ("ZOOKEEPER_SYNC_LIMIT", "2"),
        ("ZOOKEEPER_JUTE_MAX_BUFFER", "4000000"),
        ("ZOOKEEPER_QUORUM_LISTEN_ON_ALL_IPS", "true"),
    ]));
    assert_eq!(config.ensemble.voters().count(), 3);
    assert_eq!((config.quorum.init_limit_ticks, config.quorum.sync_limit_ticks), (10, 2));
    assert_eq!(config.client.jute_buffer_bytes_max, 4_000_000);
    assert!(config.quorum.listen_on_all_ips);
}

#[test]
fn a_stray_variable_of_another_image_does_not_hide_the_official_images_log() {
    for stray in [("ALLOW_ANONYMOUS_LOGIN", "yes"), ("ZOOKEEPER_CLIENT_PORT", "2181")] {
        let config = read(&generated_with(&[stray], &["/datalog"]).unwrap());
        assert_eq!(config.data_log_dir, Path::new("/datalog"));
        let image = Image::detect(&environment(&[stray], &[])).unwrap();
        assert_eq!(image.log_volume(&config.data_dir), Some("/datalog"));
    }
}

#[test]
fn the_mount_point_of_confluents_anonymous_volume_stops_the_start() {
    for (volume, starts) in [("/var/lib/zookeeper", false), (CONFLUENT_DATA_DIR, true)] {
        let mut environment = environment(&[("ZOOKEEPER_CLIENT_PORT", "2181")], &[volume]);
        environment.has_empty_confluent_dir = true;
        assert_eq!(generate(Image::Confluent, &environment).is_ok(), starts, "{volume}");
    }
}

#[test]
fn the_variables_that_every_jvm_reads_have_system_properties_too() {
    let variables = [("_JAVA_OPTIONS", "-Da=last"), ("JAVA_TOOL_OPTIONS", "-Xmx1g -Da=first")];
    let properties = environment(&variables, &[]).system_properties();
    assert_eq!(properties, [("a".into(), "first".into()), ("a".into(), "last".into())]);
}
