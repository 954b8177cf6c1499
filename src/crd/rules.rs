//! Validation of the spec by the API server: CEL rules in the CRD.
//!
//! Unlike a webhook, they work while the operator is down. Each message says what to change.

use crate::reasons::Reason;
use kube::core::{Message, Rule};

/// How long the certificates of members and users are valid by default, and at most. Members with an
/// expired one can't form a quorum, so an operator may be paused or down for ten months.
pub const LIFETIME_DAYS_MAX: i32 = 365;

/// zoo.cfg keys that the operator sets.
pub const RESERVED_KEYS: [&str; 34] = [
    "DigestAuthenticationProvider.digestAlg",
    "DigestAuthenticationProvider.superDigest",
    "DigestAuthenticationProvider.superDigestFile",
    "X509AuthenticationProvider.usersOnly",
    "admin.enableServer",
    "admin.serverAddress",
    "admin.serverPort",
    "archive.credentialsDir",
    "archive.encryptionKeyFile",
    "archive.endpoint",
    "archive.region",
    "archive.retainCount",
    "archive.retainDays",
    "archive.standby",
    "archive.url",
    "clientPort",
    "clientPortAddress",
    "dataDir",
    "dataLogDir",
    "db.autocreate",
    "dynamicConfigFile",
    "electionAlg",
    "enforce.auth.enabled",
    "enforce.auth.schemes",
    "metricsProvider.className",
    "metricsProvider.httpHost",
    "metricsProvider.httpPort",
    "peerType",
    "quorumListenOnAllIPs",
    "reconfigEnabled",
    "sasl.usersFile",
    "sessionRequireClientSASLAuth",
    "skipReconfigACL",
    "standaloneEnabled",
];

/// Prefixes of more keys that the operator sets.
pub const RESERVED_PREFIXES: [&str; 3] = ["server.", "group.", "weight."];

/// zoo.cfg keys of TLS, which the operator sets.
pub const TLS_KEYS: [&str; 13] = [
    "admin.forceHttps",
    "admin.needClientAuth",
    "admin.portUnification",
    "admin.superUser",
    "admin.trustLoopback",
    "client.portUnification",
    "client.requireTls",
    "portUnification",
    "secureClientPort",
    "secureClientPortAddress",
    "sslQuorum",
    "client.certReload",
    "sslQuorumReloadCertFiles",
];

/// Prefixes of more TLS keys.
pub const TLS_PREFIXES: [&str; 1] = ["ssl."];

/// Prefixes of keys that contain a password, which does not belong in a ConfigMap.
pub const SECRET_PREFIXES: [&str; 2] = ["sasl.user.", "SASLAuthenticationProvider.superPassword"];

/// The API group of cert-manager and of its own issuers.
pub const CERT_MANAGER: &str = "cert-manager.io";

/// The names of namespaces and clusters. Source: RFC 1123, label.
pub(super) const NAME_PATTERN: &str = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$";

/// The most users.
pub const USERS_MAX: usize = 100;
/// The longest name of a user.
pub const USER_NAME_LENGTH_MAX: usize = 128;

/// Common zoo.cfg keys, whose misspellings are rejected.
pub const KNOWN_KEYS: [&str; 20] = [
    "autopurge.purgeInterval",
    "autopurge.snapRetainCount",
    "4lw.commands.whitelist",
    "cnxTimeout",
    "forceSync",
    "globalOutstandingLimit",
    "initLimit",
    "leaderServes",
    "localSessionsEnabled",
    "localSessionsUpgradingEnabled",
    "maxClientCnxns",
    "maxCnxns",
    "maxSessionTimeout",
    "minSessionTimeout",
    "preAllocSize",
    "skipACL",
    "snapCount",
    "syncEnabled",
    "syncLimit",
    "tickTime",
];

/// The most zoo.cfg keys. It limits the cost of rules for them.
pub const CONFIG_KEYS_MAX: u32 = 64;
/// The longest zoo.cfg value. It limits the cost of rules, too.
pub const CONFIG_VALUE_LENGTH_MAX: u32 = 1024;

