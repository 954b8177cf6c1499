//! A rolling restart and the loss of the leader's node disconnect only the stopped member's clients.
//!
//! Each program in `sessions/writers` connects with the published connect string and its library's
//! defaults, until it has one client on each member. The address of that member is the client's name.
//! The clients write every 50 ms, and print their name and an event on each line.

use super::nodes::{move_operator, spread};
use crate::cases::clients::with_cluster_dns;
use crate::ensemble::{self, Ensemble, MemberPod, NAME, READY_TIMEOUT};
use crate::kube::Background;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

/// The preStop hook keeps a member running for at least this long after the operator's hand-over.
const PRE_STOP: Duration = Duration::from_secs(4);

pub(crate) fn run(suite: &mut Suite) -> Outcome {
    suite.apply_example()?;
    suite.end_idle_period();
    let before = spread(suite)?;
    note!(
        "  | change | clients of | library | clients | disconnects | lost latches | expired | longest gap |"
    );
    // A restarted member has no clients. So the case requests each restart, with new clients.
    let mut members = before.members.clone();
    members.sort_by_key(|member| member.pod == before.leader);
    let mut failures = Vec::new();
    for member in &members {
        let mut clients = Clients::start(suite, &before)?;
        let requested = Instant::now();
        let annotation = "zookeeper.ensemble.dev/restart-pod=yes";
        suite.kube.run(&["annotate", "pod", &member.pod, annotation])?;
        if member.pod == before.leader {
            let outputs = clients.wait_for_hand_over(member, requested)?;
            failures.extend(clients.count("the leader hands over", None, outputs));
        }
        ensemble::wait_until_replaced(&suite.kube, &[&member.uid])?;
        let change = format!("{} restarts", member.pod);
        failures.extend(clients.count(&change, Some(member), clients.wait_for_writes()?));
    }

    let restarted = spread(suite)?;
    let leader = restarted.member(&restarted.leader)?;
    move_operator(&suite.kube, &leader.node)?;
    let mut clients = Clients::start(suite, &restarted)?;
    suite.change_node("isolate", &leader.node)?;
    let outputs = clients.wait_for_writes();
    suite.change_node("join", &leader.node)?;
    failures.extend(clients.count("the leader's node is lost", Some(leader), outputs?));
    suite.wait_until_ready(NAME)?;
    failures.extend(clients.count("the node returns", None, clients.wait_for_writes()?));
    ensure(failures.is_empty(), || failures.join("\n"))
}

pub(crate) struct Clients {
    /// The address of each pod's Service.
    addresses: BTreeMap<String, String>,
    libraries: Vec<Library>,
}

struct Library {
    name: &'static str,
    program: Background,
    /// The length of the output before the current change.
    counted: usize,
}

/// What happened to a group of clients during a change.
#[derive(Default)]
struct Counts {
    clients: u32,
    disconnects: u32,
    lost_latches: u32,
    expired: u32,
    /// The longest time between two writes of a client.
    gap_ms: u32,
}

impl Clients {
    pub(crate) fn start(suite: &Suite, ensemble: &Ensemble) -> Outcome<Self> {
        let (kube, environment) = (&suite.kube, &suite.environment);
        let mut clients = Self { addresses: BTreeMap::new(), libraries: Vec::new() };
        for pod in ensemble.pods() {
            let ip = kube.run(&["get", "service", pod, "--output=jsonpath={.spec.clusterIP}"])?;
            clients.addresses.insert(pod.to_owned(), format!("{ip}:2181"));
        }
        let hosts = kube.read_secret(&format!("{NAME}-binding"), "connectString")?;
        let sources = environment.project.join("tests/e2e/sessions/writers");
        let mut curator = with_cluster_dns(suite, Path::new("java"))?;
        curator.args(["-XX:TieredStopAtLevel=1", "-cp", &environment.curator_classpath.clone()?]);
        curator.arg(sources.join("Writers.java"));
        let mut kazoo = with_cluster_dns(suite, &environment.python)?;
        kazoo.arg(sources.join("writers.py"));
        let go = with_cluster_dns(suite, &environment.go_clients.clone()?.join("writers"))?;
        for (name, mut command) in [("Curator", curator), ("kazoo", kazoo), ("go-zookeeper", go)] {
            let program = Background::start(command.arg(&hosts))?;
            clients.libraries.push(Library { name, program, counted: 0 });
        }
        for (output, library) in clients.wait_for_writes()?.iter().zip(&mut clients.libraries) {
            library.counted = output.len();
        }
        Ok(clients)
    }

