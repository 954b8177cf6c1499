//! `/commands/diagnostics`, not in Java: facts for `doctor` that only a member can gather.

use super::context::AdminContext;
use super::page::{Fields, fields};
use super::scheduling;
use crate::status::SharedStatus;
use jiff::Timestamp;
use serde_json::json;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use zk_admin_api::commands::{Diagnostics, Lookup, Scheduling};
use zk_frontend::Frontend;
use zk_protocol::client::Perms;
use zk_protocol::server_list::Ensemble;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the results of lookups and measurements are reused. Anybody may request them, and each
/// occupies a thread, a lookup even after its timeout.
const REUSE: Duration = Duration::from_secs(5);

/// The last result of some work, and when it was obtained.
type Recent<T> = Arc<Mutex<Option<(Instant, T)>>>;

#[derive(Default)]
pub(super) struct RecentResults {
    lookups: Recent<Vec<Lookup>>,
    scheduling: Recent<Option<Scheduling>>,
}

/// The recent result, or else that of `work`. It runs in its own task, so that the result is kept
/// even if the client disconnects.
async fn reuse<T: Clone + Default + Send + 'static>(
    recent: &Recent<T>,
    work: impl Future<Output = T> + Send + 'static,
) -> T {
    let recent = Arc::clone(recent);
    let task = tokio::spawn(async move {
        let mut recent = recent.lock().await;
        match &*recent {
            Some((at, result)) if at.elapsed() < REUSE => result.clone(),
            _ => {
                let result = work.await;
                recent.insert((Instant::now(), result)).1.clone()
            }
        }
    });
    task.await.unwrap_or_default()
}

/// `measures` asks for [`Diagnostics::scheduling`].
pub(super) async fn diagnostics(
    context: &AdminContext,
    recent: &RecentResults,
    measures: bool,
) -> Fields {
    let received_ms = Timestamp::now().as_millisecond();
    let last_backup = *context.last_backup.lock();
    let uptime_ms = context.frontend.uptime_ms();
    let lookups = reuse(&recent.lookups, resolve_members(Arc::clone(&context.status))).await;
    let measure = async { tokio::task::spawn_blocking(scheduling::measure).await.ok() };
    let scheduling = if measures { reuse(&recent.scheduling, measure).await } else { None };
    let boot_id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id");
    let facts = Diagnostics {
        received_ms,
        answered_ms: Timestamp::now().as_millisecond(),
        boot_id: boot_id.ok().map(|id| id.trim().to_owned()),
        lookups,
        without_backup_ms: last_backup.map_or(uptime_ms, |at| at.elapsed().as_millis() as u64),
        is_root_unprotected: is_root_unprotected(&context.frontend),
        revealing_words: revealing_words(&context.frontend),
        cut_timeouts: context.frontend.connections.cut_timeouts(),
        scheduling,
    };
    fields(json!(facts))
}

/// Whether any client can change the ACL of the root znode.
fn is_root_unprotected(frontend: &Frontend) -> bool {
    let auth = &frontend.config.auth;
    // Every client has an address, and may choose any name for `digest`.
    let admits_anybody = auth
        .enforced_schemes
        .as_ref()
        .is_none_or(|schemes| schemes.iter().any(|scheme| scheme == "ip" || scheme == "digest"));
    let db = frontend.replica.read();
    let is_open = db.tree.get("/").is_some_and(|root| root.access_list().allows(Perms::ADMIN, &[]));
    admits_anybody && db.tree.tenants().is_none() && (is_open || auth.skip_acl)
}

/// The allowed four-letter words that show one tenant's clients or paths to the others.
fn revealing_words(frontend: &Frontend) -> Vec<String> {
    let is_shared = frontend.replica.read().tree.tenants().is_some();
    if !is_shared {
        return Vec::new();
    }

    let words = ["cons", "dump", "stat", "wchc", "wchp"].into_iter();
    let allowed = words.filter(|word| frontend.client_config().allows_word(word));
    allowed.map(str::to_owned).collect()
}

/// Resolves the host names of all members at the same time.
async fn resolve_members(status: Arc<SharedStatus>) -> Vec<Lookup> {
    let ensemble = Ensemble::parse(&status.read().config_text).unwrap_or_default();
    let hosts = ensemble.members.values().map(|member| member.address().host.clone());
    let names: BTreeSet<_> = hosts.filter(|host| host.parse::<IpAddr>().is_err()).collect();
    let tasks: JoinSet<_> = names.into_iter().map(resolve).collect();
    tasks.join_all().await
}

async fn resolve(host: String) -> Lookup {
    let address = zk_protocol::server_list::HostPort::new(host.clone(), 0);
    let lookup = zk_frontend::listen::resolve_all(&address);
    let problem = match tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await {
        Ok(result) => result.err().map(|error| error.to_string()),
        Err(_) => Some(format!("no answer within {} s", LOOKUP_TIMEOUT.as_secs())),
    };
    Lookup { host, problem }
}
