//! Sends our servers what Apache ZooKeeper 3.9.5's own client sent to its servers, for every type of
//! request and every error that a client can provoke. The replies have to be the recorded ones, byte
//! for byte. `golden/java` has the programs that recorded them.
//!
//! Zxids, times, session ids, passwords, ports and nonces differ between runs. Equal values of one
//! run have to correspond to equal values of the other.

mod logins;
mod mapping;
mod replies;
mod servers;
mod transcript;

use harness::wire::op;
use harness::{Decoder, Encoder, Ensemble, connect_tcp, frame, read_frame, request};
use logins::Logins;
use mapping::Mapping;
use replies::{compare_connect_responses, compare_replies};
use std::collections::{HashMap, VecDeque};
use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use transcript::{Event, Scene};

/// The xid of requests that the recording does not have.
const EXTRA_XID: i32 = i32::MAX;

/// A connection to our server in place of a recorded one.
struct Connection {
    stream: TcpStream,
    resumes_session: bool,
    has_session: bool,
    /// Types of the requests without a reply, by xid.
    outstanding: HashMap<i32, VecDeque<i32>>,
}

impl Connection {
    fn open(address: SocketAddr) -> Self {
        Connection {
            stream: connect_tcp(address).unwrap(),
            resumes_session: false,
            has_session: false,
            outstanding: HashMap::new(),
        }
    }

    fn send(&mut self, content: &[u8]) {
        let frame = frame(content);
        // If the server has closed the connection, reading shows it.
        let _ = self.stream.write_all(&frame);
    }

    /// Returns `None` if the server has closed the connection.
    fn receive(&mut self) -> Option<Vec<u8>> {
        read_frame(&mut self.stream).unwrap()
    }

    /// Waits until the server has applied what the session has seen at another one. The recorded
    /// client sends no last zxid, so that it can connect to a server that lags behind.
    fn sync(&mut self) {
        let sync = request(EXTRA_XID, op::SYNC, &Encoder::default().string("/").0);
        self.stream.write_all(&sync).unwrap();
        let reply = self.receive().unwrap();
        assert_eq!(int(&reply, 0), Some(EXTRA_XID));
    }

    fn outstanding_reconfigurations(&self) -> usize {
        let types = self.outstanding.values().flatten();
        types.filter(|op| **op == op::RECONFIG).count()
    }
}

fn int(bytes: &[u8], at: usize) -> Option<i32> {
    Decoder(bytes.get(at..)?).int().ok()
}

/// Plays a scene; returns the differences.
fn play(scene: &Scene, servers: &Ensemble) -> Vec<String> {
    let mut connections: HashMap<&str, Connection> = HashMap::new();
    let mut mapping = Mapping::new(&scene.setup.ports, &servers.members);
    let mut logins = Logins::new(&scene.setup.passwords);
    let mut paused = Vec::new();
    let mut differences = Vec::new();
    for line in &scene.lines {
        let (heading, name) = (&line.heading, line.connection.as_str());
        match &line.event {
            Event::Open(role) => {
                let address = servers::address(servers, role.as_deref());
                connections.insert(name, Connection::open(address));
                continue;
            }
            Event::Pause => {
                paused = servers.followers();
                for follower in &paused {
                    servers.members[*follower].pause().unwrap();
                }
            }
            Event::Resume => {
                // Otherwise the leader could complete the first reconfiguration before it receives
                // the others.
                for connection in connections.values() {
                    let count = connection.outstanding_reconfigurations();
                    servers::wait_until_queued(&connection.stream, count);
                }
                for follower in paused.drain(..) {
                    servers.members[follower].resume().unwrap();
                }
            }
            _ => {}
        }
        let Some(connection) = connections.get_mut(name) else {
            continue;
        };
        match &line.event {
            Event::Open(_) | Event::Pause | Event::Resume => {}
            Event::Close => drop(connections.remove(name)),
            Event::Length(bytes) => connection.stream.write_all(bytes).unwrap(),
            Event::Request(content) if !connection.has_session => {
                connection.resumes_session = content.get(16..24) != Some(&[0; 8]);
                connection.send(&mapping.translate_connect_request(content));
            }
            Event::Request(content) => {
                let op = int(content, 4);
                if let (Some(xid), Some(op)) = (int(content, 0), op) {
                    connection.outstanding.entry(xid).or_default().push_back(op);
                }
                match op {
                    Some(op::SASL) => connection.send(&logins.translate_request(name, content)),
                    _ => connection.send(content),
                }
            }
            Event::ServerClose => {
                if let Some(reply) = connection.receive() {
                    differences.push(format!(
                        "{heading}: Java closes the connection, ours sends {reply:02x?}"
                    ));
                    connections.remove(name);
                }
            }
            Event::Reply(java) => {
                let Some(ours) = connection.receive() else {
                    differences.push(format!(
                        "{heading}: ours closes the connection, Java sends {java:02x?}"
                    ));
                    connections.remove(name);
                    continue;
                };
                let result = if connection.has_session {
                    let xid = int(java, 0).unwrap();
                    let types = connection.outstanding.get_mut(&xid);
                    let op = types.and_then(VecDeque::pop_front);
                    let java = match op {
                        Some(op::SASL) => logins.translate_reply(name, java, &ours),
                        _ => java.clone(),
                    };
                    compare_replies(op, &java, &ours, &mut mapping)
                } else {
                    connection.has_session = true;
                    if connection.resumes_session && ours.get(8..16) != Some(&[0; 8]) {
                        connection.sync();
                    }
                    compare_connect_responses(java, &ours, &mut mapping)
                };
                if let Err(difference) = result {
                    differences.push(format!(
                        "{heading}: {difference}\n  Java {java:02x?}\n  ours {ours:02x?}"
                    ));
                }
            }
        }
    }
    differences
}