    /// The complete lines that each library has printed.
    fn outputs(&self) -> Outcome<Vec<String>> {
        let outputs = self.libraries.iter().map(|library| library.program.output());
        outputs.map(|output| Ok(output?.trim_end_matches(|c| c != '\n').to_owned())).collect()
    }

    /// Waits until every client has written ten more times, and returns the outputs.
    pub(crate) fn wait_for_writes(&self) -> Outcome<Vec<String>> {
        let before = self.outputs()?;
        wait_until("every client writes", Duration::from_secs(90), || {
            let outputs = self.outputs()?;
            for ((library, old), output) in self.libraries.iter().zip(&before).zip(&outputs) {
                for client in self.addresses.values() {
                    let writes = output[old.len()..].matches(&format!("{client} wrote")).count();
                    ensure(writes >= 10, || {
                        let log: Vec<_> =
                            output.lines().filter(|line| !line.contains("wrote")).collect();
                        format!("{}'s client {client} does not:\n{}", library.name, log.join("\n"))
                    })?;
                }
            }
            Ok(outputs)
        })
    }

    /// Returns the last outputs that were read before the leader can have begun to stop.
    fn wait_for_hand_over(&self, leader: &MemberPod, mut led_at: Instant) -> Outcome<Vec<String>> {
        let mut last = self.outputs()?;
        wait_until("the leader has handed over", READY_TIMEOUT, || {
            let (now, outputs) = (Instant::now(), self.outputs()?);
            if ensemble::member_report(&leader.uid).is_ok_and(|report| report["state"] == "leading")
            {
                led_at = now;
            } else if led_at.elapsed() >= PRE_STOP {
                return Ok(());
            }
            last = outputs;
            Err(format!("{} still leads", leader.pod))
        })?;
        Ok(last)
    }

    /// Prints the rows of a change that ends with `outputs`, and returns the unexpected ones.
    pub(crate) fn count(
        &mut self,
        change: &str,
        stopped: Option<&MemberPod>,
        outputs: Vec<String>,
    ) -> Vec<String> {
        let stopped = stopped.map(|member| self.addresses[&member.pod].as_str());
        let mut failures = Vec::new();
        for (library, output) in self.libraries.iter_mut().zip(outputs) {
            let (earlier, new) = output.split_at(library.counted);
            library.counted = output.len();
            let mut groups = BTreeMap::<bool, Counts>::new();
            for client in self.addresses.values() {
                let connections = events(earlier, client).filter(|event| event.0 == "connected");
                let member = connections.last().map_or(client.as_str(), |event| event.1);
                count_client(&mut groups, member, stopped, events(new, client));
            }
            for (is_stopped, counts) in groups {
                let Counts { clients, disconnects, lost_latches, expired, gap_ms } = counts;
                let group = if is_stopped { "the stopped member" } else { "running members" };
                let row = format!("{change} | {group} | {}", library.name);
                note!(
                    "  | {row} | {clients} | {disconnects} | {lost_latches} | {expired} | {gap_ms} ms |"
                );
                let is_expected =
                    if is_stopped { disconnects >= clients } else { disconnects == 0 };
                if !is_expected {
                    failures.push(format!("{row}: {disconnects} disconnects of {clients} clients"));
                }
            }
        }
        failures
    }
}

/// Counts the events of a client that begins on `member`, by whether its member is the stopped one.
fn count_client<'a>(
    groups: &mut BTreeMap<bool, Counts>,
    mut member: &'a str,
    stopped: Option<&str>,
    events: impl Iterator<Item = (&'a str, &'a str)>,
) {
    let began_on_stopped = Some(member) == stopped;
    // go-zookeeper also reports failed attempts to connect as disconnects.
    let mut is_connected = true;
    let mut gap_ms = 0;
    for (event, argument) in events {
        let counts = groups.entry(Some(member) == stopped).or_default();
        match event {
            "connected" => (member, is_connected) = (argument, true),
            "disconnected" | "expired" => {
                counts.disconnects += u32::from(std::mem::take(&mut is_connected));
                counts.expired += u32::from(event == "expired");
            }
            "lost-latch" => counts.lost_latches += 1,
            "wrote" => gap_ms = gap_ms.max(argument.parse().unwrap_or_default()),
            _ => {}
        }
    }
    let counts = groups.entry(began_on_stopped).or_default();
    counts.clients += 1;
    counts.gap_ms = counts.gap_ms.max(gap_ms);
}

/// The events of a client, each with its argument.
fn events<'a>(output: &'a str, client: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    let events =
        output.lines().filter_map(move |line| line.strip_prefix(client)?.strip_prefix(' '));
    events.map(|event| event.split_once(' ').unwrap_or((event, "")))
}
