//! The options that select an ensemble and a login.

use super::kubernetes::ClusterOptions;
use super::{
    ADMIN_PORT, CLIENT_PORT, DevEnsemble, Endpoint, Login, Member, Route, SUPERUSER, Target,
    TargetError,
};
use crate::cli::is_plugin;
use clap::{ArgMatches, Args, Command, FromArgMatches, value_parser};
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{env, fs};
use zk_auth::Credentials;
use zk_protocol::paths;
use zk_protocol::server_list::HostPort;
use zk_tls::TlsClient;

const SECURE_CLIENT_PORT: u16 = 2281;

#[derive(Args)]
pub(in crate::cli) struct TargetOptions {
    #[command(flatten)]
    location: Location,
    /// How long to wait for a connection or a reply.
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = value_parser!(u16).range(1..))]
    timeout: u16,
}

impl TargetOptions {
    /// Reads files and Secrets, but contacts no member.
    pub(in crate::cli) async fn resolve(self) -> Result<Target, TargetError> {
        let timeout = Duration::from_secs(self.timeout.into());
        let (route, login, dev) = match self.location {
            Location::Addresses(mut options) => {
                let dev = options.default_to_dev().filter(|_| options.user.is_none());
                let login =
                    dev.as_ref().map(|dev| Login::Digest(format!("{SUPERUSER}:{}", dev.password)));
                (options.route()?, options.login()?.or(login), dev)
            }
            Location::Cluster(options) => {
                let cluster = options.find(timeout).await?;
                let login = options.login(&cluster).await?;
                (Route::Kubernetes(Arc::new(cluster)), login, None)
            }
        };
        Ok(Target { route, login, dev, timeout, known_members: Arc::default() })
    }
}

/// The program's name decides which options exist.
enum Location {
    Addresses(AddressOptions),
    Cluster(ClusterOptions),
}

impl Args for Location {
    fn augment_args(command: Command) -> Command {
        if is_plugin() {
            ClusterOptions::augment_args(command)
        } else {
            AddressOptions::augment_args(command)
        }
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for Location {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        if is_plugin() {
            ClusterOptions::from_arg_matches(matches).map(Self::Cluster)
        } else {
            AddressOptions::from_arg_matches(matches).map(Self::Addresses)
        }
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|location| *self = location)
    }
}

#[derive(Args)]
struct AddressOptions {
    /// The connect string, which may end with a path. Default: the members of a running `dev`;
    /// otherwise the hosts of --admin or localhost, at port 2181, or 2281 with TLS.
    #[arg(short, long, value_name = "HOST:PORT,...", value_parser = ConnectString::parse)]
    server: Option<ConnectString>,
    /// The AdminServers, with https:// for TLS. One is enough if all use the same port. Default:
    /// those of a running `dev`; otherwise the hosts of --server, at port 8080.
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', value_parser = admin_server)]
    admin: Vec<Member>,
    /// Connect to --server with TLS. --cacert and --cert imply this, unless --admin has https://.
    #[arg(long)]
    tls: bool,
    /// The certificates to trust: PEM, *.p12 or *.jks. Default: the system's.
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// The client's certificate. The password of stores and keys is $ZOOKEEPER_STORE_PASSWORD.
    #[arg(long, value_name = "FILE")]
    cert: Option<PathBuf>,
    /// The private key, if it is not in the file of --cert.
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
    /// Log in as this user, with SASL DIGEST-MD5.
    #[arg(short, long, value_name = "NAME")]
    user: Option<String>,
    /// Log in with the scheme digest instead of SASL. The user super always does.
    #[arg(long, requires = "user")]
    digest: bool,
    /// A file with the user's password. Default: the password is $ZOOKEEPER_PASSWORD.
    #[arg(long, value_name = "FILE", requires = "user")]
    password_file: Option<PathBuf>,
}

impl AddressOptions {
    /// Takes the addresses of a running `dev`, unless an option describes other servers.
    fn default_to_dev(&mut self) -> Option<DevEnsemble> {
        let has_tls = self.tls || self.cacert.is_some() || self.cert.is_some();
        if self.server.is_some() || !self.admin.is_empty() || has_tls {
            return None;
        }
        let dev = DevEnsemble::find()?;
        let servers = dev.addresses(|member| member.client_port);
        // Without `dev`, the same command goes to localhost:2181, which may be another ensemble.
        if io::stderr().is_terminal() {
            let _closed = writeln!(io::stderr(), "Using the ensemble of `dev` at {servers}.");
        }
        self.server = ConnectString::parse(&servers).ok();
        let admin_ports = dev.members.iter().map(|member| member.admin_port);
        self.admin.extend(admin_ports.map(|port| Member::at(DevEnsemble::HOST, port, false)));
        Some(dev)
    }

