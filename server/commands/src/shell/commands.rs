//! The commands for one node, the session and the ensemble. Source of the requests: `zookeeper.jute`.

use super::acl::format_entry;
use super::print::{Printer, Printout, node_json};
use super::subtree::PIPELINE_DEPTH;
use super::syntax::{
    Command, Create, Get, ReadOptions, Reconfig, RemoveWatches, Set, SetAcl, WatchMode,
};
use super::{Outcome, file_error, read_file, refuse, refuse_as};
use crate::process::Exit;
use crate::target::Target;
use crate::text::{explain, hex_dump};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures::future::join_all;
use serde_json::json;
use zk_admin_api::member::VERSION;
use zk_client::{RequestError, Session};
use zk_client::{WatchKind, read_children, read_data};
use zk_protocol::client::auth::AuthPacket;
use zk_protocol::client::change::ReconfigRequest;
use zk_protocol::client::create::CreateMode;
use zk_protocol::client::{Acl, ErrorCode, OpCode, Stat};
use zk_protocol::jute::{Record, Writer, text};
use zk_protocol::paths;
use zk_protocol::paths::CONFIG_NODE;
use zk_protocol::server_list::{Ensemble, HostPort};

/// Runs the shell's commands in one session, and prints their results.
#[derive(Clone, Copy)]
pub(super) struct Executor<'a> {
    pub(super) session: &'a Session,
    pub(super) target: &'a Target,
    pub(super) out: Printer,
}

/// Turns one expected error into `None`.
pub(super) fn unless<T>(
    code: ErrorCode,
    result: Result<T, RequestError>,
) -> Result<Option<T>, RequestError> {
    match result {
        Err(error) if error.code == code => Ok(None),
        result => result.map(Some),
    }
}

/// Sends the writes of each batch together, and stops after a batch with an error. Returns how many
/// paths are done, and that error. A node that is already gone counts as done.
pub(super) async fn write_batches<'a, T, Write: Future<Output = Result<T, RequestError>>>(
    batches: impl Iterator<Item = impl Iterator<Item = &'a String>>,
    write: impl Fn(&'a str) -> Write,
) -> (usize, Option<RequestError>) {
    let mut done = 0;
    for batch in batches {
        let results = join_all(batch.map(|path| write(path))).await;
        let count = results.len();
        let errors = results.into_iter().map(|result| unless(ErrorCode::NO_NODE, result));
        let errors: Vec<_> = errors.filter_map(Result::err).collect();
        done += count - errors.len();
        if let Some(error) = errors.into_iter().next() {
            return (done, Some(error));
        }
    }
    (done, None)
}

/// `/a` and `/a/b` for `/a/b/c`.
pub(super) fn ancestors(path: &str) -> impl DoubleEndedIterator<Item = &str> {
    let prefixes = path.match_indices('/').map(|(end, _)| &path[..end]);
    prefixes.filter(|prefix| !prefix.is_empty())
}

