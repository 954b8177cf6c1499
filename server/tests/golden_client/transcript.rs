//! Reads the recordings.

use std::fmt::Write as _;

#[derive(Debug)]
pub(crate) enum Event {
    /// The client connects, in an ensemble to the member with a role.
    Open(Option<String>),
    /// The client closes the connection.
    Close,
    /// The server has closed the connection.
    ServerClose,
    /// A frame from the client.
    Request(Vec<u8>),
    /// A frame's length from the client, without content.
    Length(Vec<u8>),
    /// A frame from the server.
    Reply(Vec<u8>),
    /// The followers are paused.
    Pause,
    /// The followers resume.
    Resume,
}

#[derive(Debug)]
pub(crate) struct Line {
    /// The line's number, and what the client does.
    pub(crate) heading: String,
    /// Empty for events that concern no connection.
    pub(crate) connection: String,
    pub(crate) event: Event,
}

/// A member's ports for learners, elections and clients.
pub(crate) type Ports = [u16; 3];

/// How the servers were started.
#[derive(Debug, Default)]
pub(crate) struct Setup {
    /// Members of the ensemble; 1 for a standalone server.
    pub(crate) members: usize,
    /// How many of them run: those with the lowest ids.
    pub(crate) running: usize,
    /// Lines of every `zoo.cfg`.
    pub(crate) config: String,
    /// Users of SASL and their passwords.
    pub(crate) passwords: Vec<(String, String)>,
    pub(crate) ports: Vec<Ports>,
}

/// What was recorded with the same servers.
#[derive(Debug, Default)]
pub(crate) struct Scene {
    pub(crate) name: String,
    pub(crate) setup: Setup,
    pub(crate) lines: Vec<Line>,
}

fn unhex(text: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&text[at..at + 2], 16).unwrap();
    (0..text.len()).step_by(2).map(byte).collect()
}

/// Reads the scenes of a recording. Lines before the first scene's heading are a scene, too.
pub(crate) fn read(text: &str) -> Vec<Scene> {
    let mut scenes = vec![Scene::default()];
    let mut heading = "";
    let mut is_over = false;
    for (line, number) in text.lines().zip(1..) {
        if let Some(name) = line.strip_prefix("== ") {
            is_over = false;
            scenes.push(Scene { name: name.to_owned(), ..Scene::default() });
            continue;
        }
        let scene = scenes.last_mut().unwrap();
        is_over |= line == "end";
        if is_over {
            continue;
        }
        if let Some(text) = line.strip_prefix("# ") {
            heading = text;
        } else if !scene.setup.read(line) {
            let event = event(line);
            let (connection, event) = event.unwrap_or_else(|| panic!("line {number}: {line}"));
            scene.lines.push(Line {
                heading: format!("line {number}, {heading}"),
                connection: connection.to_owned(),
                event,
            });
        }
    }
    scenes.retain(|scene| !scene.lines.is_empty());
    scenes
}

fn event(line: &str) -> Option<(&str, Event)> {
    let words: Vec<&str> = line.split(' ').collect();
    Some(match words[..] {
        ["pause"] => ("", Event::Pause),
        ["resume"] => ("", Event::Resume),
        [connection, "open"] => (connection, Event::Open(None)),
        [connection, "open", role] => (connection, Event::Open(Some(role.to_owned()))),
        [connection, "close"] => (connection, Event::Close),
        [connection, "shut"] => (connection, Event::ServerClose),
        [connection, ">", hex] => match hex.strip_prefix('!') {
            Some(length) => (connection, Event::Length(unhex(length))),
            None => (connection, Event::Request(unhex(hex))),
        },
        [connection, "<", hex] => (connection, Event::Reply(unhex(hex))),
        _ => return None,
    })
}

impl Setup {
    /// Returns false if the line does not belong to the setup.
    fn read(&mut self, line: &str) -> bool {
        let Some((key, value)) = line.split_once(' ') else {
            return false;
        };
        match key {
            "members" => self.members = value.parse().unwrap(),
            "running" => self.running = value.parse().unwrap(),
            "config" => writeln!(self.config, "{value}").unwrap(),
            "password" => {
                let (name, password) = value.split_once(' ').unwrap();
                self.passwords.push((name.to_owned(), password.to_owned()));
            }
            "ports" => {
                let numbers: Vec<u16> =
                    value.split(' ').map(|number| number.parse().unwrap()).collect();
                let [id, ports @ ..] = <[u16; 4]>::try_from(numbers).unwrap();
                self.ports.push(ports);
                assert_eq!(usize::from(id), self.ports.len(), "members are in order");
            }
            _ => return false,
        }
        true
    }
}
