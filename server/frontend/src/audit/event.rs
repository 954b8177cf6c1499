//! What the audit log records about a request.

use std::iter;
use std::net::IpAddr;
use std::sync::Arc;
use zk_protocol::client::describe::{TEXT_BYTES_MAX, acl_texts, cut, operation_name};
use zk_protocol::client::multi::MultiHeader;
use zk_protocol::client::record::skip_multi_op;
use zk_protocol::client::watches::read_path;
use zk_protocol::client::{Acl, ErrorCode, Id, OpCode};
use zk_protocol::ids::SessionId;
use zk_protocol::jute::{Reader, Record as _};
use zk_protocol::paths::CONFIG_NODE;
use zk_protocol::txn::{Request, Txn};

/// The operation of a login.
pub(super) const LOGIN: &str = "login";

/// How a request ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Outcome {
    /// It succeeded.
    #[default]
    Success,
    /// With the reason.
    Failure(String),
    /// The client disconnected before the result was known.
    Invoked,
}

impl From<ErrorCode> for Outcome {
    fn from(err: ErrorCode) -> Self {
        match err {
            ErrorCode::OK => Outcome::Success,
            err => Outcome::Failure(err.to_string()),
        }
    }
}

/// A login's scheme and result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Login {
    scheme: String,
    pub(crate) outcome: Outcome,
}

impl Login {
    /// `scheme` is empty if the request was refused without decoding it.
    pub(crate) fn new(scheme: &str, outcome: Outcome) -> Self {
        Login { scheme: cut(scheme), outcome }
    }
}

/// What the audit log records about a write's client, besides the contents of the request.
pub(crate) struct Author {
    pub(crate) ip: IpAddr,
    pub(crate) person: Option<Arc<str>>,
}

/// One line of the audit log. All texts that clients choose are cut, except those in `user`, which
/// have a limit of their own (`identityMaxBytes`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Event {
    /// 0 if there is none yet.
    pub session: SessionId,
    /// `None` for what the server does itself.
    pub ip: Option<IpAddr>,
    /// The client's identities.
    pub user: Arc<[Id]>,
    /// The person that the client has declared.
    pub person: Option<Arc<str>>,
    /// Apache's name of the operation.
    pub operation: &'static str,
    /// Of a login.
    pub scheme: Option<String>,
    /// The method and path of a request to the AdminServer.
    pub request: Option<String>,
    /// The path in the request.
    pub znode: Option<String>,
    /// Of a created node.
    pub znode_type: Option<&'static str>,
    /// The access list that the request sets.
    pub acl: Option<Vec<String>>,
    /// How the request ended.
    pub outcome: Outcome,
    /// The number of omitted events that this one stands for. 0 for an ordinary event.
    pub repeated: u64,
}

impl Event {
    /// The login of this event's client.
    pub(crate) fn with_login(self, login: Login) -> Self {
        Event {
            operation: LOGIN,
            scheme: Some(login.scheme).filter(|scheme| !scheme.is_empty()),
            outcome: login.outcome,
            ..self
        }
    }

    /// A request that was refused before it reached the ensemble.
    pub(crate) fn refused(self, op: OpCode, znode: Option<String>, err: ErrorCode) -> Self {
        Event { operation: operation_name(op), znode, outcome: err.into(), ..self }
    }

    /// The memory that the event takes in the queue, without `user`.
    pub(super) fn size_bytes(&self) -> usize {
        let error = match &self.outcome {
            Outcome::Failure(reason) => reason.len(),
            Outcome::Success | Outcome::Invoked => 0,
        };
        let texts = [&self.scheme, &self.request, &self.znode].into_iter().flatten();
        let acl = self.acl.iter().flatten().map(|entry| size_of::<String>() + entry.len());
        let person = self.person.as_deref().map_or(0, str::len);
        size_of::<Self>() + person + error + texts.map(String::len).chain(acl).sum::<usize>()
    }

    /// The memory of `user`, which the events of a connection share.
    pub(super) fn user_bytes(&self) -> usize {
        let ids = self.user.iter();
        ids.map(|id| size_of::<Id>() + id.scheme.len() + id.id.len()).sum()
    }
}