/// The longest cluster name. It leaves a margin: revision labels (`<name>-<10 characters>`) and the
/// longest Service name (`<name>-headless`) are limited to 63 characters.
pub const NAME_LENGTH_MAX: usize = 40;

/// The most voting members. More would only make writes slower.
pub const REPLICAS_MAX: i32 = 15;

/// The most observers. Each one costs the leader a stream.
pub const OBSERVERS_MAX: i32 = 50;

/// The default size of a volume.
pub const DEFAULT_VOLUME_SIZE: &str = "10Gi";

pub(super) fn rule(expression: impl Into<String>, sentence: impl Into<String>) -> Rule {
    Rule::new(expression.into()).message(Message::Message(sentence.into()))
}

pub(super) fn cluster_name_is_valid() -> Rule {
    rule(
        format!(
            "self.metadata.name.size() <= {NAME_LENGTH_MAX} && \
             self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')"
        ),
        format!(
            "choose a name of at most {NAME_LENGTH_MAX} lower-case letters, digits and '-' that \
             begins with a letter: it becomes part of the names of pods and Services"
        ),
    )
}

pub(super) fn replicas_in_range() -> Rule {
    rule(
        format!("self >= 1 && self <= {REPLICAS_MAX}"),
        format!(
            "set replicas to a number from 1 to {REPLICAS_MAX}, preferably 3 or 5. To stop an \
             ensemble and keep its volumes, delete the resource with storage.retention: Retain"
        ),
    )
}

pub(super) fn observers_in_range() -> Rule {
    rule(
        format!("self >= 0 && self <= {OBSERVERS_MAX}"),
        format!("set observers to a number from 0 to {OBSERVERS_MAX}"),
    )
}

pub(super) fn no_tls_key() -> Rule {
    let keys = TLS_KEYS.iter().map(|key| (*key).to_owned()).chain(misspellings(TLS_KEYS));
    let prefixes = TLS_PREFIXES.map(|prefix| format!("key.startsWith('{prefix}')")).join(" || ");
    rule(
        format!("{} && self.all(key, !({prefixes}))", none_of(keys)),
        "remove this TLS key from config: the operator sets up TLS; spec.tls has its options",
    )
}

pub(super) fn no_password_in_config() -> Rule {
    let prefixes = SECRET_PREFIXES.map(|prefix| format!("key.startsWith('{prefix}')")).join(" || ");
    rule(
        format!("self.all(key, !({prefixes}))"),
        "remove the password from config, where everyone can read it: put it into a Secret, and name \
         that Secret in auth.users",
    )
}

pub(super) fn user_name_is_valid() -> Rule {
    rule(
        "self != 'super' && self.matches('^[A-Za-z0-9][A-Za-z0-9._@-]*$')",
        "choose a user name of letters, digits, '.', '_', '@' and '-' that begins with a letter or a \
         digit. The name super is reserved for the superuser, whose password is set in auth.superuser",
    )
}

pub(super) fn generated_secret_can_be_named() -> Rule {
    const LABEL: &str = "[a-z0-9]([-a-z0-9]*[a-z0-9])?";
    rule(
        format!(r"has(self.secretName) || self.name.matches('^{LABEL}([.]{LABEL})*$')"),
        "set secretName, or choose a name of lower-case letters, digits, '-' and '.' only: it becomes \
         part of the name of the Secret that the operator creates",
    )
}

pub(super) fn key_needs_secret_name() -> Rule {
    rule(
        "has(self.secretName) || !has(self.key)",
        "remove key, or set secretName: without it, the operator generates the password",
    )
}

pub(super) fn required_login_has_users() -> Rule {
    rule(
        "!(has(self.requireAuthentication) && self.requireAuthentication) || \
         (has(self.users) && size(self.users) > 0) || \
         (has(self.userNamespaces) && size(self.userNamespaces) > 0)",
        "add users to auth.users, or remove auth.requireAuthentication: without users no client can \
         log in",
    )
}