    fn route(&self) -> Result<Route, TargetError> {
        let has_https = self.admin.iter().any(|admin| admin.endpoint.uses_tls);
        let uses_tls = self.tls || (!has_https && (self.cacert.is_some() || self.cert.is_some()));
        let tls = (uses_tls || has_https).then(|| {
            let trusted = self.cacert.as_deref().unwrap_or(Path::new(zk_os::SYSTEM_AUTHORITIES));
            let password = env::var("ZOOKEEPER_STORE_PASSWORD").unwrap_or_default();
            TlsClient::new(trusted, self.cert.as_deref(), self.key.as_deref(), &password)
        });
        let mut servers = self.server.clone().unwrap_or_default();
        if servers.hosts.is_empty() {
            let hosts = self.admin.iter().map(|admin| &admin.endpoint.address.host);
            servers.hosts.extend(hosts.map(|host| (host.clone(), None)));
        }
        if servers.hosts.is_empty() {
            servers.hosts.push(("localhost".to_owned(), None));
        }
        servers.hosts.dedup();
        let mut admins = self.admin.clone();
        if admins.is_empty() {
            let hosts = servers.hosts.iter();
            admins.extend(hosts.map(|(host, _)| Member::at(host, ADMIN_PORT, false)));
            admins.dedup();
        }
        let tls = tls.transpose()?.map(Arc::new);
        Ok(Route::Direct { servers, uses_tls, admins, tls })
    }

    fn login(&self) -> Result<Option<Login>, TargetError> {
        let Some(name) = self.user.clone() else {
            return Ok(None);
        };
        let password = match &self.password_file {
            Some(file) => fs::read_to_string(file)
                .map_err(|error| TargetError::PasswordFile(file.clone(), error))?,
            None => env::var("ZOOKEEPER_PASSWORD").map_err(|_| TargetError::NoPassword)?,
        };
        let password = password.trim_end_matches(['\r', '\n']).to_owned();
        Ok(Some(Login::new(Credentials { name, password }, self.digest)))
    }
}

/// `host[:port],...[/root]`.
#[derive(Clone, Debug, Default)]
pub(in crate::cli) struct ConnectString {
    hosts: Vec<(String, Option<u16>)>,
    /// The node that the session sees as `/`; empty for the real root.
    pub(super) root: String,
}

impl ConnectString {
    pub(in crate::cli) fn parse(text: &str) -> Result<Self, String> {
        let (hosts, root) = text.split_at(text.find('/').unwrap_or(text.len()));
        let hosts = hosts.split(',').map(host_and_port).collect::<Result<_, _>>()?;
        let root = root.trim_end_matches('/').to_owned();
        if !root.is_empty() {
            paths::validate(&root).map_err(|error| error.to_string())?;
        }
        Ok(ConnectString { hosts, root })
    }

    pub(super) fn endpoints(&self, uses_tls: bool) -> Vec<Endpoint> {
        let default = if uses_tls { SECURE_CLIENT_PORT } else { CLIENT_PORT };
        let hosts = self.hosts.iter();
        let addresses = hosts.map(|(host, port)| HostPort::new(host, port.unwrap_or(default)));
        addresses.map(|address| Endpoint { address, uses_tls }).collect()
    }
}

fn admin_server(text: &str) -> Result<Member, String> {
    let secure = text.strip_prefix("https://");
    let address = secure.or(text.strip_prefix("http://")).unwrap_or(text);
    let (host, port) = host_and_port(address.trim_end_matches('/'))?;
    Ok(Member::at(&host, port.unwrap_or(ADMIN_PORT), secure.is_some()))
}

fn host_and_port(text: &str) -> Result<(String, Option<u16>), String> {
    let invalid = || format!("`{text}` must be HOST, HOST:PORT or [IPV6]:PORT");
    let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
        Some((host, port)) => (host, Some(port.parse().map_err(|_| invalid())?)),
        None => (text, None),
    };
    match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(address) => Ok((address.to_owned(), port)),
        None if host.is_empty() || host.contains([':', '/']) => Err(invalid()),
        None => Ok((host.to_owned(), port)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connect_string_has_hosts_optional_ports_and_a_root() {
        let servers = ConnectString::parse("a,b:1,[::1],[::2]:2/app/").unwrap();
        let endpoints = servers.endpoints(true).into_iter();
        let addresses: Vec<_> = endpoints.map(|at| at.address.to_string()).collect();
        assert_eq!(addresses, ["a:2281", "b:1", "[::1]:2281", "[::2]:2"]);
        assert_eq!(servers.root, "/app");
        for invalid in ["", "a,", "a:x", "a:70000", "::1", "a//b", "zk://a"] {
            assert!(ConnectString::parse(invalid).is_err(), "{invalid}");
        }
    }
}
