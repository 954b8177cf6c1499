//! The options that select an ensemble and a login.

use super::ClientTls;
use super::local::{FindMember, Local};
use super::{
    ADMIN_PORT, CLIENT_PORT, DevEnsemble, Endpoint, MemberAddress, Route, SUPERUSER, Target,
    TargetError, login_with, option_words,
};
use clap::{Args, value_parser};
use std::io::{self, IsTerminal, Write};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{env, fs};
use zk_auth::Credentials;
use zk_client::Login;
use zk_protocol::paths;
use zk_protocol::server_list::HostPort;

const SECURE_CLIENT_PORT: u16 = 2281;

/// Options that select an ensemble and a login. Each program has its own.
pub trait Location: Args {
    /// Reads files and Secrets, but contacts no member.
    fn resolve(self, timeout: Duration) -> impl Future<Output = Result<Target, TargetError>>;
}

#[derive(Args)]
pub(crate) struct TargetOptions<L: Location> {
    #[command(flatten)]
    location: L,
    /// How long to wait for a connection or a reply.
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = value_parser!(u16).range(1..))]
    timeout: u16,
}

impl<L: Location> TargetOptions<L> {
    pub(crate) async fn resolve(self) -> Result<Target, TargetError> {
        self.location.resolve(Duration::from_secs(self.timeout.into())).await
    }
}

/// Selects an ensemble by its addresses, and a login.
#[derive(Args)]
pub struct AddressOptions<T: ClientTls, M: FindMember> {
    /// The connect string, which may end with a path. Default: a running `dev` or the installed member;
    /// otherwise the hosts of --admin or localhost, at port 2181, or 2281 with TLS.
    #[arg(short, long, value_name = "HOST:PORT,...", value_parser = ConnectString::parse)]
    server: Option<ConnectString>,
    /// The AdminServers, with https:// for TLS. One is enough if all use the same port. Default:
    /// those of `dev` or the installed member; otherwise the hosts of --server, at port 8080.
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', value_parser = admin_server)]
    admin: Vec<MemberAddress>,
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
    #[arg(skip)]
    program: PhantomData<(T, M)>,
}

impl<T: ClientTls + 'static, M: FindMember> Location for AddressOptions<T, M> {
    async fn resolve(mut self, timeout: Duration) -> Result<Target, TargetError> {
        let selection = self.selection();
        let local = self.default_to_local().filter(|_| self.user.is_none());
        let login =
            local.as_ref().map(|it| Login::Digest(format!("{SUPERUSER}:{}", it.password())));
        Ok(Target {
            local,
            selection,
            ..Target::new(self.route()?, self.login()?.or(login), timeout)
        })
    }
}

impl<T: ClientTls + 'static, M: FindMember> AddressOptions<T, M> {
    fn selection(&self) -> Vec<String> {
        let file = |path: &Option<PathBuf>| path.as_ref().map(|it| it.display().to_string());
        let admins = self.admin.iter().map(|MemberAddress { name, endpoint, .. }| {
            format!("{}{name}", if endpoint.uses_tls { "https://" } else { "" })
        });
        let mut words = option_words([
            ("--server", self.server.as_ref().map(|it| it.text.clone())),
            ("--admin", admins.reduce(|all, next| format!("{all},{next}"))),
            ("--cacert", file(&self.cacert)),
            ("--cert", file(&self.cert)),
            ("--key", file(&self.key)),
            ("--user", self.user.clone()),
            ("--password-file", file(&self.password_file)),
        ]);
        words.extend(self.tls.then(|| "--tls".to_owned()));
        words.extend(self.digest.then(|| "--digest".to_owned()));
        words
    }

    /// Takes the addresses of `dev` or the installed member, unless an option describes other servers.
    fn default_to_local(&mut self) -> Option<Local> {
        let has_tls = self.tls || self.cacert.is_some() || self.cert.is_some();
        if self.server.is_some() || !self.admin.is_empty() || has_tls {
            return None;
        }
        let local = DevEnsemble::find().map(Local::Dev).or_else(|| M::find().map(Local::Member))?;
        let (name, servers, admins) = match &local {
            Local::Dev(dev) => (
                "the ensemble of `dev`",
                dev.addresses(|member| member.client_port),
                dev.addresses(|member| member.admin_port),
            ),
            Local::Member(it) => {
                ("the installed member", it.client.to_string(), it.admin.to_string())
            }
        };
        // Otherwise the same command goes to localhost:2181, which may be another ensemble.
        if io::stderr().is_terminal() {
            let _closed = writeln!(io::stderr(), "Using {name} at {servers}.");
        }
        self.server = Some(ConnectString::parse(&servers).ok()?);
        self.admin = admins.split(',').map(admin_server).collect::<Result<_, _>>().ok()?;
        Some(local)
    }

    fn route(&self) -> Result<Route, TargetError> {
        let has_https = self.admin.iter().any(|admin| admin.endpoint.uses_tls);
        let uses_tls = self.tls || (!has_https && (self.cacert.is_some() || self.cert.is_some()));
        let tls = (uses_tls || has_https).then(|| {
            let trusted = self.cacert.as_deref().unwrap_or(Path::new(zk_os::SYSTEM_AUTHORITIES));
            let password = env::var("ZOOKEEPER_STORE_PASSWORD").unwrap_or_default();
            T::load(trusted, self.cert.as_deref(), self.key.as_deref(), &password)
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
            admins.extend(hosts.map(|(host, _)| MemberAddress::at(host, ADMIN_PORT, false)));
            admins.dedup();
        }
        let tls = tls.transpose().map_err(TargetError::Tls)?.map(|tls| Arc::new(tls) as _);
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
        Ok(Some(login_with(Credentials { name, password }, self.digest)))
    }
}

/// `host[:port],...[/root]`.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConnectString {
    /// As it was given, without the root.
    pub(super) text: String,
    hosts: Vec<(String, Option<u16>)>,
    /// The node that the session sees as `/`; empty for the real root.
    pub(super) root: String,
}

impl ConnectString {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let (text, root) = text.split_at(text.find('/').unwrap_or(text.len()));
        let hosts = text.split(',').map(host_and_port).collect::<Result<_, _>>()?;
        let root = root.trim_end_matches('/').to_owned();
        if !root.is_empty() {
            paths::validate(&root).map_err(|error| error.to_string())?;
        }
        Ok(ConnectString { text: text.to_owned(), hosts, root })
    }

    pub(super) fn endpoints(&self, uses_tls: bool) -> Vec<Endpoint> {
        let default = if uses_tls { SECURE_CLIENT_PORT } else { CLIENT_PORT };
        let hosts = self.hosts.iter();
        let addresses = hosts.map(|(host, port)| HostPort::new(host, port.unwrap_or(default)));
        addresses.map(|address| Endpoint { address, uses_tls }).collect()
    }
}

fn admin_server(text: &str) -> Result<MemberAddress, String> {
    let secure = text.strip_prefix("https://");
    let address = secure.or(text.strip_prefix("http://")).unwrap_or(text);
    let (host, port) = host_and_port(address.trim_end_matches('/'))?;
    Ok(MemberAddress::at(&host, port.unwrap_or(ADMIN_PORT), secure.is_some()))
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
