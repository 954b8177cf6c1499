//! `zookeeper-server ready`: a health check for containers without a shell or curl.

use super::container::{config_file, jvm_properties};
use super::{FAILED, USAGE, block_on, fail, key_value, own_admin_server};
use crate::admin::client::request;
use crate::admin::connection::AdminSecurity;
use clap::Args;
use serde_json::Value;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use zk_config::{IdNeed, ServerConfig, read_config};
use zk_protocol::server_list::HostPort;

#[derive(Args)]
pub(super) struct Ready {
    /// The server's zoo.cfg, which has the address of its AdminServer. Default: the zoo.cfg that
    /// the container command uses.
    config: Option<PathBuf>,
    /// Set an option as for the server. Repeat its -D options here if they move the AdminServer.
    #[arg(short = 'D', value_name = "KEY=VALUE", value_parser = key_value)]
    define: Vec<(String, String)>,
}

impl Ready {
    pub(super) fn execute(self) -> ExitCode {
        let (file, mut define) = match self.config {
            Some(file) => (Ok(file), Vec::new()),
            None => (config_file(), jvm_properties()),
        };
        define.extend(self.define);
        let file = match file {
            Ok(file) => file,
            Err(error) => return fail(FAILED, error),
        };
        let config = match read_config(&file, &define, IdNeed::Required) {
            Ok(config) => config,
            Err(error) => return fail(USAGE, error),
        };
        if !config.admin.enabled {
            let file = file.display();
            let text = "admin.enableServer is false, but `ready` needs the AdminServer";
            return fail(USAGE, format!("{file}: {text}"));
        }
        let (server, security) = match own_admin_server(&config) {
            Ok(server) => server,
            Err(error) => return fail(FAILED, error),
        };
        match block_on(check_ready(&server, &security, &config)) {
            Ok((is_ready, text)) => {
                print!("{text}");
                ExitCode::from(if is_ready { 0 } else { FAILED })
            }
            Err(error) => fail(FAILED, format!("{server}: {error}")),
        }
    }
}

/// Whether the server is ready, and the text of `/ready`.
async fn check_ready(
    server: &HostPort,
    security: &AdminSecurity,
    config: &ServerConfig,
) -> io::Result<(bool, String)> {
    // Servers on the same host have the same default port, so this may be another one's. Standalone
    // servers often have the same id, but different client ports.
    let (path, key, own) = match config.server_id {
        Some(id) if config.is_distributed() => ("/member".to_owned(), "serverId", id.0),
        _ => {
            let commands = config.admin.command_url.trim_matches('/');
            let path = format!("/{commands}/configuration").replace("//", "/");
            let address = config.client.address.as_ref();
            let port = address.map_or(-1, |address| address.port.into());
            (path, "client_port", port)
        }
    };
    let page = request(security, server, "GET", &path).await?;
    let page: Value = serde_json::from_str(&page.body)?;
    let found = &page[key];
    if *found != own {
        let text =
            format!("this is the AdminServer of another server: {key} is {found}, not {own}");
        return Err(io::Error::other(text));
    }
    let answer = request(security, server, "GET", "/ready").await?;
    Ok((answer.status == 200, answer.body))
}