/// The events of a client's write. `txn` is its committed transaction, `None` if the client
/// disconnected before. Without `with_changes`, returns only refused requests and those that change
/// an access list or the ensemble.
pub(super) fn write_events(
    request: &Request,
    author: &Author,
    txn: Option<&Txn>,
    with_changes: bool,
) -> Vec<Event> {
    let error = txn.and_then(first_error);
    let is_refused = matches!(error, Some((_, ErrorCode::NO_AUTH)));
    let changes_access = matches!(request.op, OpCode::SET_ACL | OpCode::RECONFIG);
    if !with_changes && !is_refused && !changes_access {
        return Vec::new();
    }
    let client = Event {
        session: request.session,
        ip: Some(author.ip),
        person: author.person.clone(),
        user: Id::without_markers(&request.auth),
        ..Event::default()
    };
    match (txn, error) {
        (None, _) if request.op == OpCode::MULTI => parts_of_multi(&request.body)
            .filter(|(op, _)| !matches!(*op, OpCode::CHECK | OpCode::CHECK_STAT))
            .map(|(op, path)| Event {
                operation: operation_name(op),
                znode: path,
                outcome: Outcome::Invoked,
                ..client.clone()
            })
            .collect(),
        (None, _) => vec![from_request(client, request, None, Outcome::Invoked)],
        (_, Some((part, err))) => vec![from_request(client, request, part, err.into())],
        (Some(Txn::Multi { txns }), None) => {
            let changes = txns.iter();
            let changes = changes.filter_map(|(op, txn)| from_txn(client.clone(), *op, txn));
            changes.collect()
        }
        (Some(txn), None) => from_txn(client, request.op, txn).into_iter().collect(),
    }
}

/// The first error of a transaction. In a multi, also the index of the operation that failed.
fn first_error(txn: &Txn) -> Option<(Option<usize>, ErrorCode)> {
    match txn {
        Txn::Error { err } => Some((None, *err)),
        Txn::Multi { txns } => txns.iter().enumerate().find_map(|(part, (_, txn))| {
            let (_, err) = first_error(txn)?;
            Some((Some(part), err))
        }),
        _ => None,
    }
}

/// The event of a request that changed nothing, or whose result is unknown. Its details come from
/// the request's body. `part` is the index of the operation that failed in a multi.
fn from_request(client: Event, request: &Request, part: Option<usize>, outcome: Outcome) -> Event {
    let acl = (request.op == OpCode::SET_ACL).then(|| {
        let mut input = Reader::new(&request.body);
        let _path = read_path(&mut input);
        let mut count = input.count().unwrap_or(0);
        if outcome != Outcome::Invoked {
            // The list has no effect, so it is enough to decode what can fit into a line.
            count = count.min(TEXT_BYTES_MAX);
        }
        let acl: Vec<_> = (0..count).map_while(|_| Acl::read(&mut input).ok()).collect();
        acl_texts(&acl)
    });
    let znode = match part {
        Some(part) => parts_of_multi(&request.body).nth(part).and_then(|(_, path)| path),
        None => path_in_request(request.op, &request.body),
    };
    Event { operation: operation_name(request.op), znode, acl, outcome, ..client }
}

/// The event of a successful change, with the details from its transaction. `None` for a version
/// check or an error, which change nothing, and for a multi, whose parts have their own events.
fn from_txn(client: Event, op: OpCode, txn: &Txn) -> Option<Event> {
    let (znode, znode_type) = match txn {
        Txn::Create { path, ephemeral, .. } => {
            let kind = if *ephemeral { "ephemeral" } else { "persistent" };
            (Some(path), Some(kind))
        }
        Txn::CreateContainer { path, .. } => (Some(path), Some("container")),
        Txn::CreateTtl { path, .. } => (Some(path), Some("persistent_with_ttl")),
        Txn::Delete { path } | Txn::SetData { path, .. } | Txn::SetAcl { path, .. } => {
            (Some(path), None)
        }
        Txn::CreateSession { .. } | Txn::CloseSession { .. } => (None, None),
        Txn::Check { .. } | Txn::Error { .. } | Txn::Multi { .. } => return None,
    };
    let acl = match txn {
        Txn::SetAcl { acl, .. } => Some(acl_texts(acl)),
        _ => None,
    };
    Some(Event {
        operation: operation_name(op),
        znode: znode.map(|path| cut(path)),
        znode_type,
        acl,
        ..client
    })
}