fn standalone_scene() -> Scene {
    let scenes = transcript::read(include_str!("../golden/client-3.9.5.txt"));
    let [mut scene]: [Scene; 1] = scenes.try_into().unwrap();
    scene.setup.members = 1;
    scene.setup.running = 1;
    scene.setup.config =
        "maxSessionTimeout=60000\nextendedTypesEnabled=true\nenforceQuota=true\n".to_owned();
    scene
}

fn other_scenes() -> Vec<Scene> {
    transcript::read(include_str!("../golden/ensemble-3.9.5.txt"))
}

fn assert_same(scene: &Scene) {
    let servers = servers::start(&scene.setup);
    let differences = play(scene, &servers);
    assert!(
        differences.is_empty(),
        "{}: {} differences:\n{}",
        scene.name,
        differences.len(),
        differences.join("\n")
    );
}

#[test]
fn every_request_and_every_error_that_can_be_provoked_was_recorded() {
    let mut scenes = other_scenes();
    scenes.push(standalone_scene());
    let is_recorded = |field: fn(&Event) -> Option<i32>, value: i32| {
        let mut lines = scenes.iter().flat_map(|scene| &scene.lines);
        lines.any(|line| field(&line.event) == Some(value))
    };
    // Every type that a client may send.
    let types = (1..=9).chain(11..=12).chain(14..=19).chain(21..=22);
    for op in types.chain(100..=107).chain([op::CLOSE_SESSION]) {
        let request_type = |event: &Event| match event {
            Event::Request(content) => int(content, 4),
            _ => None,
        };
        assert!(is_recorded(request_type, op), "no request of type {op}");
    }
    // The other errors are unused, are raised by client libraries, pass only between members, or need Apache's
    // request throttle. In place of SessionExpired and SessionMoved, a server closes the connection.
    let errors = [
        -5, -6, -8, -13, -14, -101, -102, -103, -108, -110, -111, -114, -115, -119, -120, -121,
        -123, -124, -125,
    ];
    for error in errors {
        let reply_error = |event: &Event| match event {
            Event::Reply(content) => int(content, 12),
            _ => None,
        };
        assert!(is_recorded(reply_error, error), "no error {error}");
    }
}

#[test]
fn a_standalone_server_replies_as_java_does_byte_for_byte() {
    assert_same(&standalone_scene());
}

fn scene(name: &str) -> Scene {
    let mut scenes = other_scenes().into_iter();
    scenes.find(|scene| scene.name == name).unwrap()
}

#[test]
fn a_login_by_sasl_is_answered_as_by_java() {
    assert_same(&scene("a login"));
}

#[test]
fn requests_without_a_required_login_are_answered_as_by_java() {
    assert_same(&scene("a login required"));
}

#[test]
fn a_member_without_a_quorum_replies_as_java_does() {
    assert_same(&scene("a member without a quorum"));
}

#[test]
fn local_sessions_are_refused_ephemeral_nodes_as_by_java() {
    assert_same(&scene("local sessions"));
}

#[test]
fn the_former_connection_of_a_moved_session_ends_as_with_java() {
    assert_same(&scene("sessions that move"));
}

#[test]
fn reconfigurations_are_answered_as_by_java() {
    assert_same(&scene("reconfigurations"));
}
