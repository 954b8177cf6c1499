//! Single requests that are expensive to process.

use super::Connections;
use super::trial::Trial;
use crate::client::ReconnectingClient;
use harness::Outcome;
use harness::wire::{ALL, Encoder, create_mode, op};
use std::time::Duration;

/// Requests of each kind.
const REPEATS: usize = 20;
/// The length of a list: jute.maxbuffer's default without the rest of the request.
const LIST_BYTES: usize = 1_000_000;
/// Children of a node with a long list of children.
pub(crate) const CHILDREN: usize = 500_000;
/// How often a client lists them.
const LISTINGS: usize = 200;

pub(crate) fn send_nothing(trial: &mut Trial) -> Outcome<Connections> {
    trial.measure()?;
    trial.sleep(Duration::from_secs(5));
    Ok(Connections::new())
}

/// Adds many members, each with its own address.
pub(crate) fn send_long_reconfigs(trial: &mut Trial) -> Outcome<Connections> {
    let mut joining = String::new();
    for id in 10.. {
        let member = format!("server.{id}=h{id}:1:2;3,");
        if joining.len() + member.len() > LIST_BYTES {
            break;
        }
        joining += &member;
    }
    let mut body = Encoder::default();
    body.string(&joining).null().null().long(-1);
    let mut client = ReconnectingClient::new(trial.leader().client);
    trial.measure()?;
    for _ in 0..REPEATS {
        if trial.may_continue() {
            // The client has no permission. Only the cost for the others matters.
            let _refused = client.ask(op::RECONFIG, &body);
        }
    }
    Ok(client.connection.into_iter().collect())
}

/// Sends access lists in which every entry is different.
pub(crate) fn send_long_access_lists(trial: &mut Trial) -> Outcome<Connections> {
    const SCHEME: &str = "digest";
    let mut ids = Vec::new();
    let mut bytes = 0;
    while bytes < LIST_BYTES {
        let id = format!("{:x}:x", ids.len());
        bytes += 3 * size_of::<i32>() + SCHEME.len() + id.len();
        ids.push(id);
    }
    let mut acl = ids.iter().map(|id| (ALL, SCHEME, id.as_str())).collect::<Vec<_>>();
    let mut client = ReconnectingClient::new(trial.leader().client);
    client.create("/hostile", b"")?;
    trial.measure()?;
    for repeat in 0..REPEATS {
        if trial.may_continue() {
            let mut create = Encoder::default();
            create.string(&format!("/hostile/{repeat}")).buffer(b"");
            create.acl(&acl).int(create_mode::PERSISTENT);
            let _reply = client.ask(op::CREATE, &create);
            acl.reverse();
            let mut set_acl = Encoder::default();
            set_acl.string("/hostile").acl(&acl).int(-1);
            let _reply = client.ask(op::SET_ACL, &set_acl);
            acl.reverse();
        }
    }
    Ok(client.connection.into_iter().collect())
}

pub(crate) fn list_in_a_loop(trial: &mut Trial) -> Outcome<Connections> {
    let mut client = ReconnectingClient::new(trial.leader().client);
    client.create("/hostile", b"")?;
    client.create_children("/hostile", CHILDREN, b"", create_mode::PERSISTENT)?;
    trial.measure()?;
    let mut body = Encoder::default();
    body.string("/hostile").boolean(false);
    for _ in 0..LISTINGS {
        if trial.may_continue() {
            client.ask_ok(op::GET_CHILDREN, &body)?;
        }
    }
    Ok(client.connection.into_iter().collect())
}
