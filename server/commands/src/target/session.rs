//! Opens sessions with a target.

use super::{CLIENT_PORT, Endpoint, MemberAddress, Route, Stream, Target, TargetError};
use crate::process::Exit;
use std::env;
use std::io::ErrorKind;
use zk_client::{Connector, Handshake, Session, SessionOptions};

impl Target {
    /// Opens a client session at any server. Fails if the superuser's password is wrong. The target
    /// adds its login, person, root and timeouts to `options`.
    pub async fn open_session(&self, mut options: SessionOptions) -> Result<Session, TargetError> {
        options.login.clone_from(&self.login);
        options.person = self.person().await;
        options.session_timeout = options.session_timeout.max(self.timeout * 3);
        options.request_timeout = self.timeout;
        if let Route::Direct { servers, .. } = &self.route {
            options.root.clone_from(&servers.root);
        }
        let session =
            Session::open(RoundRobin { target: self.clone(), attempts: 0 }, options).await?;
        // The scheme digest accepts every password. Apache's servers before 3.7 list no identities.
        if self.is_superuser()
            && let Ok(ids) = session.identities().await
            && !ids.iter().any(|id| id.scheme == "super")
        {
            session.close().await;
            return Err(TargetError::NotSuperuser("the server".to_owned()));
        }
        Ok(session)
    }

    /// The person whom this program's sessions declare.
    pub(crate) async fn person(&self) -> Option<String> {
        match self.kubernetes() {
            Some(cluster) if self.login.is_some() => cluster.read_user().await,
            None if self.is_superuser() => Some(unix_user()),
            _ => None,
        }
    }

    /// The client ports to try: those of the connect string, or those of the members' pods.
    async fn client_endpoints(&self) -> Result<Vec<Endpoint>, TargetError> {
        if let Route::Direct { servers, uses_tls, .. } = &self.route {
            return Ok(servers.endpoints(*uses_tls));
        }
        // A forwarded connection comes from the pod itself, for which plaintext is always allowed.
        let client_port = |mut member: MemberAddress| {
            member.endpoint.address.port = CLIENT_PORT;
            member.endpoint
        };
        Ok(self.members().await?.into_iter().map(client_port).collect())
    }
}

/// The Unix user who runs this program, also behind sudo.
fn unix_user() -> String {
    let named = env::var("SUDO_USER").or_else(|_| env::var("USER")).ok();
    named.or_else(|| Some(zk_os::user_and_home()?.0)).unwrap_or_else(|| "somebody".to_owned())
}

/// Sends each connection attempt to the next server.
struct RoundRobin {
    target: Target,
    attempts: usize,
}

impl Connector for RoundRobin {
    type Stream = Stream;
    type Error = TargetError;

    /// Tries each server once, and returns the first connection whose handshake succeeds.
    async fn connect(&mut self, handshake: &mut Handshake) -> Result<Stream, TargetError> {
        let servers = self.target.client_endpoints().await?;
        let (mut reasons, mut denials) = (Vec::new(), 0);
        for _ in &servers {
            let server = &servers[self.attempts % servers.len()];
            self.attempts += 1;
            let error = match self.target.connect(server, |stream| handshake.perform(stream)).await
            {
                Ok(stream) => return Ok(stream),
                Err(error) => error,
            };
            denials += usize::from(error.kind() == ErrorKind::PermissionDenied);
            let at = &server.address;
            reasons.push(match error.kind() {
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => {
                    let expected = if server.uses_tls { "plaintext or --cert" } else { "TLS" };
                    format!(
                        "{at} closed the connection: it may have no quorum, or expect {expected}"
                    )
                }
                _ => format!("{at}: {error}"),
            });
        }
        if denials == servers.len() {
            reasons.truncate(1);
        }
        if denials == 0 && self.target.observer.is_some() {
            reasons.push("--server names another member".to_owned());
        }
        let exit = if denials > 0 { Exit::Denied } else { Exit::Unavailable };
        Err(TargetError::NoSession(exit, reasons))
    }
}
