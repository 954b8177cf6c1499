//! TLS for the tools, with the same key stores and checks as the members'.

use futures::future::BoxFuture;
use std::error::Error;
use std::io;
use std::path::Path;
use tokio::net::TcpStream;
use zk_commands::target::{ClientTls, Connection};
use zk_tls::TlsClient;

pub(super) struct ToolsTls(TlsClient);

impl ClientTls for ToolsTls {
    fn load(
        trusted: &Path,
        certificate: Option<&Path>,
        key: Option<&Path>,
        password: &str,
    ) -> Result<Self, Box<dyn Error + Send + Sync>> {
        let mut warnings = Vec::new();
        let client = TlsClient::new(trusted, certificate, key, password, &mut warnings)?;
        for warning in warnings {
            eprintln!("warning: {warning}");
        }
        Ok(ToolsTls(client))
    }

    fn connect<'a>(
        &'a self,
        stream: TcpStream,
        host: &'a str,
    ) -> BoxFuture<'a, io::Result<Box<dyn Connection>>> {
        Box::pin(async { Ok(Box::new(self.0.connect(stream, host).await?) as _) })
    }
}
