//! The servers on this machine, which the tools use as the superuser if no option names others.

use super::DevEnsemble;
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind};
use zk_protocol::server_list::HostPort;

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

/// Servers on this machine whose superuser's password this user can read.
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

/// The Unix users whose sockets listen on the TCP `port`. Empty if `/proc` can't be read. Source:
/// Linux's `proc_net_tcp.rst`. Listening sockets come first, and have the state `0A`.
pub(super) fn listening_users(port: u16) -> Vec<u32> {
    let (suffix, mut users) = (format!(":{port:04X}"), Vec::new());
    for table in ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().flat_map(File::open) {
        for line in BufReader::new(table).lines().skip(1).map_while(Result::ok) {
            let fields = Vec::from_iter(line.split_whitespace());
            let [_, address, _, "0A", _, _, _, user, ..] = fields[..] else {
                break;
            };
            if address.ends_with(&suffix) {
                users.extend(user.parse::<u32>().ok());
            }
        }
    }
    users
}
