//! How Apache's server reads the value of a flag or a number, and which keys only zoo.cfg can set.
//! `apache_tests` compares this with its code.

/// Keys that only zoo.cfg can set, and whose syntax is checked. Any other line `x` of zoo.cfg sets
/// the system property `zookeeper.x`. Source: `QuorumPeerConfig.java` parseProperties.
pub(crate) const FILE_KEYS: &str = "autopurge.* clientPort* connectToLearnerMasterLimit dataDir dataLogDir \
    dynamicConfigFile group* initLimit localSessions* maxClientCnxns maxSessionTimeout \
    metricsProvider.* minSessionTimeout multiAddress.enabled observerMasterPort peerType \
    portUnification quorum.auth.* quorumListenOnAllIPs reconfigEnabled secureClientPort* server.* \
    sslQuorum standaloneEnabled syncLimit tickTime version weight*";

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

/// What replaces `text`, the value of a numeric key whose range here is `low..=high`. That is the
/// number that Apache's server reads, moved into the range, or the default. `None`: `text` is
/// parsed as written, because it is plainly valid or must be refused.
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
        // Below a positive minimum, as with 0 or -1, the author wanted no limit, not the tightest
        // one.
        Some(Substitute::Default)
    } else {
        Some(Substitute::Value(number.clamp(low, high).to_string()))
    }
}

/// Parses a decimal, hexadecimal (`0x`, `#`) or octal (leading `0`) number. Source: `Long.decode`.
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
