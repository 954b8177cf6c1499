//! TLS, which the server's program provides. The plugin needs none, because kubectl encrypts its
//! connections. So this crate depends on no TLS library.

use futures::future::BoxFuture;
use std::error::Error;
use std::io;
use std::path::Path;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

/// A connection to a member, with or without TLS.
pub trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

/// The client's side of TLS.
pub trait ClientTls: Send + Sync {
    /// Reads the stores. Without `key`, the private key is in the file of the certificate.
    ///
    /// # Errors
    /// A store is unusable.
    fn load(
        trusted: &Path,
        certificate: Option<&Path>,
        key: Option<&Path>,
        password: &str,
    ) -> Result<Self, Box<dyn Error + Send + Sync>>
    where
        Self: Sized;

    /// Performs the handshake, and verifies that the server's certificate names `host`.
    fn connect<'a>(
        &'a self,
        stream: TcpStream,
        host: &'a str,
    ) -> BoxFuture<'a, io::Result<Box<dyn Connection>>>;
}
