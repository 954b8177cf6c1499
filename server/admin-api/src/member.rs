//! `GET /member`: what a member reports about itself. The operator decides by it.
//!
//! To add a field:
//! 1. Add it to [`MemberReport`] as an `Option`: during an upgrade, some members don't send it yet.
//! 2. Fill it in `server/src/admin/member.rs`. Add its key to the test of the complete page below,
//!    and to the list in `server/src/engine/client_tests/admin.rs`.
//! 3. To show it in a ZooKeeperCluster, follow "Add a field of the status" in `CONTRIBUTING.md`.

use crate::OrUnknown;
use crate::archive::ArchiveReport;
use crate::disk::DiskReport;
use crate::kerberos::KerberosReport;
use crate::memory::MemoryReport;
use crate::observation::Observation;
use crate::settings::SettingsReport;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use zk_protocol::ids::{Epoch, ServerId, Zxid};
use zk_protocol::server_list::Role;

/// The Apache ZooKeeper release whose security fixes this build has (`docs/operate/threat-model.md`), then its
/// own version.
pub const VERSION: &str = concat!("3.9.7-", env!("CARGO_PKG_VERSION"));

/// The body of `GET /member`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberReport {
    /// The member's id.
    pub server_id: ServerId,
    /// Its part in the ensemble.
    pub state: OrUnknown<MemberState>,
    /// Whether it votes.
    pub role: OrUnknown<Role>,
    /// Whether it serves reads and writes.
    pub serving: bool,
    /// The id of its leader, which may be itself.
    pub leader_id: Option<ServerId>,
    /// Its [`VERSION`].
    pub version: String,
    /// The last transaction that it has applied.
    pub last_zxid: Zxid,
    /// From its epoch file.
    #[serde(default)]
    pub current_epoch: Epoch,
    /// From its epoch file.
    #[serde(default)]
    pub accepted_epoch: Epoch,
    /// The version of its active configuration.
    pub config_version: Zxid,
    /// Its active configuration, as in `/zookeeper/config`.
    #[serde(default)]
    pub config: String,
    /// The cluster that its disk was created for.
    pub cluster_id: Option<String>,
    /// The voters in its active configuration.
    #[serde(default)]
    pub voters: Vec<ServerId>,
    /// On the leader: its learners. On a follower: the observers that learn from it.
    #[serde(default)]
    pub learners: Vec<LearnerReport>,
    /// The number of its clients' connections.
    #[serde(default)]
    pub connections: usize,
    /// The number of clients without TLS.
    pub plaintext_clients: usize,
    /// Who is connected. `None` without `admin.needClientAuth`, where anybody may read this page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<ClientsReport>,
    /// The error that keeps it from serving, such as a full disk.
    pub fault: Option<String>,
    /// Its disk. `None`: not measured yet.
    pub disk: Option<DiskReport>,
    /// Its memory. `None`: it has no limit, and refuses no writes for that of another member.
    pub memory: Option<MemoryReport>,
    /// What it has applied from its zoo.cfg.
    #[serde(default)]
    pub settings: SettingsReport,
    /// The version of the `sasl.usersFile` in effect, if its first line is `# version N`.
    pub users_version: Option<u64>,
    /// The logins of the users in that version of the file, by name. Tenants are left out.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub password_logins: BTreeMap<String, LoginOutcome>,
    /// Its keytab. `None`: it does not accept Kerberos.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kerberos: Option<KerberosReport>,
    /// The passwords that new sessions get.
    #[serde(default)]
    pub session_passwords: OrUnknown<SessionPasswordMode>,
    /// Its archiver. `None`: it started without `archive.url`.
    pub archive: Option<ArchiveReport>,
    /// `None` unless it is an unlisted observer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observation: Option<Observation>,
    /// How far it uses TLS with other members.
    pub peer_tls: OrUnknown<ProtectionLevel>,
    /// How far it uses logins with other members.
    #[serde(default)]
    pub peer_login: OrUnknown<ProtectionLevel>,
    /// The certificates that it uses.
    pub certificates: CertificateReports,
}

impl MemberReport {
    /// Whether other members ignore this member's votes, which it reports as the zxid -1. Its disk
    /// may then lack acknowledged writes: the disk is damaged, or empty and not initialised.
    pub fn has_no_vote(&self) -> bool {
        self.last_zxid == Zxid(-1)
    }

    /// Whether the member has applied any transaction.
    pub fn has_data(&self) -> bool {
        self.last_zxid > Zxid::ZERO
    }
}