pub(super) fn one_source_of_the_client_certificate() -> Rule {
    rule(
        "!(has(self.issuerRef) && has(self.secretName))",
        "remove tls.issuerRef or tls.secretName: the secure client port has one certificate",
    )
}

pub(super) fn issuer_kind_is_known() -> Rule {
    rule(
        format!(
            "(has(self.group) && self.group != '{CERT_MANAGER}') || !has(self.kind) || \
             self.kind in ['Issuer', 'ClusterIssuer']"
        ),
        "set issuerRef.kind to Issuer or ClusterIssuer, or issuerRef.group to the API group of this kind",
    )
}

pub(super) fn shared_user_name_is_valid() -> Rule {
    rule(
        "self.metadata.name.matches('^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$')",
        "choose a name of at most 63 lower-case letters, digits and '-': it becomes part of the user's \
         name and of the names of nodes",
    )
}

pub(super) fn cluster_is_immutable() -> Rule {
    rule(
        "self == oldSelf",
        "cluster is immutable, because nodes are not moved. Set it back, or create another ZooKeeperUser",
    )
}

pub(super) fn cluster_of_backup_is_immutable() -> Rule {
    rule("self == oldSelf", "cluster is immutable. Set it back, or create another ZooKeeperBackup")
}

pub(crate) const URL_OR_VOLUME_CLAIM: &str =
    "set either url or volumeClaim; endpoint, region and credentialsSecret need url";

pub(super) fn url_or_volume_claim() -> Rule {
    rule(
        "has(self.volumeClaim) ? !(has(self.url) || has(self.endpoint) || has(self.region) || \
         has(self.credentialsSecret)) : has(self.url)",
        URL_OR_VOLUME_CLAIM,
    )
}

pub(crate) const ARCHIVE_URL: &str = "write url as s3://bucket/path, gs://bucket/path or \
    az://container/path, with letters, digits, '.', '_' and '-'";

pub(super) fn archive_url_is_valid() -> Rule {
    rule("self.matches('^(s3|gs|az):/(/[-._A-Za-z0-9]+)+/?$')", ARCHIVE_URL)
}

pub(crate) const MOMENT: &str = "set restoreFrom.at to latest, a zxid such as \"0x1000004bb\", or a \
    time with its zone such as \"2026-12-17T10:00:00Z\"";

pub(super) fn moment_is_valid() -> Rule {
    rule(
        "self.matches('^(latest|0x[0-9a-fA-F]{1,16}|[-0-9]{10}T[0-9:.]+(Z|[-+][0-9:]{5}))$')",
        MOMENT,
    )
}

pub(crate) const DESTINATION_IS_SOURCE: &str = "choose a backup.destination other than \
    restoreFrom.archive: an archive holds the history of one ensemble";

pub(super) fn destination_is_not_the_source() -> Rule {
    let same = ["url", "endpoint", "volumeClaim"].map(|field| {
        let one = format!("self.backup.destination.{field}");
        let other = format!("self.restoreFrom.archive.{field}");
        format!("(has({one}) ? has({other}) && {one} == {other} : !has({other}))")
    });
    rule(
        format!("!(has(self.backup) && has(self.restoreFrom) && {})", same.join(" && ")),
        DESTINATION_IS_SOURCE,
    )
}

pub(crate) const BACKUP_NEEDS_TLS: &str = "remove backup, or tls.members: Disabled. Members accept \
    the operator's commands for the archive only with TLS";

pub(super) fn backup_has_member_tls() -> Rule {
    rule(
        "!(has(self.backup) && has(self.tls) && has(self.tls.members) && self.tls.members == 'Disabled')",
        BACKUP_NEEDS_TLS,
    )
}

const HAD_QUORUM: &str = "has(oldSelf.status) && has(oldSelf.status.clusterId)";

pub(super) fn restore_is_not_added() -> Rule {
    rule(
        "!has(self.spec.restoreFrom) || has(oldSelf.spec.restoreFrom)",
        "restoreFrom cannot be added to an existing cluster: create another cluster with it, or \
         restore nodes with `kubectl zk restore`",
    )
}

