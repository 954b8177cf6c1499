//! The options that select an ensemble and a login.

use super::ClientTls;
use super::local::{FindMember, Local};
use super::{
    ADMIN_PORT, CLIENT_PORT, DevEnsemble, Endpoint, Fleet, MemberAddress, ObserverRecord, Route,
    SUPERUSER, Target, TargetError, login_with, option_words,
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

    /// Like [`Location::resolve`], for a tool that can work on all ensembles that the options reach.
    fn resolve_fleet(self, timeout: Duration) -> impl Future<Output = Result<Fleet, TargetError>> {
        async move { Ok(Fleet::One(Box::new(self.resolve(timeout).await?))) }
    }

    /// False if the options leave the choice of the ensemble to a default.
    fn is_named(&self) -> bool {
        true
    }
}

/// The options that select an ensemble, and how long to wait for it.
#[derive(Args)]
pub struct TargetOptions<L: Location> {
    #[command(flatten)]
    location: L,
    /// How long to wait for a connection or a reply.
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = value_parser!(u16).range(1..))]
    timeout: u16,
}

impl<L: Location> TargetOptions<L> {
    pub(crate) fn is_named(&self) -> bool {
        self.location.is_named()
    }

    pub(crate) async fn resolve(self) -> Result<Target, TargetError> {
        self.location.resolve(Duration::from_secs(self.timeout.into())).await
    }

    /// All ensembles that the options reach.
    pub async fn resolve_fleet(self) -> Result<Fleet, TargetError> {
        self.location.resolve_fleet(Duration::from_secs(self.timeout.into())).await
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
    /// The directory of `zabra observe`. The past is read from that observer. Writes go to its ensemble,
    /// with the login of --user.
    #[arg(long, value_name = "DIR", conflicts_with = "admin")]
    observer: Option<PathBuf>,
    #[command(flatten)]
    client: ClientOptions<T>,
    #[arg(skip)]
    program: PhantomData<M>,
}

/// How to connect to a client port, and to log in.
#[derive(Args)]
pub struct ClientOptions<T: ClientTls> {
    /// Connect to the client ports with TLS. --cacert and --cert imply this, unless an AdminServer has https://.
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
    program: PhantomData<T>,
}

impl<T: ClientTls + 'static, M: FindMember> Location for AddressOptions<T, M> {
    fn is_named(&self) -> bool {
        self.server.is_some() || !self.admin.is_empty() || self.observer.is_some()
    }

    async fn resolve(mut self, timeout: Duration) -> Result<Target, TargetError> {
        let selection = self.selection();
        let observer = self.observer.as_deref().map(ObserverRecord::of_running).transpose()?;
        if let Some(observer) = &observer {
            self.server = self.server.or(ConnectString::parse(&observer.servers).ok());
            self.admin = vec![MemberAddress::at(ObserverRecord::HOST, observer.admin_port, false)];
        }

        let local = self.find_local()?.and_then(|local| self.default_to(local));
        // A person who names a user does not mean the local superuser.
        let local = if self.client.user.is_none() { local } else { None };
        let login =
            local.as_ref().map(|local| Login::Digest(format!("{SUPERUSER}:{}", local.password())));
        let route = self.client.route(self.server.unwrap_or_default(), self.admin)?;
        let target = Target::new(route, self.client.login()?.or(login), timeout);
        Ok(Target { local, observer, selection, ..target })
    }
}