/// The clients that have a session on a member. Each list has at most [`ClientsReport::LEN_MAX`] entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ClientsReport {
    /// The addresses of all.
    pub addresses: BTreeSet<IpAddr>,
    /// The addresses of those without a login.
    pub anonymous: BTreeSet<IpAddr>,
    /// The Kerberos principals that are neither tenants nor superusers.
    pub principals: BTreeSet<String>,
    /// Those that have presented a certificate.
    pub certificates: BTreeSet<CertifiedClient>,
}

/// A client with a certificate. The names are written as in RFC 2253.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CertifiedClient {
    /// The certificate's CA.
    pub issuer: String,
    /// The certificate's subject.
    pub subject: String,
    /// The client's address.
    pub address: IpAddr,
}

impl ClientsReport {
    /// Keeps the page small.
    pub const LEN_MAX: usize = 100;
}

/// The best outcome of a user's logins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LoginOutcome {
    /// Each had a wrong password.
    Refused,
    /// At least one has succeeded.
    Accepted,
}

/// The member's part in the ensemble.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberState {
    /// Leads.
    Leading,
    /// Follows with a vote.
    Following,
    /// Follows without a vote.
    Observing,
    /// Looks for a leader.
    Looking,
    /// Runs without an ensemble.
    Standalone,
    /// Reads its disk.
    #[default]
    Starting,
}

impl fmt::Display for MemberState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A follower or observer, as the member that it learns from sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LearnerReport {
    /// Its id.
    pub id: ServerId,
    /// Whether it votes.
    pub role: OrUnknown<Role>,
    /// Whether it has received the leader's whole history, and is not far behind a majority.
    pub synced: bool,
    /// The last zxid that it acknowledged.
    #[serde(default)]
    pub zxid: Zxid,
}

/// Which passwords new sessions get.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SessionPasswordMode {
    /// Apache's: a member can check no others.
    #[default]
    Apache,
    /// Apache's, although all members can check keyed ones.
    Waiting,
    /// Keyed ones.
    Keyed,
}

/// How far members use a protection of their connections to each other: TLS, or logins. Members with
/// neighbouring levels understand each other, so a running ensemble changes by one level at a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ProtectionLevel {
    /// They do not use it.
    #[default]
    Off,
    /// They connect without it, but accept connections with it.
    Accepted,
    /// They connect with it, but accept connections without it.
    Used,
    /// They accept only connections with it.
    Required,
}

/// The key of zoo.cfg that each level of logins adds. Source: `QuorumAuth.java`.
const LOGIN_KEYS: [(ProtectionLevel, &str); 3] = [
    (ProtectionLevel::Accepted, "quorum.auth.enableSasl"),
    (ProtectionLevel::Used, "quorum.auth.learnerRequireSasl"),
    (ProtectionLevel::Required, "quorum.auth.serverRequireSasl"),
];

impl ProtectionLevel {
    /// The level of TLS for these values of `sslQuorum` and `portUnification`.
    #[must_use]
    pub fn of_tls(ssl_quorum: bool, port_unification: bool) -> Self {
        match (ssl_quorum, port_unification) {
            (false, false) => Self::Off,
            (false, true) => Self::Accepted,
            (true, true) => Self::Used,
            (true, false) => Self::Required,
        }
    }

    /// The level of logins. `is_on` says whether a key of zoo.cfg is true.
    pub fn of_logins(is_on: impl Fn(&str) -> bool) -> Self {
        let reached = LOGIN_KEYS.into_iter().take_while(|(_, key)| is_on(key));
        reached.last().map_or(Self::Off, |(level, _)| level)
    }

    /// The keys of zoo.cfg that are true at this level of logins.
    pub fn login_keys(self) -> impl Iterator<Item = &'static str> {
        LOGIN_KEYS.into_iter().filter(move |(level, _)| *level <= self).map(|(_, key)| key)
    }

    /// The neighbouring level in the direction of `wanted`, or this level if it is the wanted one.
    /// The order is `Off`, `Accepted`, `Used`, `Required`.
    #[must_use]
    pub fn next(self, wanted: Self) -> Self {
        use ProtectionLevel::{Accepted, Off, Required, Used};
        match (self, wanted) {
            (now, wanted) if now == wanted => now,
            (Off, _) | (Used, Off) => Accepted,
            (Accepted, Off) => Off,
            (Accepted, _) | (Required, _) => Used,
            (Used, _) => wanted,
        }
    }
}

