//! One member, a `server.N`: its addresses, its role, and where its clients connect.
//! Source: `QuorumPeer.java` QuorumServer.

use super::ServerListError;
use crate::ids::ServerId;
use core::net::IpAddr;
use std::fmt;

/// A host name or IP address, and a port. Names are resolved at every use: in Kubernetes they
/// outlive their addresses.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct HostPort {
    /// A name, an IPv4 or an IPv6 address, the last without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl HostPort {
    /// `host` at `port`.
    #[must_use]
    pub fn new(host: impl Into<String>, port: u16) -> Self {
        HostPort { host: host.into(), port }
    }
}

/// `host:port`, an IPv6 address in brackets.
impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", Bracketed(&self.host), self.port)
    }
}

/// From where a host name or IP address leads to its machine, from the narrowest to the widest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HostScope {
    /// `0.0.0.0` or `::`, which says only where to listen.
    Wildcard,
    /// From the same machine.
    Loopback,
    /// From other machines, too.
    Network,
}

impl HostScope {
    /// The scope of a host, without resolving it.
    #[must_use]
    pub fn of(host: &str) -> Self {
        match host.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
            Ok(ip) if ip.is_unspecified() => HostScope::Wildcard,
            Ok(ip) if ip.is_loopback() => HostScope::Loopback,
            _ if host.eq_ignore_ascii_case("localhost") => HostScope::Loopback,
            _ => HostScope::Network,
        }
    }
}

struct Bracketed<'a>(&'a str);

impl fmt::Display for Bracketed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.contains(':') { write!(f, "[{}]", self.0) } else { f.write_str(self.0) }
    }
}

/// Whether a member votes. Source: `QuorumPeer.java` LearnerType.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Default,
    serde::Serialize,
    serde::Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// It votes and may lead.
    #[default]
    Participant,
    /// It follows without a vote.
    Observer,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Role::Participant => "participant",
            Role::Observer => "observer",
        })
    }
}

/// Where a member listens for other members.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PeerAddress {
    /// A host name or IP address.
    pub host: String,
    /// Where the leader listens for learners.
    pub quorum_port: u16,
    /// Where votes are exchanged.
    pub election_port: u16,
}

impl PeerAddress {
    /// Where the leader listens for learners.
    #[must_use]
    pub fn quorum(&self) -> HostPort {
        HostPort::new(self.host.clone(), self.quorum_port)
    }

    /// Where votes are exchanged.
    #[must_use]
    pub fn election(&self) -> HostPort {
        HostPort::new(self.host.clone(), self.election_port)
    }
}

/// A member of the ensemble, one `server.N`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its `N`.
    pub id: ServerId,
    /// Its addresses; more than one only with `multiAddress.enabled`, never none.
    pub addresses: Vec<PeerAddress>,
    /// Whether it votes.
    pub role: Role,
    /// Its client address, if the configuration has one.
    pub client: Option<HostPort>,
    /// Whether `client` comes from the member's own `clientPort`; it is not written out then.
    pub client_from_static: bool,
    /// Its address for clients with TLS. Apache's server reads it from 3.10 on.
    pub secure_client: Option<HostPort>,
}

impl Member {
    /// Reads the value of a `server.N`: `host:2888:3888[:role][|host:…][;[host:]2181[;[host:]2281]]`.
    pub fn parse(id: ServerId, text: &str, multi_address: bool) -> Result<Self, ServerListError> {
        let mut sections = text.split(';').map(str::trim);
        let servers = sections.next().unwrap_or_default();
        let mut next_client = || {
            let section = sections.next().filter(|section| !section.is_empty());
            section.map(|section| parse_client(text, section)).transpose()
        };
        let (client, secure_client) = (next_client()?, next_client()?);
        // Java drops empty sections at the end.
        if servers.is_empty() || sections.any(|section| !section.is_empty()) {
            return Err(ServerListError::InvalidForm(text.into()));
        }
        let parts: Vec<&str> = servers.split('|').collect();
        if parts.len() > 1 && !multi_address {
            return Err(ServerListError::SeveralAddresses {
                whole: text.into(),
                count: parts.len(),
            });
        }
        let mut addresses = Vec::with_capacity(parts.len());
        let mut role = None;
        for part in parts {
            let (address, part_role) = parse_peer(text, part)?;
            if let Some(part_role) = part_role {
                if role.is_some_and(|role| role != part_role) {
                    return Err(ServerListError::SeveralRoles(text.into()));
                }
                role = Some(part_role);
            }
            addresses.push(address);
        }
        Ok(Member {
            id,
            addresses,
            role: role.unwrap_or(Role::Participant),
            client,
            client_from_static: false,
            secure_client,
        })
    }

