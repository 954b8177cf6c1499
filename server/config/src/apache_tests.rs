//! Gives the same settings to this crate and to Apache's classes, which `ReadSettings.java` runs.

use crate::apache::is_among;
use crate::server::all_keys;
use crate::tests::read_values;
use std::io::{Seek as _, Write as _};
use std::process::Command;

const ODD_NUMBERS: &[&str] = &[
    "",
    "0",
    "-1",
    "-7",
    "+9000",
    "017777",
    "09",
    "0x2000",
    "#2000",
    "64M",
    "0.5",
    "0.5f",
    "2147483647",
    "4294967296",
];
const ODD_WORDS: &[&str] = &["", "TRUE", "FALSE", "true", "yes", "no", "1", "odd word"];

/// Keys that ask for a protection. An odd value is refused, since the protection would be missing.
const PROTECTIONS: &str = "admin.enableServer admin.forceHttps admin.needClientAuth \
    admin.portUnification audit.enable client.portUnification digest.enabled enforce.auth.enabled \
    enforceQuota java.security.auth.login.config portUnification quorum.auth.enableSasl \
    secureClientPort sessionRequireClientSASLAuth ssl.clientAuth ssl.clientHostnameVerification \
    sslQuorum";
/// Keys with values that Apache's classes read, but with which its server then can't work.
const FAILING_LATER: &str = "admin.serverPort dataDir dynamicConfigFile metricsProvider.httpPort \
    observerMasterPort tickTime";

const IGNORED_BY_APACHE: &str = "Apache's server ignores it";

/// What Apache's server does with a setting.
#[derive(Debug, PartialEq)]
enum Reading {
    Refused,
    /// It is accepted, but only a running server would show the value.
    Accepted,
    Value(String),
}

/// A setting is a line of zoo.cfg or an option `-D`.
fn ask_apache(settings: &[String]) -> Vec<Reading> {
    let dir = tempfile::tempdir().unwrap();
    let mut input = tempfile::tempfile().unwrap();
    input.write_all(settings.join("\n").as_bytes()).unwrap();
    input.rewind().unwrap();
    let output = Command::new("java")
        .args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"])
        .args(["-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote"])
        .args(["-Dorg.slf4j.simpleLogger.defaultLogLevel=off", "-cp"])
        .arg(std::env::var("ZOOKEEPER_CLASSPATH").expect("ZOOKEEPER_CLASSPATH"))
        .arg("src/ReadSettings.java")
        .current_dir(&dir)
        .stdin(input)
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let parse = |line| match line {
        "refused" => Reading::Refused,
        "accepted" => Reading::Accepted,
        value => Reading::Value(value.to_owned()),
    };
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(text.lines().count(), settings.len());
    text.lines().map(parse).collect()
}

fn read_setting(setting: &str) -> Result<(crate::ServerConfig, Vec<String>), crate::ConfigError> {
    match setting.strip_prefix("-D").and_then(|option| option.split_once('=')) {
        Some((key, value)) => read_values("", &[(key.into(), value.into())]),
        None => read_values(setting, &[]),
    }
}

fn is_number(values: &str) -> bool {
    ["number", " to ", "or more"].iter().any(|word| values.contains(word))
}

#[test]
fn a_misspelt_protection_and_a_port_out_of_range_are_refused() {
    let ports = all_keys().into_iter().filter(|key| key.name.ends_with("Port"));
    let ports = ports.map(|key| (key.name, "70000"));
    for (key, value) in PROTECTIONS.split(' ').map(|key| (key, "ture")).chain(ports) {
        let error = read_setting(&format!("{key}={value}")).expect_err(key).to_string();
        assert!(error.contains(value), "{key}: {error}");
    }
}

/// `cargo xtask test` leaves these out.
mod full {
    use super::*;

    #[test]
    #[ignore = "needs Java: cargo xtask test full"]
    fn every_key_with_an_odd_value_is_read_as_by_apache() {
        let mut settings = Vec::new();
        for key in all_keys().iter().filter(|key| !key.only_here) {
            let values = if is_number(&key.values) { ODD_NUMBERS } else { ODD_WORDS };
            let form = if key.name == "jute.maxbuffer" { "-D" } else { "" };
            settings.extend(values.iter().map(|value| format!("{form}{}={value}", key.name)));
        }
        let (mut differences, mut compared) = (Vec::new(), 0);
        for (setting, theirs) in settings.iter().zip(ask_apache(&settings)) {
            let (key, _) = setting.split_once('=').unwrap();
            match (read_setting(setting), theirs) {
                (_, Reading::Refused) | (Ok(_), Reading::Accepted) => {}
                (Err(_), _) if is_among(key, PROTECTIONS) || is_among(key, FAILING_LATER) => {}
                (Err(error), _) => differences.push(format!("{setting}: {error}")),
                (Ok((mut ours, warnings)), Reading::Value(value)) => {
                    let (mut theirs, _) = read_setting(&format!("{key}={value}")).unwrap();
                    for config in [&mut ours, &mut theirs] {
                        config.storage.snap_count.get_or_insert(100_000);
                        config.storage.snapshot_size_factor.get_or_insert(0.33);
                    }
                    if ours != theirs && !warnings.concat().contains(IGNORED_BY_APACHE) {
                        differences.push(format!("{setting}: Apache has {value}; {warnings:?}"));
                    }
                    compared += 1;
                }
            }
        }
        println!("{} settings, {compared} values compared", settings.len());
        assert!(differences.is_empty(), "{differences:#?}");
        assert!(compared > 350, "ReadSettings.java has found only {compared} values");
    }

    #[test]
    #[ignore = "needs Java: cargo xtask test full"]
    fn exactly_the_forms_of_a_key_that_apache_ignores_cause_a_warning() {
        let mut settings = Vec::new();
        for key in all_keys().iter().filter(|key| !key.only_here) {
            let value = match key.default.as_str() {
                "true" => "false",
                "false" => "true",
                "yes" => "no",
                "no" => "yes",
                _ if key.values.starts_with("a number") => "0.5",
                _ if is_number(&key.values) => "7777",
                _ => continue,
            };
            for form in ["", "zookeeper.", "-D", "-Dzookeeper."] {
                settings.push(format!("{form}{}={value}", key.name));
            }
        }
        let (mut differences, mut compared) = (Vec::new(), 0);
        let (default, _) = read_setting("").unwrap();
        for (setting, theirs) in settings.iter().zip(ask_apache(&settings)) {
            if let (Ok((ours, warnings)), Reading::Value(value)) = (read_setting(setting), theirs)
                && ours != default
            {
                let is_ignored = !setting.ends_with(&format!("={value}"));
                if is_ignored != warnings.concat().contains(IGNORED_BY_APACHE) {
                    differences.push(format!("{setting}: Apache has {value}; {warnings:?}"));
                }
                compared += 1;
            }
        }
        println!("{} settings, {compared} compared", settings.len());
        assert!(differences.is_empty() && compared > 150, "{differences:#?}");
    }
}