impl Executor<'_> {
    pub(super) async fn execute(self, command: Command) -> Outcome {
        match command {
            Command::Ls { node, read, recursive: true } => {
                self.list_subtree(&node.path, read.watch).await
            }
            Command::Ls { node, read, .. } => self.list(&node.path, read).await,
            Command::Get(get) => self.get(get).await,
            Command::Stat { node, watch } => self.stat(&node.path, watch).await,
            Command::Create(create) => self.create(create).await,
            Command::Set(set) => self.set(set).await,
            Command::Delete { node, expected } => {
                Ok(self.session.delete(&node.path, expected.version).await?)
            }
            Command::Deleteall { node, batch, .. } => {
                self.delete_all(&node.path, batch.get()).await
            }
            Command::Tree { root, depth } => self.tree(&root.path, depth).await,
            Command::Find(find) => self.find(find).await,
            Command::Du { root, depth } => self.sizes(&root.path, depth).await,
            Command::Export(export) => self.export(export).await,
            Command::Import(import) => self.import(import).await,
            Command::Diff(diff) => self.diff(diff).await,
            Command::GetAcl { node, stat } => self.get_acl(&node.path, stat).await,
            Command::SetAcl(set) => self.set_acl(set).await,
            Command::GetAllChildrenNumber(node) => self.count(&node.path).await,
            Command::GetEphemerals(root) => self.ephemerals(&root.path).await,
            Command::AddWatch { node, mode } => self.add_watch(&node.path, mode).await,
            Command::Sync(root) => self.sync(&root.path).await,
            Command::Setquota(quota) => self.set_quota(quota).await,
            Command::Listquota(node) => self.list_quota(&node.path).await,
            Command::Delquota(quota) => self.delete_quota(quota).await,
            Command::Config { read, clients } => self.config(read, clients).await,
            Command::Reconfig(reconfig) => self.reconfig(reconfig).await,
            Command::Whoami => self.identities().await,
            Command::Version => {
                let text = format!("ZooKeeper CLI version: {VERSION}");
                self.out.print(Printout::new(json!({"version": VERSION}), [text]))
            }
        }
    }

    async fn list(self, path: &str, read: ReadOptions) -> Outcome {
        let (names, stat) =
            self.session.read(OpCode::GET_CHILDREN2, path, read.watch, read_children).await?;
        let text = format!("[{}]", names.join(", "));
        let printout = Printout::new(json!({"path": path, "children": names}), [text]);
        self.out.print(printout.with_stat(&stat, read.stat))
    }

    async fn get(self, get: Get) -> Outcome {
        let (path, read) = (&get.node.path, get.read);
        let (data, stat) = self.session.read(OpCode::GET_DATA, path, read.watch, read_data).await?;
        let json = node_json(path, data.as_deref(), get.base64 || get.hex);
        let lines = match data.unwrap_or_default() {
            data if get.base64 => vec![BASE64_STANDARD.encode(&data)],
            data if get.hex => hex_dump(&data),
            data => self.out.pass_through(&data, !read.stat && !read.watch)?,
        };
        self.out.print(Printout::new(json, lines).with_stat(&stat, read.stat))
    }

    /// Prints a node's stat. With `watch`, a missing node is no error, because the watch waits for
    /// its creation.
    async fn stat(self, path: &str, watch: bool) -> Outcome {
        match self.session.read(OpCode::EXISTS, path, watch, Stat::read).await {
            Err(error) if watch && error.code == ErrorCode::NO_NODE => {
                let text = format!("{path} does not exist yet");
                self.out.print(Printout::new(json!({"path": path, "stat": null}), [text]))
            }
            stat => self.print_stat(path, &stat?, true),
        }
    }

    fn print_stat(self, path: &str, stat: &Stat, is_shown: bool) -> Outcome {
        let printout = Printout::new(json!({"path": path}), []);
        self.out.print(printout.with_stat(stat, is_shown))
    }

    async fn create(self, create: Create) -> Outcome {
        let (path, acl) = (&create.path, &create.acl.0);
        // A sequential node's prefix may end with `/`, so validate it with a number appended.
        let number = if create.sequential { "0" } else { "" };
        paths::validate(&format!("{path}{number}"))
            .or_else(|error| refuse_as(Exit::Usage, format!("{path}: {error}")))?;
        let mode = match (create.sequential, create.ephemeral, create.ttl) {
            _ if create.container => CreateMode::Container,
            (false, _, Some(_)) => CreateMode::PersistentWithTtl,
            (true, _, Some(_)) => CreateMode::PersistentSequentialWithTtl,
            (false, true, None) => CreateMode::Ephemeral,
            (true, true, None) => CreateMode::EphemeralSequential,
            (false, false, None) => CreateMode::Persistent,
            (true, false, None) => CreateMode::PersistentSequential,
        };
        if create.parents {
            self.create_parents(path, acl).await?;
        }
        let data = create.data.as_deref().map(str::as_bytes);
        let created = self.session.create_as(mode, create.ttl, path, data, acl).await;
        let Some(path) = unless(ErrorCode::NO_NODE, created)? else {
            return refuse_as(
                Exit::NotFound,
                format!("the parent of {path} does not exist; -p creates it (NoNode)"),
            );
        };
        self.out.print(Printout::new(json!({"path": path}), [format!("Created {path}")]))
    }

    /// Creates the missing ancestors of `path`, without data and with `acl`. Begins below the
    /// deepest existing ancestor, because the user may have no permissions above it.
    pub(super) async fn create_parents(self, path: &str, acl: &[Acl]) -> Outcome {
        let mut missing = Vec::new();
        for parent in ancestors(path).rev() {
            match self.session.stat(parent).await {
                Err(error) if error.code == ErrorCode::NO_NODE => missing.push(parent),
                _ => break,
            }
        }
        for parent in missing.into_iter().rev() {
            unless(ErrorCode::NODE_EXISTS, self.session.create(parent, None, acl).await)?;
        }
        Ok(())
    }

    async fn set(self, set: Set) -> Outcome {
        let (path, text) = (&set.node.path, set.data.unwrap_or_default());
        let data = match set.file {
            Some(file) => read_file(&file)?,
            None if set.base64 => BASE64_STANDARD
                .decode(text)
                .or_else(|_| refuse_as(Exit::Usage, "the data is not base64"))?,
            None => text.into_bytes(),
        };
        let stat = self.session.set_data(path, Some(&data), set.expected.version).await?;
        self.print_stat(path, &stat, set.stat)
    }

    async fn get_acl(self, path: &str, shows_stat: bool) -> Outcome {
        let (acl, stat) = self.session.acl(path).await?;
        let entries: Vec<_> = acl.iter().map(format_entry).collect();
        let printout = Printout::new(json!({"path": path, "acl": entries}), entries);
        self.out.print(printout.with_stat(&stat, shows_stat))
    }

    async fn set_acl(self, set: SetAcl) -> Outcome {
        let (path, acl, version) = (&set.node.path, &set.acl.0, set.expected.version);
        // The new list may forbid listing the children.
        let subtree = if set.recursive { self.paths(path).await? } else { Vec::new() };
        let stat = self.session.set_acl(path, acl, version).await?;
        let batches = subtree.get(1..).unwrap_or_default().chunks(PIPELINE_DEPTH);
        let set_below = |path| self.session.set_acl(path, acl, version);
        let (below, failure) = write_batches(batches.map(|paths| paths.iter()), set_below).await;
        if let Some(error) = failure {
            let (changed, total, error) = (1 + below, subtree.len(), explain(&error));
            let text = format!("{changed} of {total} nodes already have the new list: {error}");
            return refuse_as(Exit::Partial, text);
        }
        self.print_stat(path, &stat, set.stat)
    }

    /// Prints the number of all descendants of a node.
    async fn count(self, path: &str) -> Outcome {
        let op = OpCode::GET_ALL_CHILDREN_NUMBER;
        let count = self.session.request_on(op, path, |_| (), |reply| reply.int()).await?;
        self.out.print(Printout::new(json!({"path": path, "count": count}), [count.to_string()]))
    }

    async fn ephemerals(self, prefix: &str) -> Outcome {
        let paths = self
            .session
            .request_on(OpCode::GET_EPHEMERALS, prefix, |_| (), |reply| reply.strings())
            .await?;
        let mut paths: Vec<_> = paths.iter().map(|path| self.session.relative(path)).collect();
        paths.sort_unstable();
        let text = format!("[{}]", paths.join(", "));
        self.out.print(Printout::new(json!({"ephemerals": paths}), [text]))
    }

    async fn sync(self, path: &str) -> Outcome {
        self.session.sync(path).await?;
        self.out.print(Printout::new(json!({"path": path}), ["Sync is OK".to_owned()]))
    }

    async fn add_watch(self, path: &str, mode: WatchMode) -> Outcome {
        let write = |body: &mut Writer| body.int(mode as i32);
        Ok(self.session.request_on(OpCode::ADD_WATCH, path, write, |_| Ok(())).await?)
    }

    pub(super) async fn remove_watches(self, watches: RemoveWatches) -> Outcome {
        let kind = match watches {
            RemoveWatches { children: true, .. } => WatchKind::Children,
            RemoveWatches { data: true, .. } => WatchKind::Data,
            RemoveWatches { persistent: true, .. } => WatchKind::Persistent,
            RemoveWatches { recursive: true, .. } => WatchKind::Recursive,
            _ => WatchKind::Any,
        };
        let write = |body: &mut Writer| body.int(kind as i32);
        Ok(self
            .session
            .request_on(OpCode::REMOVE_WATCHES, &watches.node.path, write, |_| Ok(()))
            .await?)
    }

    pub(super) async fn add_auth(self, scheme: String, auth: Option<String>) -> Outcome {
        let packet = AuthPacket { kind: 0, scheme, auth: auth.unwrap_or_default().into() };
        Ok(self.session.request(OpCode::AUTH, "addauth", packet.to_vec(), |_| Ok(())).await?)
    }

    async fn identities(self) -> Outcome {
        let ids = self.session.identities().await?;
        let ids: Vec<_> = ids.iter().map(|id| format!("{}:{}", id.scheme, id.id)).collect();
        self.out.print(Printout::new(json!({"identities": ids}), ids))
    }

    /// Prints the ensemble's configuration. With `for_clients`, prints only its version and the
    /// connect string.
    async fn config(self, read: ReadOptions, for_clients: bool) -> Outcome {
        // The connect string's root does not apply to this node.
        let mut body = Writer::new();
        body.string(CONFIG_NODE);
        body.boolean(read.watch);
        let (data, stat) =
            self.session.request(OpCode::GET_DATA, CONFIG_NODE, body.into_vec(), read_data).await?;
        let data = data.unwrap_or_default();
        let printout = match for_clients {
            _ if data.is_empty() => return refuse("a standalone server has no list of members"),
            true => connect_string_printout(
                &Ensemble::parse(&text(&data)).or_else(|error| refuse(error.to_string()))?,
            ),
            false => config_printout(&data),
        };
        self.out.print(printout.with_stat(&stat, read.stat))
    }

    async fn reconfig(self, mut change: Reconfig) -> Outcome {
        if let Some(file) = &change.file {
            let ensemble = Ensemble::parse(&zk_protocol::text::decode(&read_file(file)?));
            let lines = ensemble.map_err(|error| file_error(file, error))?.to_string();
            change.members = Some(lines.replace('\n', ","));
        }
        let request = ReconfigRequest {
            joining_servers: change.add,
            leaving_servers: change.remove,
            new_members: change.members,
            // -1 accepts any version of the configuration.
            current_config_id: change.version.map_or(-1, |version| version.0),
        };
        let (data, stat) = self.session.reconfig(&request).await?;
        let printout = config_printout(&data.unwrap_or_default());
        self.out.print(printout.with_stat(&stat, change.stat))
    }
}

fn config_printout(data: &[u8]) -> Printout {
    let lines: Vec<_> = text(data).lines().map(str::to_owned).collect();
    Printout::new(json!({"config": lines}), lines)
}

/// The configuration's version, and the members' client addresses. A wildcard address is replaced
/// by the member's host.
fn connect_string_printout(ensemble: &Ensemble) -> Printout {
    let addresses = ensemble.members.values().filter_map(|member| {
        let client = member.client.as_ref()?;
        let host = match client.host.as_str() {
            "0.0.0.0" | "::" => &member.address().host,
            host => host,
        };
        Some(HostPort::new(host, client.port).to_string())
    });
    let servers = addresses.collect::<Vec<_>>().join(",");
    let version = format!("{:x}", ensemble.version);
    Printout::new(
        json!({"version": version, "connectString": servers}),
        [format!("{version} {servers}")],
    )
}