/// The path in a request's body, cut to the length for a log. `None` if the body is malformed, or
/// the operation is not one of those listed here.
pub fn path_in_request(op: OpCode, body: &[u8]) -> Option<String> {
    match op {
        OpCode::RECONFIG => Some(CONFIG_NODE.to_owned()),
        OpCode::CREATE
        | OpCode::CREATE2
        | OpCode::CREATE_CONTAINER
        | OpCode::CREATE_TTL
        | OpCode::CREATE_IF_NOT_EXISTS
        | OpCode::CHECK_STAT
        | OpCode::DELETE
        | OpCode::SET_DATA
        | OpCode::SET_ACL
        | OpCode::EXISTS
        | OpCode::GET_DATA
        | OpCode::GET_ACL
        | OpCode::GET_CHILDREN
        | OpCode::GET_CHILDREN2
        | OpCode::FILTERED_LIST
        | OpCode::LIST_WITH_STATS_AND_DATA
        | OpCode::GET_ALL_CHILDREN_NUMBER => {
            let path = read_path(&mut Reader::new(body)).ok()?;
            Some(cut(&path))
        }
        _ => None,
    }
}

/// The operations in the body of a multi, with their paths.
fn parts_of_multi(body: &[u8]) -> impl Iterator<Item = (OpCode, Option<String>)> {
    let mut input = Reader::new(body);
    iter::from_fn(move || {
        let header = MultiHeader::read(&mut input).ok().filter(|header| !header.done)?;
        let path = read_path(&mut input.clone()).ok().map(|path| cut(&path));
        skip_multi_op(header.op, &mut input).ok()?;
        Some((header.op, path))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;
    use zk_protocol::client::Perms;
    use zk_protocol::ids::Xid;
    use zk_protocol::jute::Writer;

    fn request(op: OpCode, body: Writer) -> Request {
        Request {
            session: SessionId(7),
            xid: Xid(1),
            op,
            body: body.into_vec().into(),
            auth: Arc::from([Id::new("sasl", "alice")]),
        }
    }

    fn events(request: &Request, txn: Option<&Txn>, with_changes: bool) -> Vec<Event> {
        let author = Author { ip: Ipv4Addr::LOCALHOST.into(), person: None };
        write_events(request, &author, txn, with_changes)
    }

    fn multi_of_three_deletes() -> Request {
        let mut body = Writer::new();
        for path in ["/a", "/b", "/c"] {
            let op = OpCode::DELETE;
            MultiHeader { op, done: false, err: -1 }.write(&mut body);
            body.string(path);
            body.int(-1);
        }
        MultiHeader::END.write(&mut body);
        request(OpCode::MULTI, body)
    }

    #[test]
    fn a_client_that_disconnects_can_not_hide_the_paths_of_a_multi() {
        let recorded = events(&multi_of_three_deletes(), None, true);
        let recorded =
            recorded.iter().map(|event| (event.operation, event.znode.as_deref(), &event.outcome));
        let expected = ["/a", "/b", "/c"].map(|path| ("delete", Some(path), &Outcome::Invoked));
        assert_eq!(recorded.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_refused_multi_is_one_event_with_the_path_of_the_operation_that_failed() {
        let multi = multi_of_three_deletes();
        let path = "/a".to_owned();
        let error = |err| (OpCode::ERROR, Txn::Error { err });
        let refused = |err| Txn::Multi {
            txns: vec![
                (OpCode::DELETE, Txn::Delete { path: path.clone().into() }),
                error(err),
                error(ErrorCode::RUNTIME_INCONSISTENCY),
            ],
        };
        let recorded = events(&multi, Some(&refused(ErrorCode::NO_AUTH)), false);
        assert_eq!(recorded.len(), 1);
        assert_eq!(recorded[0].operation, "multiOperation");
        assert_eq!(recorded[0].znode.as_deref(), Some("/b"));
        assert_eq!(recorded[0].outcome, Outcome::Failure("NoAuth".to_owned()));
        let not_empty = refused(ErrorCode::NOT_EMPTY);
        assert!(events(&multi, Some(&not_empty), false).is_empty());
        assert_eq!(events(&multi, Some(&not_empty), true).len(), 1);
    }

    #[test]
    fn a_client_that_disconnects_can_not_hide_a_new_access_list() {
        let mut body = Writer::new();
        body.string("/a");
        let entry = |perms, scheme, id| Acl { perms, id: Id::new(scheme, id) };
        let mut acl = vec![entry(Perms::ALL, "digest", "bob:hash"); 2_000];
        acl.extend(vec![entry(Perms::READ, "world", "anyone"); 2_000]);
        acl.push(entry(Perms::WRITE, "world", "anyone"));
        body.vector(&acl);
        body.int(-1);
        let recorded = events(&request(OpCode::SET_ACL, body), None, false);
        assert_eq!(recorded[0].outcome, Outcome::Invoked);
        let first = ["world:anyone:r", "world:anyone:w", "digest:bob:cdrwa"];
        assert_eq!(recorded[0].acl.as_ref().unwrap()[..3], first);
    }
}