pub(super) fn restore_is_not_abandoned() -> Rule {
    rule(
        format!("has(self.spec.restoreFrom) || !has(oldSelf.spec.restoreFrom) || ({HAD_QUORUM})"),
        "restoreFrom cannot be removed before the data is restored, because the ensemble would \
         start empty: correct it, or delete the cluster",
    )
}

pub(super) fn completed_restore_is_immutable() -> Rule {
    rule(
        format!(
            "!(has(self.spec.restoreFrom) && has(oldSelf.spec.restoreFrom) && {HAD_QUORUM}) || \
             self.spec.restoreFrom == oldSelf.spec.restoreFrom"
        ),
        "restoreFrom cannot be changed after the data is restored: remove it, or create another cluster",
    )
}

pub(super) fn ephemeral_is_immutable() -> Rule {
    let ephemeral = |object: &str| {
        format!(
            "(has({object}.storage) && has({object}.storage.ephemeral) && {object}.storage.ephemeral)"
        )
    };
    rule(
        format!("{} == {}", ephemeral("self"), ephemeral("oldSelf")),
        "storage.ephemeral is immutable, because existing data would not be moved. Set it back, or \
         create a second cluster",
    )
}

pub(super) fn ephemeral_or_volumes() -> Rule {
    rule(
        "!(has(self.storage) && has(self.storage.ephemeral) && self.storage.ephemeral) || \
         !(has(self.storage.data) || has(self.storage.log))",
        "remove storage.data and storage.log, or storage.ephemeral: data kept in the pods has no volumes",
    )
}

pub(super) fn server_ids_in_range() -> Rule {
    rule(
        "(has(self.firstServerId) ? self.firstServerId : 1) >= 1 && \
         (has(self.firstServerId) ? self.firstServerId : 1) + self.replicas + \
         (has(self.observers) ? self.observers : 0) <= 256",
        "server ids run from 1 to 255: lower firstServerId so that firstServerId + replicas + \
         observers - 1 is at most 255",
    )
}

pub(super) fn first_server_id_is_immutable() -> Rule {
    rule(
        "(has(self.firstServerId) ? self.firstServerId : 1) == \
         (has(oldSelf.firstServerId) ? oldSelf.firstServerId : 1)",
        "firstServerId is immutable, because the ids are stored on the members' disks. Set it back",
    )
}

/// `storage.<volume>.<field>`, or `otherwise` if it is unset.
fn volume_field(object: &str, volume: &str, field: &str, otherwise: &str) -> String {
    format!(
        "(has({object}.storage) && has({object}.storage.{volume}) && \
         has({object}.storage.{volume}.{field}) ? {object}.storage.{volume}.{field} : '{otherwise}')"
    )
}

/// A size can be set back while the status has a reason that a refused expansion causes.
pub(super) fn volume_never_shrinks(volume: &str) -> Rule {
    let new = volume_field("self.spec", volume, "size", DEFAULT_VOLUME_SIZE);
    let old = volume_field("oldSelf.spec", volume, "size", DEFAULT_VOLUME_SIZE);
    rule(
        format!(
            "!isQuantity({new}) || !isQuantity({old}) || \
             quantity({new}).compareTo(quantity({old})) >= 0 || \
             (has(oldSelf.status) && has(oldSelf.status.conditions) && \
             oldSelf.status.conditions.exists(c, c.reason in ['{}', '{}']))",
            Reason::VolumeNotExpandable.name(),
            Reason::ReconcileFailed.name()
        ),
        format!(
            "storage.{volume}.size cannot shrink, because Kubernetes cannot make a volume smaller. \
             Keep the old size, or set a larger one (default: {DEFAULT_VOLUME_SIZE})"
        ),
    )
}

pub(super) fn storage_class_is_immutable(volume: &str) -> Rule {
    let new = volume_field("self", volume, "storageClassName", "");
    let old = volume_field("oldSelf", volume, "storageClassName", "");
    rule(
        format!("{new} == {old}"),
        format!(
            "storage.{volume}.storageClassName is immutable: a volume cannot change its class. Set it \
             back, or create a second cluster"
        ),
    )
}

