//! The console: pages about ensembles, served on the user's own machine with the user's own rights. It only
//! reads, through the queries of `zk_commands`.
//!
//! A page is a frame without data, which anybody on this machine may load. Its script then fetches each *part*
//! with the token. So a page appears at once, and a slow member delays only the parts that need it.
//!
//! | module | content |
//! | --- | --- |
//! | `http`, `guard` | the listener, and the progress of long parts; who may ask |
//! | `pages` | the frames and the parts |
//! | `address` | what a page shows, as its URL |
//! | `ensembles`, `vitals` | what is kept between requests: connections and samples; the fleet's memory and disks |
//! | `samples`, `plot` | *pure*: the load over time, and its picture |
//! | `value`, `difference` | *pure*: a node's data for display, and how it has changed |

mod address;
mod difference;
mod ensembles;
mod guard;
mod http;
mod pages;
mod plot;
mod samples;
mod value;
mod vitals;

use address::{Address, Page};
use clap::Args;
use ensembles::Ensembles;
use guard::Token;
use std::io;
use std::net::Ipv4Addr;
use tokio::net::TcpListener;
use tokio::task::LocalSet;
use zk_commands::process::{Exit, Failure, print, run};
use zk_commands::target::{Fleet, Location, TargetOptions};

/// The same port at each start keeps bookmarks working.
const DEFAULT_PORT: u16 = 2180;

/// The options of `ui`.
#[derive(Args)]
pub struct Ui<L: Location> {
    /// The port on 127.0.0.1; 0 takes any free one. Default: 2180 if that is free.
    #[arg(long)]
    port: Option<u16>,
    #[command(flatten)]
    target: TargetOptions<L>,
}

impl<L: Location> Ui<L> {
    /// Serves the pages until the user interrupts the program.
    pub fn execute(self) -> Result<(), Failure> {
        // The queries are not `Send`, so all requests share one thread.
        run(async { LocalSet::new().run_until(self.serve()).await })
    }

    async fn serve(self) -> Result<(), Failure> {
        let fleet = self.target.resolve_fleet().await?;
        let first = match &fleet {
            Fleet::One(target) if target.has_chroot() => {
                return Err(Failure::new(Exit::Usage, "--server must not end with a path here"));
            }
            Fleet::Clusters(clusters) if clusters.named.is_some() => Address {
                page: Page::Ensemble,
                ensemble: clusters.named.clone(),
                ..Address::default()
            },
            _ => Address::default(),
        };
        let failed = |error| Failure::new(Exit::Failed, format!("can't serve the pages: {error}"));
        let listener = listen(self.port).await.map_err(failed)?;
        let (local, token) =
            (listener.local_addr().map_err(failed)?, Token::new().map_err(failed)?);

        print(&format!(
            "Open this address. Anybody on this machine who has it can read what you can.\n\n  \
             http://{local}{first}#token={token}\n\nPress Ctrl+C to stop.\n"
        ))?;
        tokio::select! {
            () = http::serve(listener, token, Ensembles::new(fleet)) => Ok(()),
            interrupted = tokio::signal::ctrl_c() => interrupted.map_err(failed),
        }
    }
}

async fn listen(port: Option<u16>) -> io::Result<TcpListener> {
    let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
    match bind(port.unwrap_or(DEFAULT_PORT)).await {
        Err(error) if port.is_none() && error.kind() == io::ErrorKind::AddrInUse => bind(0).await,
        bound => bound,
    }
}
