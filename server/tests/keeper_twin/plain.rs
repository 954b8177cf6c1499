//! What each extension means, in Apache's operations.

use super::Outcomes;
use super::generate::PATHS;
use super::session::{Answer, Part, Request, Session, Side, Value};
use harness::Stat;
use harness::keeper::{CHECK_STAT, CREATE_IF_NOT_EXISTS, Operation};
use harness::wire::{code, create_mode, op};

const NO_CHANGE: Part = ("/", Operation::Check { version: -1 });
const FAILING_CHECK: Operation = Operation::Check { version: i32::MAX };
const BAD_ARGUMENTS: Part = ("/invalid/", FAILING_CHECK);
/// The zxid and the time of the multi itself, which no check expects.
const NOW: i64 = -2;

/// Returns the answers that the request must get.
pub(super) fn execute(twin: &mut Side, request: &Request, outcomes: &mut Outcomes) -> Vec<Answer> {
    let mut parts = Vec::new();
    for part in &request.parts {
        parts.push(translate(twin, &parts, *part, request.op == op::MULTI));
    }
    let mut answers = match (request.op, parts[0].1) {
        (_, Operation::Read { .. } | Operation::List { .. }) => {
            parts.iter().map(|part| read(&mut twin.user, *part)).collect()
        }
        (op::MULTI | CREATE_IF_NOT_EXISTS | CHECK_STAT, _) => {
            twin.user.ask(&Request { op: op::MULTI, parts: parts.clone() })
        }
        _ => twin.user.ask(request),
    };
    for ((answer, (path, operation)), plain) in answers.iter_mut().zip(&request.parts).zip(parts) {
        let outcome = match answer {
            Ok(value) if plain.0 == NO_CHANGE.0 => {
                value.text = (*path).to_owned();
                code::NODE_EXISTS
            }
            Ok(_) => code::OK,
            Err(code::OK) => continue,
            Err(error) => *error,
        };
        outcomes.insert((request.op, operation.op(), outcome));
    }
    answers
}

/// Replaces a writing extension that follows the plain operations `earlier` in its multi.
fn translate(twin: &mut Side, earlier: &[Part], (path, operation): Part, is_multi: bool) -> Part {
    match operation {
        Operation::Create { op: CREATE_IF_NOT_EXISTS, data, permissions, mode } => {
            if mode > create_mode::EPHEMERAL {
                return BAD_ARGUMENTS;
            }
            let create = (path, Operation::Create { op: op::CREATE, data, permissions, mode });
            let mut try_out = |part: Part| {
                let parts = [earlier, &[part, ("/", FAILING_CHECK)]].concat();
                twin.user.ask(&Request { op: op::MULTI, parts }).remove(earlier.len()).unwrap_err()
            };
            match try_out(create) {
                code::NODE_EXISTS => NO_CHANGE,
                // Unlike at Keeper, READ on the existing node is enough in a multi.
                code::NO_AUTH if is_multi && try_out((path, NO_CHANGE.1)) == code::OK => NO_CHANGE,
                _ => create,
            }
        }
        Operation::CheckStat { version, stat } => {
            let mut pairs = fields(stat).into_iter().zip(fields(stat_after(twin, earlier, path)));
            let matches = pairs.all(|(expected, found)| expected == -1 || expected == found);
            (path, if matches { Operation::Check { version } } else { FAILING_CHECK })
        }
        _ => (path, operation),
    }
}

fn fields(stat: Stat) -> Vec<i64> {
    let counters =
        [stat.version, stat.cversion, stat.aversion, stat.data_length, stat.num_children];
    let others = [stat.czxid, stat.mzxid, stat.pzxid, stat.ctime, stat.mtime, stat.ephemeral_owner];
    counters.into_iter().map(i64::from).chain(others).collect()
}

/// A node's stat within a multi. It does not matter if the node is missing or an operation fails.
fn stat_after(twin: &mut Side, earlier: &[Part], path: &'static str) -> Stat {
    let length = |data: &str| i32::try_from(data.len()).unwrap();
    let session = twin.user.client.session.id;
    earlier.iter().fold(twin.owner.stat(path).unwrap_or_default(), |stat, (changed, operation)| {
        let is_child = changed.rsplit_once('/').unwrap().0 == path;
        let parent = Stat { cversion: stat.cversion + 1, pzxid: NOW, ..stat };
        let written =
            |data, stat| Stat { mzxid: NOW, mtime: NOW, data_length: length(data), ..stat };
        match *operation {
            Operation::Create { data, mode, .. } if *changed == path => {
                let ephemeral_owner = if mode == create_mode::EPHEMERAL { session } else { 0 };
                written(
                    data,
                    Stat { czxid: NOW, ctime: NOW, pzxid: NOW, ephemeral_owner, ..Stat::default() },
                )
            }
            Operation::SetData { data } if *changed == path => {
                written(data, Stat { version: stat.version + 1, ..stat })
            }
            Operation::Create { .. } if is_child => {
                Stat { num_children: stat.num_children + 1, ..parent }
            }
            Operation::Delete if is_child => Stat { num_children: stat.num_children - 1, ..parent },
            _ => stat,
        }
    })
}

fn read(user: &mut Session, (path, operation): Part) -> Answer {
    let Operation::List { watch, filter, with_stat, with_data, .. } = operation else {
        return user.ask(&Request::single((path, operation))).remove(0);
    };
    let mut children = Vec::new();
    for mut child in user.read(op::GET_CHILDREN2, path, false)?.children {
        if filter != 0 || with_stat || with_data {
            let own_path =
                PATHS.into_iter().find(|known| *known == format!("{path}/{}", child.name));
            let node = user.read(op::GET_DATA, own_path.unwrap(), false)?;
            if matches!((filter, node.stat.unwrap().ephemeral_owner != 0), (1, true) | (2, false)) {
                continue;
            }
            child.stat = if with_stat { node.stat } else { None };
            child.data = with_data.then(|| node.text.into_bytes());
        }
        children.push(child);
    }
    // A list that fails sets no watch.
    Ok(Value { children, ..user.read(op::GET_CHILDREN2, path, watch)? })
}