pub(super) fn log_volume_is_immutable() -> Rule {
    rule(
        "(has(self.storage) && has(self.storage.log)) == (has(oldSelf.storage) && has(oldSelf.storage.log))",
        "storage.log cannot be added or removed later: the transaction log would stay on the other \
         volume. Set it back, or create a second cluster",
    )
}

pub(super) fn size_is_a_quantity() -> Rule {
    rule(
        "isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))",
        "write the size as a Kubernetes quantity above zero, such as 10Gi",
    )
}

/// Common misspellings of the keys.
///
/// Other spellings are left to `crate::spec`: converting a key to lower case would exceed the API
/// server's cost limit for rules, because keys have no maximum length. Comparing keys is cheap.
fn misspellings<'a>(keys: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let mut forms = Vec::new();
    for key in keys {
        let (first, rest) = key.split_at(1);
        for form in [
            key.to_ascii_lowercase(),
            key.to_ascii_uppercase(),
            format!("{}{rest}", first.to_ascii_uppercase()),
        ] {
            if form != key && !forms.contains(&form) {
                forms.push(form);
            }
        }
    }
    forms
}

fn none_of(keys: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let keys: Vec<String> = keys.into_iter().map(|key| format!("'{}'", key.as_ref())).collect();
    format!("self.all(key, !(key in [{}]))", keys.join(", "))
}

pub(super) fn no_reserved_key() -> Rule {
    let forms = misspellings(RESERVED_KEYS);
    rule(
        none_of(RESERVED_KEYS.iter().map(|key| (*key).to_owned()).chain(forms)),
        "remove this key from config: the operator sets directories, ports, quorumListenOnAllIPs, \
         standaloneEnabled, reconfigEnabled, dynamicConfigFile, db.autocreate, the AdminServer and \
         the metrics provider. The superuser, users and required logins are set in auth, the archive in \
         backup",
    )
}

pub(super) fn no_server_list() -> Rule {
    let prefixes =
        RESERVED_PREFIXES.map(|prefix| format!("key.startsWith('{prefix}')")).join(" || ");
    rule(
        format!("self.all(key, !({prefixes}))"),
        "remove server.N, group.N and weight.N from config: the operator sets the members, from replicas",
    )
}

pub(super) fn no_property_prefix() -> Rule {
    rule(
        "self.all(key, !key.startsWith('zookeeper.'))",
        "write the key without 'zookeeper.': zoo.cfg has snapCount, not zookeeper.snapCount. Two \
         spellings of one key could contradict each other",
    )
}

pub(super) fn no_misspelt_key() -> Rule {
    rule(
        none_of(misspellings(KNOWN_KEYS)),
        "zoo.cfg keys are case-sensitive: write tickTime, not ticktime. Two spellings of one key could \
         contradict each other",
    )
}

pub(super) fn values_are_single_lines() -> Rule {
    rule(
        "self.all(key, type(self[key]) == int || !self[key].matches(r'[\\n\\r\\\\]'))",
        "a zoo.cfg value is one line without a backslash",
    )
}

/// The operator reads numbers of 32 bits.
pub(super) fn numbers_are_small() -> Rule {
    rule(
        "self.all(key, type(self[key]) != int || (self[key] >= -2147483648 && self[key] <= 2147483647))",
        "write whole numbers above 2147483647 in quotes",
    )
}

/// Accepts a whole number within bounds, if the key is set.
pub(super) fn number_within(key: &str, min: u32, max: u32, why: &str) -> Rule {
    let value = format!("self['{key}']");
    rule(
        format!(
            "!('{key}' in self) || (type({value}) == int ? ({value} >= {min} && {value} <= {max}) : \
             ({value}.matches('^[0-9]{{1,9}}$') && int({value}) >= {min} && int({value}) <= {max}))"
        ),
        format!("config.{key} must be a whole number from {min} to {max}: {why}"),
    )
}
