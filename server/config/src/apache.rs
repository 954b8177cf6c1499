//! How Apache's server reads a setting: where it must stand to have an effect, and what a number
//! means. `apache_tests` compares this with its code.

use crate::key::KeyInfo;
use crate::server::ServerConfig;
use crate::settings::{RawSettings, Setting};

/// Keys that only zoo.cfg can set, and whose syntax is checked. Any other line `x` of zoo.cfg sets
/// the system property `zookeeper.x`. Source: `QuorumPeerConfig.java` parseProperties.
const FILE_KEYS: &str = "autopurge.* clientPort* connectToLearnerMasterLimit dataDir dataLogDir \
    dynamicConfigFile group* initLimit localSessions* maxClientCnxns maxSessionTimeout \
    metricsProvider.* minSessionTimeout multiAddress.enabled observerMasterPort peerType \
    portUnification quorum.auth.* quorumListenOnAllIPs reconfigEnabled secureClientPort* server.* \
    sslQuorum standaloneEnabled syncLimit tickTime version weight*";

/// System properties without the prefix, which zoo.cfg therefore can't set.
const BARE_PROPERTIES: &str = "java.security.auth.login.config java.security.krb5.* \
    jute.maxbuffer readonlymode.enabled znode.container.*";

/// Properties that are read as decimal numbers. The others can be octal or hexadecimal, as for
/// `Integer.getInteger`.
const DECIMAL_PROPERTIES: &str =
    "admin.rateLimiterIntervalInMS cnxTimeout commitLogCount preAllocSize";

/// Properties with 64 bits. The other numbers have 32.
const LONG_PROPERTIES: &str = "fsync.warningthresholdms observer.* preAllocSize snapSizeLimitInKb \
    txnLogSizeLimitInKb znode.container.maxNeverUsedIntervalMs";

/// Keys for which no other number can replace one that is out of range.
const EXACT_KEYS: &str = "admin.serverPort clientPort metricsProvider.httpPort observerMasterPort \
    secureClientPort tickTime";

/// Source: `ZKDatabase.java` DEFAULT_COMMIT_LOG_COUNT.
const COMMIT_LOG_COUNT_MIN: usize = 500;

/// Whether one of the `names` is `key`. `name*` stands for all keys that begin with `name`.
pub(crate) fn is_among(key: &str, names: &str) -> bool {
    let mut names = names.split(' ');
    names.any(|name| name.strip_suffix('*').map_or(key == name, |start| key.starts_with(start)))
}

/// What replaces an odd value with which Apache's server starts.
pub(crate) enum Substitute {
    Default,
    Value(String),
}

/// Apache's value for a flag that is neither `true` nor `false`. Source: `Boolean.parseBoolean`.
pub(crate) fn substitute_flag(key: &str, text: &str) -> Option<Substitute> {
    let is_odd = text.to_ascii_lowercase().parse::<bool>().is_err();
    (is_odd && !is_among(key, FILE_KEYS)).then(|| Substitute::Value("false".into()))
}

/// Apache's value for a number, moved into Zabra's range, unless `text` plainly has that value.
pub(crate) fn substitute_number(key: &str, text: &str, low: i64, high: i64) -> Option<Substitute> {
    let is_file_key = is_among(key, FILE_KEYS);
    let is_decimal = is_file_key || is_among(key, DECIMAL_PROPERTIES);
    let number = if is_decimal { text.parse().ok() } else { decode(text) };
    let fits = |number: &i64| i32::try_from(*number).is_ok() || is_among(key, LONG_PROPERTIES);
    let Some(number) = number.filter(fits) else {
        return (!is_file_key).then_some(Substitute::Default);
    };
    if (low..=high).contains(&number) {
        let is_plain = text.parse() == Ok(number) || text.starts_with("0x");
        (!is_plain).then(|| Substitute::Value(number.to_string()))
    } else if is_among(key, EXACT_KEYS) {
        None
    } else if number < low && low > 0 {
        // Its author wanted no limit, and not the tightest one.
        Some(Substitute::Default)
    } else {
        Some(Substitute::Value(number.clamp(low, high).to_string()))
    }
}

/// Source: `Long.decode`.
fn decode(text: &str) -> Option<i64> {
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let hexadecimal = ["0x", "0X", "#"].iter().find_map(|prefix| unsigned.strip_prefix(prefix));
    let (digits, radix) = match hexadecimal {
        Some(digits) => (digits, 16),
        None => (unsigned, if unsigned.starts_with('0') { 8 } else { 10 }),
    };
    let sign = if text.starts_with('-') { '-' } else { '+' };
    i64::from_str_radix(&format!("{sign}{digits}"), radix).ok()
}

/// Warns about the settings that have an effect here, but none on Apache's server. A configuration
/// may have had them for years.
pub(crate) fn warn_of_dormant_settings(
    s: &mut RawSettings,
    config: &ServerConfig,
    keys: &[KeyInfo],
) {
    let is_ours = |key: &str| {
        is_among(key, "limit.* sasl.user.*") || keys.iter().any(|it| it.only_here && it.name == key)
    };
    let mut warnings = Vec::new();
    for (key, setting) in s.known().filter(|(key, _)| !is_ours(key)) {
        if let Some(need) = missing_form(key, setting).or_else(|| unmet_condition(key, s, config)) {
            let problem =
                format!("takes effect here, but Apache's server ignores it: it needs {need}");
            warnings.push(setting.wrong(problem).to_string());
        }
    }
    s.warnings.append(&mut warnings);
}

/// The form in which Apache's server reads the key, unless the setting has such a form.
fn missing_form(key: &str, setting: &Setting) -> Option<String> {
    let (is_bare, is_file_key) = (is_among(key, BARE_PROPERTIES), is_among(key, FILE_KEYS));
    let has_prefix = setting.key != key;
    let is_read = match (setting.is_in_file(), has_prefix) {
        (true, true) => false,
        (true, false) => !is_bare,
        (false, true) => !(is_bare || is_file_key) || key == "multiAddress.enabled",
        // The operator gives each group of members its directory like this.
        (false, false) if key == "dataLogDir" => return None,
        (false, false) => is_bare || key == "fsync.warningthresholdms",
    };
    (!is_read)
        .then(|| if is_bare { format!("the option -D{key}") } else { format!("{key} in zoo.cfg") })
}

/// What Apache's server needs to use the key's value, if the configuration lacks it.
fn unmet_condition(key: &str, s: &RawSettings, config: &ServerConfig) -> Option<String> {
    let has_netty = || s.value("serverCnxnFactory").is_some_and(|class| class.contains("Netty"));
    match key {
        // Source: `AdminServerFactory.java`.
        "admin.enableServer" if !config.admin.enabled && s.value(key) != Some("false") => {
            Some("`false` in lower case".into())
        }
        "client.portUnification" if config.tls.client_port_unification && !has_netty() => {
            Some("Netty as its serverCnxnFactory".into())
        }
        "commitLogCount" if config.storage.commit_log_count < COMMIT_LOG_COUNT_MIN => {
            Some(format!("at least {COMMIT_LOG_COUNT_MIN}"))
        }
        _ => None,
    }
}
