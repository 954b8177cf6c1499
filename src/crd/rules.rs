//! Validation of the spec by the API server: CEL rules in the CRD.
//!
//! Unlike a webhook, they work while the operator is down. Each message says what to change.

use kube::core::{Message, Rule};

/// How long the certificates of members and users are valid by default, and at most. Members with an
/// expired one can't form a quorum, so an operator may be paused or down for ten months.
pub const LIFETIME_DAYS_MAX: i32 = 365;

/// zoo.cfg keys that the operator sets.
pub const RESERVED_KEYS: [&str; 41] = [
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
    "java.security.auth.login.config",
    "java.security.krb5.realm",
    "kerberos.removeHostFromPrincipal",
    "kerberos.removeRealmFromPrincipal",
    "logLevel",
    "metricsProvider.className",
    "metricsProvider.httpHost",
    "metricsProvider.httpPort",
    "peerType",
    "quorumListenOnAllIPs",
    "reconfigEnabled",
    "sasl.serverconfig",
    "sasl.usersFile",
    "security.auth_to_local",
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
/// The names of other objects. Source: RFC 1123, subdomain.
pub(super) const OBJECT_NAME_PATTERN: &str =
    r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$";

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

/// The whole numbers that a zoo.cfg key may have.
pub(crate) struct NumberRange {
    pub key: &'static str,
    pub min: u32,
    pub max: u32,
    meaning: &'static str,
}

impl NumberRange {
    pub(crate) fn message(&self) -> String {
        let Self { key, min, max, meaning } = self;
        format!("config.{key} must be a whole number from {min} to {max}: it is {meaning}")
    }
}

pub(crate) const NUMBER_RANGES: [NumberRange; 3] = [
    NumberRange {
        key: "tickTime",
        min: 100,
        max: 60_000,
        meaning: "the length of a tick in milliseconds, the unit of all timeouts",
    },
    NumberRange {
        key: "initLimit",
        min: 1,
        max: 10_000,
        meaning: "how many ticks a member may take to synchronise with the leader",
    },
    NumberRange {
        key: "syncLimit",
        min: 1,
        max: 10_000,
        meaning: "how many ticks a member may lag behind the leader",
    },
];

/// The most zoo.cfg keys. It limits the cost of rules for them.
pub const CONFIG_KEYS_MAX: u32 = 64;
/// The longest zoo.cfg value. It limits the cost of rules, too.
pub const CONFIG_VALUE_LENGTH_MAX: u32 = 1024;

/// The longest cluster name. A pod's revision label (`<StatefulSet>-<10 characters>`) is limited
/// to 63 characters. The names of Services and pods have that limit, too, but shorter suffixes.
pub const NAME_LENGTH_MAX: usize = 52;
/// The longest name of a cluster with observers.
pub(crate) const NAME_WITH_OBSERVERS_LENGTH_MAX: usize = NAME_LENGTH_MAX - "-observer".len();

/// The most voting members. More would only make writes slower.
pub const REPLICAS_MAX: i32 = 15;

/// The most observers. Each one costs the leader a stream.
pub const OBSERVERS_MAX: i32 = 50;

/// The distance between the ids of the first voter and the first observer.
pub const OBSERVER_ID_OFFSET: u8 = 100;

/// The default size of a volume.
pub const DEFAULT_VOLUME_SIZE: &str = "10Gi";

fn rule(expression: impl Into<String>, sentence: impl Into<String>) -> Rule {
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

pub(crate) fn name_too_long_for_observers() -> String {
    format!(
        "remove observers, or choose a name of at most {NAME_WITH_OBSERVERS_LENGTH_MAX} characters: \
         the name of their StatefulSet would be too long"
    )
}

pub(super) fn observers_can_be_named() -> Rule {
    rule(
        format!(
            "self.metadata.name.size() <= {NAME_WITH_OBSERVERS_LENGTH_MAX} || \
             self.spec.?observers.?replicas.orValue(0) == 0"
        ),
        name_too_long_for_observers(),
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
        format!(r"has(self.passwordSecretRef) || self.name.matches('^{LABEL}([.]{LABEL})*$')"),
        "set passwordSecretRef, or choose a name of lower-case letters, digits, '-' and '.' only: it becomes \
         part of the name of the Secret that the operator creates",
    )
    .field_path(".name")
}

pub(super) fn required_login_has_users() -> Rule {
    rule(
        "!(has(self.requireAuthentication) && self.requireAuthentication) || has(self.kerberos) || \
         (has(self.users) && size(self.users) > 0) || \
         (has(self.userNamespaces) && size(self.userNamespaces) > 0)",
        NO_LOGINS,
    )
    .field_path(".requireAuthentication")
}

pub(crate) const NO_LOGINS: &str = "add users to auth.users, set auth.kerberos, or remove \
    auth.requireAuthentication: without users no client can log in";

pub(crate) const NO_TENANT_NAMES: &str = "choose names without a dot in auth.users: with \
    auth.userNamespaces, a name like team-a.orders belongs to a ZooKeeperUser";

/// The pattern matches what `Tenant::of_user` accepts.
pub(super) fn users_are_no_tenants() -> Rule {
    rule(
        "!has(self.users) || !has(self.userNamespaces) || size(self.userNamespaces) == 0 || \
         self.users.all(user, !user.name.matches('^[-a-z0-9]+[.][-.a-z0-9]+$'))",
        NO_TENANT_NAMES,
    )
    .field_path(".users")
}

pub(crate) const ONE_CLIENT_CERTIFICATE: &str =
    "remove issuerRef or secretRef from tls.clients: the secure client port has one certificate";

pub(super) fn one_source_of_the_client_certificate() -> Rule {
    rule("!(has(self.issuerRef) && has(self.secretRef))", ONE_CLIENT_CERTIFICATE)
}

pub(super) fn issuer_kind_is_known() -> Rule {
    rule(
        format!(
            "(has(self.group) && self.group != '{CERT_MANAGER}') || !has(self.kind) || \
             self.kind in ['Issuer', 'ClusterIssuer']"
        ),
        "set issuerRef.kind to Issuer or ClusterIssuer, or issuerRef.group to the API group of this kind",
    )
    .field_path(".kind")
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
        "clusterRef is immutable, because nodes are not moved. Set it back, or create another ZooKeeperUser",
    )
}

pub(super) fn cluster_of_backup_is_immutable() -> Rule {
    rule(
        "self == oldSelf",
        "clusterRef is immutable. Set it back, or create another ZooKeeperBackup",
    )
}

pub(crate) const URL_OR_VOLUME_CLAIM: &str =
    "set either url or volumeClaimRef; endpoint, region and credentialsSecretRef need url";

pub(super) fn url_or_volume_claim() -> Rule {
    rule(
        "has(self.volumeClaimRef) ? !(has(self.url) || has(self.endpoint) || has(self.region) || \
         has(self.credentialsSecretRef)) : has(self.url)",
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
    // The API server cannot estimate the cost of comparing optional values.
    let same =
        [("url", ""), ("endpoint", ""), ("volumeClaimRef", ".name")].map(|(field, inner)| {
            let one = format!("self.backup.destination.{field}");
            let other = format!("self.restoreFrom.archive.{field}");
            format!("(has({one}) ? has({other}) && {one}{inner} == {other}{inner} : !has({other}))")
        });
    rule(
        format!(
            "!(has(self.backup) && has(self.restoreFrom) && has(self.restoreFrom.archive) && {})",
            same.join(" && ")
        ),
        DESTINATION_IS_SOURCE,
    )
    .field_path(".backup.destination")
}

pub(crate) const BACKUP_NEEDS_TLS: &str = "remove backup, or tls.members.mode: Disabled. Members accept \
    the operator's commands for the archive only with TLS";

pub(super) fn backup_has_member_tls() -> Rule {
    rule(
        "!has(self.backup) || self.?tls.?members.?mode.orValue('') != 'Disabled'",
        BACKUP_NEEDS_TLS,
    )
    .field_path(".backup")
}

pub(crate) const ARCHIVE_OR_BACKUP: &str =
    "set either restoreFrom.archive, or restoreFrom.backupRef without restoreFrom.at";

pub(super) fn archive_or_backup() -> Rule {
    rule(
        "has(self.backupRef) ? !has(self.archive) && !has(self.at) : has(self.archive)",
        ARCHIVE_OR_BACKUP,
    )
}

const HAD_QUORUM: &str = "has(oldSelf.status) && has(oldSelf.status.clusterId)";

pub(super) fn restore_is_not_added() -> Rule {
    rule(
        "!has(self.spec.restoreFrom) || has(oldSelf.spec.restoreFrom)",
        "restoreFrom cannot be added to an existing cluster: create another cluster with it, or \
         restore nodes with `kubectl zk restore`",
    )
    .field_path(".spec.restoreFrom")
}

pub(super) fn restore_is_not_abandoned() -> Rule {
    rule(
        format!("has(self.spec.restoreFrom) || !has(oldSelf.spec.restoreFrom) || ({HAD_QUORUM})"),
        "restoreFrom cannot be removed before the data is restored, because the ensemble would \
         start empty: correct it, or delete the cluster",
    )
    .field_path(".spec.restoreFrom")
}

pub(super) fn completed_restore_is_immutable() -> Rule {
    rule(
        format!(
            "!(has(self.spec.restoreFrom) && has(oldSelf.spec.restoreFrom) && {HAD_QUORUM}) || \
             self.spec.restoreFrom == oldSelf.spec.restoreFrom"
        ),
        "restoreFrom cannot be changed after the data is restored: remove it, or create another cluster",
    )
    .field_path(".spec.restoreFrom")
}

pub(crate) const ADOPTION: &str = "give the resource the name of adopt.statefulSetRef, because the \
    pods keep their names. With adopt, there can be no restoreFrom";

pub(super) fn adoption_keeps_the_name() -> Rule {
    rule(
        "!has(self.spec.adopt) || \
         (self.spec.adopt.statefulSetRef.name == self.metadata.name && !has(self.spec.restoreFrom))",
        ADOPTION,
    )
    .field_path(".spec.adopt")
}

pub(super) fn adoption_stays() -> Rule {
    rule(
        "has(self.adopt) == has(oldSelf.adopt)",
        "adopt can be neither added nor removed, because the layout of the volumes depends on it. To \
         end an adoption, set adopt.goal to Revert or Finish",
    )
    .field_path(".adopt")
}

fn is_ephemeral(spec: &str) -> String {
    format!("({spec}.?storage.?type.orValue('') == 'Ephemeral')")
}

pub(super) fn storage_type_is_immutable() -> Rule {
    rule(
        format!("{} == {}", is_ephemeral("self"), is_ephemeral("oldSelf")),
        "storage.type is immutable, because existing data would not be moved. Set it back, or \
         create a second cluster",
    )
    .field_path(".storage.type")
}

pub(crate) const EPHEMERAL_HAS_NO_VOLUMES: &str = "remove the volumes, their retention and their \
    update policy, or storage.type: data kept in the pods has no volumes";

pub(super) fn ephemeral_has_no_volumes() -> Rule {
    let fields =
        ["data", "log", "retention", "updatePolicy"].map(|it| format!("has(self.storage.{it})"));
    rule(
        format!(
            "!{} || !({} || self.?observers.?storage.hasValue())",
            is_ephemeral("self"),
            fields.join(" || ")
        ),
        EPHEMERAL_HAS_NO_VOLUMES,
    )
    .field_path(".storage")
}

pub(crate) const EPHEMERAL_CANNOT_STOP: &str = "with storage.type Ephemeral, 0 replicas would \
    delete all data: delete the cluster instead";

pub(super) fn ephemeral_is_not_stopped() -> Rule {
    rule(format!("self.replicas > 0 || !{}", is_ephemeral("self")), EPHEMERAL_CANNOT_STOP)
        .field_path(".replicas")
}

pub(crate) const SERVER_IDS: &str = "server ids run from 1 to 255, and those of observers begin at \
    firstServerId + 100: lower firstServerId";

pub(super) fn server_ids_in_range() -> Rule {
    let observers = "self.?observers.?replicas.orValue(0)";
    rule(
        format!(
            "self.?firstServerId.orValue(1) + \
             ({observers} > 0 ? {OBSERVER_ID_OFFSET} + {observers} : self.replicas) <= 256"
        ),
        SERVER_IDS,
    )
    .field_path(".firstServerId")
}

pub(super) fn first_server_id_is_immutable() -> Rule {
    rule(
        "self.?firstServerId.orValue(1) == oldSelf.?firstServerId.orValue(1)",
        "firstServerId is immutable, because the ids are stored on the members' disks. Set it back",
    )
    .field_path(".firstServerId")
}

pub(super) fn size_is_a_quantity() -> Rule {
    rule(
        "type(self) == int ? self > 0 : isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))",
        "write the size as a Kubernetes quantity above zero, such as 10Gi",
    )
}