    /// The first address: the only one without `multiAddress.enabled`.
    #[must_use]
    pub fn address(&self) -> &PeerAddress {
        &self.addresses[0]
    }

    pub(super) fn scope(&self) -> HostScope {
        HostScope::of(&self.address().host)
    }
}

/// Splits at colons, but not inside of the brackets of an IPv6 address.
fn split_fields<'a>(whole: &str, text: &'a str) -> Result<Vec<&'a str>, ServerListError> {
    let text = text.trim();
    let Some(rest) = text.strip_prefix('[') else {
        return Ok(text.split(':').collect());
    };
    let (host, behind) =
        rest.split_once(']').ok_or_else(|| ServerListError::UnclosedBracket(whole.into()))?;
    let ports =
        behind.strip_prefix(':').ok_or_else(|| ServerListError::InvalidForm(whole.into()))?;
    let mut fields = vec![host];
    fields.extend(ports.split(':'));
    Ok(fields)
}

fn parse_port(whole: &str, text: &str) -> Result<u16, ServerListError> {
    text.trim()
        .parse()
        .map_err(|_| ServerListError::InvalidPort { whole: whole.into(), text: text.into() })
}

/// Checks a host name or an IP address, which may end in a zone (`fe80::1%eth0`). Any other
/// character could change the meaning of the text in which members send the configuration.
fn parse_host<'a>(whole: &str, text: &'a str) -> Result<&'a str, ServerListError> {
    let is_allowed = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.' | ':' | '%');
    if text.is_empty() {
        Err(ServerListError::InvalidForm(whole.into()))
    } else if text.chars().all(is_allowed) {
        Ok(text)
    } else {
        Err(ServerListError::InvalidHost { whole: whole.into(), text: text.into() })
    }
}

/// Parses `[host:]port`. Without a host, the member listens on all addresses. `whole` is the
/// complete value of the `server.N`, for errors.
fn parse_client(whole: &str, text: &str) -> Result<HostPort, ServerListError> {
    match split_fields(whole, text)?.as_slice() {
        [number] => Ok(HostPort::new("0.0.0.0", parse_port(whole, number)?)),
        [name, number] => Ok(HostPort::new(parse_host(whole, name)?, parse_port(whole, number)?)),
        _ => Err(ServerListError::InvalidForm(whole.into())),
    }
}

/// Parses `host:quorumPort:electionPort[:role]`. The role is `None` if the text names none. `whole`
/// is the complete value of the `server.N`, for errors.
fn parse_peer(whole: &str, text: &str) -> Result<(PeerAddress, Option<Role>), ServerListError> {
    let fields = split_fields(whole, text)?;
    let (name, quorum, election, role) = match fields.as_slice() {
        [name, quorum, election] => (*name, *quorum, *election, None),
        [name, quorum, election, role] => (*name, *quorum, *election, Some(*role)),
        _ => return Err(ServerListError::InvalidForm(whole.into())),
    };
    let address = PeerAddress {
        host: parse_host(whole, name)?.to_owned(),
        quorum_port: parse_port(whole, quorum)?,
        election_port: parse_port(whole, election)?,
    };
    if address.quorum_port == address.election_port {
        return Err(ServerListError::SamePorts { whole: whole.into(), text: quorum.into() });
    }
    let role = match role.map(|role| role.trim().to_ascii_lowercase()).as_deref() {
        None => None,
        Some("participant") => Some(Role::Participant),
        Some("observer") => Some(Role::Observer),
        Some(other) => {
            return Err(ServerListError::InvalidRole { whole: whole.into(), text: other.into() });
        }
    };
    Ok((address, role))
}