/// The certificates of a member's ports. `None`: the ports use no TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateReports {
    /// For connections of clients.
    pub clients: Option<CertificateReport>,
    /// For connections between members, and the AdminServer.
    pub members: Option<CertificateReport>,
}

/// The certificates that a port uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CertificateReport {
    /// The subject of this server's certificate.
    #[serde(default)]
    pub subject: String,
    /// The SHA-256 hash of this server's certificate, in hexadecimal.
    pub fingerprint: String,
    /// When this server's certificate becomes valid, in seconds since 1970.
    #[serde(default)]
    pub starts: i64,
    /// When this server's certificate expires, in seconds since 1970.
    pub expires: i64,
    /// The SHA-256 hashes of the trusted certificates, in hexadecimal.
    pub trusted: Vec<String>,
    /// Why the files can't be used as they are now. The last usable certificates stay in use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    /// The fields that every build sends. Add none: a new field needs a default.
    fn required_fields() -> Value {
        json!({
            "serverId": 1, "state": "looking", "role": "participant", "serving": false,
            "version": "3.9.7-0.1.0", "lastZxid": "0xffffffffffffffff", "configVersion": "0x0",
            "plaintextClients": 0, "peerTls": "off", "certificates": {},
        })
    }

    #[test]
    fn the_page_of_an_earlier_build_is_readable() {
        let report: MemberReport = serde_json::from_value(required_fields()).unwrap();
        assert!(report.has_no_vote() && !report.has_data());
        assert_eq!(report.state.to_string(), "looking");
    }

    #[test]
    fn the_page_of_a_later_build_is_readable() {
        let mut page = required_fields();
        for key in ["state", "role", "peerTls", "sessionPasswords", "newField"] {
            page[key] = json!("new");
        }
        page["archive"] = json!({"backups": [{"name": "a", "state": "new"}]});
        let report: MemberReport = serde_json::from_value(page).unwrap();
        assert_eq!((report.state.known(), report.state.to_string()), (None, "new".to_owned()));
    }

    #[test]
    fn a_complete_page_is_written_as_it_was_read() {
        let time = "2026-01-01T00:00:00.120Z";
        let position = json!({"zxid": "0x100000001", "time": time});
        let span = json!({"from": position, "until": position});
        let archive = json!({
            "active": true, "lagSeconds": 0.5, "expiryError": null,
            "error": {"reason": "StorageFailed", "message": "down", "since": time},
            "restorable": span, "gaps": [span], "newestSnapshot": position, "sizeBytes": 1,
            "verification": {"time": time, "error": null},
            "namedBackups": ["0x1"], "fork": null, "restoredCredentials": null, "drillError": null,
            "drill": {"time": time, "durationSeconds": 0.5, "at": position, "comparedAt": "0x1", "nodes": 4},
            "backups": [{
                "name": "a", "state": "completed", "started": time, "error": null, "zxid": "0x1",
                "sizeBytes": 1, "durationSeconds": 0.5, "range": span,
            }],
        });
        let page = json!({
            "serverId": 1, "state": "leading", "role": "participant", "serving": true, "leaderId": 1,
            "version": VERSION, "lastZxid": "0x100000002", "currentEpoch": 1, "acceptedEpoch": 1,
            "configVersion": "0x100000000", "config": "version=0", "clusterId": null, "voters": [1],
            "learners": [{"id": 2, "role": "observer", "synced": true, "zxid": "0x0"}],
            "connections": 2, "plaintextClients": 1, "fault": null, "sessionPasswords": "keyed",
            "disk": {
                "undoFrom": position, "undoShortened": false,
                "freeBytes": 2, "sizeBytes": 3, "reserveBytes": 1, "low": false,
                "fullAt": time, "refusingWrites": false, "lastCheck": null,
                "lastDamage": {"time": time, "problem": "checksum", "repaired": true},
            },
            "memory": {"usedBytes": 1, "limitBytes": 2, "low": false, "refusingWrites": false},
            "settings": {"live": {"maxClientCnxns": "60"}, "problem": null},
            "archive": archive, "peerTls": "used", "peerLogin": "off", "usersVersion": 3,
            "certificates": {
                "clients": null,
                "members": {"subject": "CN=a", "fingerprint": "0a", "starts": 1, "expires": 2, "trusted": ["0b"]},
            },
        });
        assert_eq!(json!(MemberReport::deserialize(&page).unwrap()), page);
    }
}
