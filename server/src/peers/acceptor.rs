//! A listening socket that a reconfiguration can move to another address.

use super::{BindAddress, listen};
use parking_lot::Mutex;
use std::future::Future;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tracing::{info, warn};

/// Delay between attempts to listen, doubling: the old socket may still occupy the port.
const RETRY_MIN: Duration = Duration::from_millis(20);
const RETRY_MAX: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Acceptor {
    task: Mutex<Option<JoinHandle<()>>>,
}

impl Acceptor {
    /// Replaces the accept task. Established connections stay open.
    pub(super) fn replace_task(&self, task: JoinHandle<()>) {
        if let Some(old) = self.task.lock().replace(task) {
            old.abort();
        }
    }

    /// Stops accepting. Established connections stay open.
    pub(super) fn stop(&self) {
        if let Some(old) = self.task.lock().take() {
            old.abort();
        }
    }

    /// Listens on `bind`, retrying until that succeeds, and runs `accept` with the listener.
    pub(super) fn rebind<F, T>(
        &self,
        runtime: &Handle,
        what: &'static str,
        bind: BindAddress,
        accept: F,
    ) where
        F: FnOnce(TcpListener) -> T + Send + 'static,
        T: Future<Output = ()> + Send + 'static,
    {
        self.replace_task(runtime.spawn(async move {
            let mut pause = RETRY_MIN;
            let listener = loop {
                match listen(&bind).await {
                    Ok(listener) => break listener,
                    Err(error) => {
                        warn!(%bind, %error, "can't listen {what}; retrying");
                    }
                }
                sleep(pause).await;
                pause = (pause * 2).min(RETRY_MAX);
            };
            info!(%bind, "listening {what}");
            accept(listener).await;
        }));
    }
}