/// The value as Java writes it into `/zookeeper/config` and into messages.
/// Source: `QuorumPeer.java` QuorumServer.toString.
impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut addresses: Vec<&PeerAddress> = self.addresses.iter().collect();
        addresses.sort_by(|a, b| a.host.cmp(&b.host));
        for (index, address) in addresses.iter().enumerate() {
            if index > 0 {
                f.write_str("|")?;
            }
            write!(
                f,
                "{}:{}:{}",
                Bracketed(&address.host),
                address.quorum_port,
                address.election_port
            )?;
        }
        write!(f, ":{}", self.role)?;
        let client = if self.client_from_static { None } else { self.client.as_ref() };
        match (client, &self.secure_client) {
            (Some(client), Some(secure)) => write!(f, ";{client};{secure}"),
            (Some(client), None) => write!(f, ";{client}"),
            (None, Some(secure)) => write!(f, ";;{secure}"),
            (None, None) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(text: &str) -> Result<Member, ServerListError> {
        Member::parse(ServerId(1), text, false)
    }

    #[test]
    fn a_member_is_read_in_every_form_that_java_takes() {
        for (text, written) in [
            ("h:2888:3888", "h:2888:3888:participant"),
            ("h:2888:3888:observer", "h:2888:3888:observer"),
            ("h:2888:3888:OBSERVER", "h:2888:3888:observer"),
            ("h:2888:3888;2181", "h:2888:3888:participant;0.0.0.0:2181"),
            ("h:1:2;3;c:4", "h:1:2:participant;0.0.0.0:3;c:4"),
            ("h:1:2;;4", "h:1:2:participant;;0.0.0.0:4"),
            ("h:2888:3888;", "h:2888:3888:participant"),
            ("h:2888:3888:participant;c:2181", "h:2888:3888:participant;c:2181"),
            ("[2001:db8::1]:2888:3888;[::]:2181", "[2001:db8::1]:2888:3888:participant;[::]:2181"),
        ] {
            assert_eq!(member(text).unwrap().to_string(), written, "{text}");
        }
    }

    #[test]
    fn an_invalid_member_is_rejected_with_an_explanation() {
        const FORM: &str = "must have the form host:2888:3888[:participant|observer][;[host:]2181]";
        for (text, problem) in [
            ("", format!("`` {FORM}")),
            ("h", format!("`h` {FORM}")),
            ("h:2888", format!("`h:2888` {FORM}")),
            (":1:2", format!("`:1:2` {FORM}")),
            ("h:1:2:observer:x", format!("`h:1:2:observer:x` {FORM}")),
            ("h:1:2;3;4;5", format!("`h:1:2;3;4;5` {FORM}")),
            ("h:1:2;a:b:c", format!("`h:1:2;a:b:c` {FORM}")),
            ("[ ]:1:2", "` ` in `[ ]:1:2` is not a host name or an IP address".to_owned()),
            ("a b:1:2", "`a b` in `a b:1:2` is not a host name or an IP address".to_owned()),
            (
                "a:1:2;[\0]:3",
                "`\0` in `a:1:2;[\0]:3` is not a host name or an IP address".to_owned(),
            ),
            ("a:1:2;[[]:3", "`[` in `a:1:2;[[]:3` is not a host name or an IP address".to_owned()),
            ("a\\b:1:2", "`a\\b` in `a\\b:1:2` is not a host name or an IP address".to_owned()),
            ("[::1]", format!("`[::1]` {FORM}")),
            ("[::1:1:2", "`[::1:1:2` has an opening bracket without a closing one".into()),
            (
                "h:99999:2",
                "`99999` in `h:99999:2` is not a port; a port is a number up to 65535".into(),
            ),
            (
                "h:1:1",
                "`h:1:1` has 1 for both the quorum and the election port; they must differ".into(),
            ),
            ("h:1:2:voter", "`voter` in `h:1:2:voter` must be participant or observer".into()),
            (
                "a:1:2|b:1:2",
                "`a:1:2|b:1:2` has 2 addresses; more than one requires multiAddress.enabled=true"
                    .into(),
            ),
        ] {
            assert_eq!(member(text).unwrap_err().to_string(), problem, "{text}");
        }
    }

    #[test]
    fn several_addresses_are_read_and_written_sorted_with_multi_address() {
        let member = Member::parse(ServerId(1), "b:1:2:observer|a:3:4:observer;5", true).unwrap();
        assert_eq!(member.to_string(), "a:3:4|b:1:2:observer;0.0.0.0:5");
        assert!(Member::parse(ServerId(1), "b:1:2:observer|a:3:4:participant", true).is_err());
    }
}
