//! The servers on this machine, which the tools use as the superuser if no option names others.

use super::{DevEnsemble, MemberAddress, Target, TargetError};
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind};
use zk_admin_api::member::MemberReport;
use zk_protocol::server_list::{Ensemble, HostPort};

/// The member that is installed on this machine or in this container.
#[derive(Clone)]
pub struct LocalMember {
    /// Its port for clients.
    pub client: HostPort,
    /// Its AdminServer.
    pub admin: HostPort,
    /// The Unix user that it runs as.
    pub user_id: u32,
    /// The superuser's password.
    pub password: String,
}

/// Reads the member's zoo.cfg, which only the server's program can do.
pub trait FindMember {
    /// `None` without a member, or if this user can't read the superuser's password.
    fn find() -> Option<LocalMember>;
}

#[derive(Clone)]
pub(super) enum Local {
    Dev(DevEnsemble),
    Member(LocalMember),
}

impl Local {
    pub(super) fn password(&self) -> &str {
        match self {
            Local::Dev(dev) => &dev.password,
            Local::Member(member) => &member.password,
        }
    }

    /// Fails if another program has the port, and would receive the password.
    pub(super) fn check_port(&self, to: &HostPort) -> io::Result<()> {
        match self {
            Local::Dev(dev) => dev.ensure_running(),
            Local::Member(member) if [&member.client, &member.admin].contains(&to) => {
                let users = listening_users(to.port);
                if !users.is_empty() && users.iter().all(|user| *user == member.user_id) {
                    return Ok(());
                }
                let text = "the program on this port does not run as the owner of dataDir";
                Err(io::Error::new(ErrorKind::ConnectionRefused, text))
            }
            // See `Target::check_member`.
            Local::Member(_) => Ok(()),
        }
    }
}

impl Target {
    /// Call this before the password is sent: the admin port of another member is only a guess.
    /// It detects an unrelated program or ensemble, but not an impostor.
    pub(super) async fn check_member(&self, member: &MemberAddress) -> Result<(), TargetError> {
        let to = &member.endpoint.address;
        let own = match &self.local {
            Some(Local::Member(LocalMember { admin, .. })) if admin != to => {
                MemberAddress::at(&admin.host, admin.port, false)
            }
            _ => return Ok(()),
        };
        let (own, other) = (self.member_report(&own).await?, self.member_report(member).await?);
        if is_peer(&own, &other, &to.host) {
            return Ok(());
        }
        let text =
            "the program on this port is no member of this ensemble; the password was not sent";
        Err(TargetError::Unreachable {
            member: member.name.clone(),
            source: io::Error::other(text),
        })
    }
}

/// Two ensembles on one host differ in their quorum ports. A member may list its own host as 0.0.0.0.
fn is_peer(own: &MemberReport, other: &MemberReport, host: &str) -> bool {
    let address = |report: &MemberReport| {
        Some(Ensemble::parse(&report.config).ok()?.members.get(&other.server_id)?.address().clone())
    };
    own.cluster_id == other.cluster_id
        && address(own).zip(address(other)).is_some_and(|(expected, found)| {
            expected.host == host && expected.quorum_port == found.quorum_port
        })
}

/// Source: Linux's `proc_net_tcp.rst`. Listening sockets come first, and have the state `0A`.
fn listening_users(port: u16) -> Vec<u32> {
    let (suffix, mut users) = (format!(":{port:04X}"), Vec::new());
    for table in ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().flat_map(File::open) {
        for line in BufReader::new(table).lines().skip(1).map_while(Result::ok) {
            let fields = Vec::from_iter(line.split_whitespace());
            let [_, address, _, "0A", _, _, _, user, ..] = fields[..] else {
                break;
            };
            users.extend(user.parse::<u32>().ok().filter(|_| address.ends_with(&suffix)));
        }
    }
    users
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_protocol::ids::ServerId;

    #[test]
    fn only_the_configured_member_of_a_host_is_a_peer() {
        let report = |id, config: &str| MemberReport {
            server_id: ServerId(id),
            config: config.to_owned(),
            ..MemberReport::default()
        };
        let own = report(1, "server.1=a:1:2\nserver.2=b:1:2");
        let peer = report(2, "server.1=a:1:2\nserver.2=0.0.0.0:1:2");
        assert!(is_peer(&own, &peer, "b"));
        let foreign = MemberReport { cluster_id: Some("other".to_owned()), ..peer };
        for other in [&own, &foreign, &report(2, ""), &report(2, "server.1=a:3:4\nserver.2=b:3:4")]
        {
            assert!(!is_peer(&own, other, "b"));
        }
    }
}