impl<T: ClientTls + 'static, M: FindMember> AddressOptions<T, M> {
    /// The given options as words of a command line, for the commands that a tool suggests.
    fn selection(&self) -> Vec<String> {
        let admins = self.admin.iter().map(|MemberAddress { name, endpoint, .. }| {
            format!("{}{name}", if endpoint.uses_tls { "https://" } else { "" })
        });
        let mut words = option_words([
            ("--server", self.server.as_ref().map(|server| server.text.clone())),
            ("--admin", admins.reduce(|all, next| format!("{all},{next}"))),
            ("--observer", path_text(&self.observer)),
        ]);
        words.extend(self.client.selection());
        words
    }

    /// `dev` or the installed member. `None` if there is neither, or if an option describes other servers.
    fn find_local(&self) -> Result<Option<Local>, TargetError> {
        let has_tls = self.client.tls || self.client.cacert.is_some() || self.client.cert.is_some();
        if self.server.is_some() || !self.admin.is_empty() || has_tls {
            return Ok(None);
        }
        Ok(DevEnsemble::find()?.map(Local::Dev).or_else(|| M::find().map(Local::Member)))
    }

    /// Sets `--server` and `--admin` to the addresses of `local`.
    fn default_to(&mut self, local: Local) -> Option<Local> {
        let (name, servers, admins) = match &local {
            Local::Dev(dev) => (
                "the ensemble of `dev`",
                dev.addresses(|member| member.client_port),
                dev.addresses(|member| member.admin_port),
            ),
            Local::Member(member) => {
                ("the installed member", member.client.to_string(), member.admin.to_string())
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
}

fn path_text(path: &Option<PathBuf>) -> Option<String> {
    path.as_ref().map(|path| path.display().to_string())
}

impl<T: ClientTls + 'static> ClientOptions<T> {
    /// The ensemble at these client ports.
    pub(crate) fn target(
        &self,
        servers: ConnectString,
        timeout: Duration,
    ) -> Result<Target, TargetError> {
        Ok(Target::new(self.route(servers, Vec::new())?, self.login()?, timeout))
    }

    /// The options as they were given.
    pub fn selection(&self) -> Vec<String> {
        let mut words = option_words([
            ("--cacert", path_text(&self.cacert)),
            ("--cert", path_text(&self.cert)),
            ("--key", path_text(&self.key)),
            ("--user", self.user.clone()),
            ("--password-file", path_text(&self.password_file)),
        ]);
        words.extend(self.tls.then(|| "--tls".to_owned()));
        words.extend(self.digest.then(|| "--digest".to_owned()));
        words
    }

    /// Loads the TLS stores, and fills in missing addresses. Without `servers`, uses the hosts of
    /// `admins`, or else localhost. Without `admins`, uses the hosts of `servers`.
    fn route(
        &self,
        mut servers: ConnectString,
        mut admins: Vec<MemberAddress>,
    ) -> Result<Route, TargetError> {
        let has_https = admins.iter().any(|admin| admin.endpoint.uses_tls);
        let uses_tls = self.tls || (!has_https && (self.cacert.is_some() || self.cert.is_some()));
        let tls = (uses_tls || has_https).then(|| {
            let trusted = self.cacert.as_deref().unwrap_or(Path::new(zk_os::SYSTEM_AUTHORITIES));
            let password = env::var("ZOOKEEPER_STORE_PASSWORD").unwrap_or_default();
            T::load(trusted, self.cert.as_deref(), self.key.as_deref(), &password)
        });
        if servers.hosts.is_empty() {
            let hosts = admins.iter().map(|admin| &admin.endpoint.address.host);
            servers.hosts.extend(hosts.map(|host| (host.clone(), None)));
        }
        if servers.hosts.is_empty() {
            servers.hosts.push(("localhost".to_owned(), None));
        }
        servers.hosts.dedup();
        if admins.is_empty() {
            let hosts = servers.hosts.iter();
            admins.extend(hosts.map(|(host, _)| MemberAddress::at(host, ADMIN_PORT, false)));
            admins.dedup();
        }
        let tls = tls.transpose().map_err(TargetError::Tls)?.map(|tls| Arc::new(tls) as _);
        Ok(Route::Direct { servers, uses_tls, admins, tls })
    }

    /// The login of `--user`, with the password from its file or from the environment. `None`
    /// without `--user`.
    fn login(&self) -> Result<Option<Login>, TargetError> {
        let Some(name) = self.user.clone() else {
            return Ok(None);
        };
        let password = match &self.password_file {
            Some(file) => {
                fs::read(file).map_err(|error| TargetError::PasswordFile(file.clone(), error))?
            }
            None => env::var("ZOOKEEPER_PASSWORD").map_err(|_| TargetError::NoPassword)?.into(),
        };
        let password = zk_protocol::text::value(&password);
        Ok(Some(login_with(Credentials { name, password }, self.digest)))
    }
}

/// `host[:port],...[/root]`.
#[derive(Clone, Debug, Default)]
pub struct ConnectString {
    /// As it was given, without the root.
    pub text: String,
    hosts: Vec<(String, Option<u16>)>,
    /// The node that the session sees as `/`; empty for the real root.
    pub(super) root: String,
}

impl ConnectString {
    /// Parses what a person has typed.
    ///
    /// # Errors
    /// A sentence that says what is invalid.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (text, root) = text.split_at(text.find('/').unwrap_or(text.len()));
        let hosts = text.split(',').map(host_and_port).collect::<Result<_, _>>()?;
        let root = root.trim_end_matches('/').to_owned();
        if !root.is_empty() {
            paths::validate(&root).map_err(|error| error.to_string())?;
        }
        Ok(ConnectString { text: text.to_owned(), hosts, root })
    }

    /// The same servers, for a session that sees the whole tree.
    pub(crate) fn without_root(self) -> Self {
        ConnectString { root: String::new(), ..self }
    }

    /// The servers' client ports. A host without a port gets 2181, or 2281 with TLS.
    pub(super) fn endpoints(&self, uses_tls: bool) -> Vec<Endpoint> {
        let default = if uses_tls { SECURE_CLIENT_PORT } else { CLIENT_PORT };
        let hosts = self.hosts.iter();
        let addresses = hosts.map(|(host, port)| HostPort::new(host, port.unwrap_or(default)));
        addresses.map(|address| Endpoint { address, uses_tls }).collect()
    }
}

/// Parses a value of `--admin`: `HOST[:PORT]`, which may begin with `http://` or `https://`.
fn admin_server(text: &str) -> Result<MemberAddress, String> {
    let secure = text.strip_prefix("https://");
    let address = secure.or(text.strip_prefix("http://")).unwrap_or(text);
    let (host, port) = host_and_port(address.trim_end_matches('/'))?;
    Ok(MemberAddress::at(&host, port.unwrap_or(ADMIN_PORT), secure.is_some()))
}

/// Parses `HOST` or `HOST:PORT`. An IPv6 address must be in brackets, which the result lacks.
fn host_and_port(text: &str) -> Result<(String, Option<u16>), String> {
    let invalid = || format!("`{text}` must be HOST, HOST:PORT or [IPV6]:PORT");
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !text.ends_with(']') => {
            (host, Some(port.parse().map_err(|_| invalid())?))
        }
        _ => (text, None),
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
