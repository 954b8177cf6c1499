//! Loads through ordinary client libraries. The Go program in `../go` sends the requests.

use crate::figures::{Figure, Figures};
use crate::load::{DATA_BYTES, TREE_CHILDREN, Target, cpu_time, memory_mib, wait_until_warm};
use harness::{Context, Outcome};
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

/// The nodes, or etcd's keys, that an ensemble has before it is measured.
pub(crate) const KEYS: usize = 200_000;
/// The workers of a load share these connections.
const CONNECTIONS: usize = 12;

/// The client protocol, which selects the library.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Protocol {
    ZooKeeper,
    Etcd,
}

/// Workers that each wait for the reply to one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Workers {
    pub(crate) count: usize,
    pub(crate) requests: Requests,
}

/// What workers send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Requests {
    /// Reads and writes of random keys.
    Keys { read_percent: u8 },
    /// Those of the application with this name in `../go/applications.go`.
    Application(&'static str),
}

impl Workers {
    /// Runs the workers, and measures them for `length` after at least `warm_up`.
    pub(crate) fn run(
        self,
        protocol: Protocol,
        members: &[Target],
        warm_up: Duration,
        length: Duration,
    ) -> Outcome<Figures> {
        let mut load = command(protocol, members, CONNECTIONS)?;
        load.arg(format!("-workers={}", self.count));
        match self.requests {
            Requests::Keys { read_percent } => {
                load.args([&format!("-read-percent={read_percent}"), "load"])
            }
            Requests::Application(name) => load.arg(name),
        };
        let mut clients = Clients::start(&mut load)?;
        wait_until_warm(members, warm_up)?;

        clients.begin_measuring()?;
        let cpu_before = cpu_time(members)?;
        std::thread::sleep(length);
        let cpu = cpu_time(members)?.saturating_sub(cpu_before);
        let memory = memory_mib(members)?;
        let mut figures = clients.finish()?;

        let per_second = figures.get(&Figure::PerSecond).ok_or("the clients printed no rate")?;
        figures.insert(Figure::CpuUs, cpu.div_duration_f64(length) * 1e6 / per_second);
        figures.insert(Figure::MemoryMib, memory);
        Ok(figures)
    }
}

/// Creates the [`KEYS`].
pub(crate) fn fill(protocol: Protocol, members: &[Target]) -> Outcome {
    let status = command(protocol, members, CONNECTIONS)?
        .arg("fill")
        .status()
        .context("start the clients")?;
    if !status.success() {
        return Err(format!("creating the keys failed with {status}"));
    }
    Ok(())
}

fn command(protocol: Protocol, members: &[Target], connections: usize) -> Outcome<Command> {
    let addresses = Vec::from_iter(members.iter().map(|member| member.client.to_string()));
    let mut command = Command::new(crate::variable("BENCHMARK_CLIENTS")?);
    command.arg(match protocol {
        Protocol::ZooKeeper => "-protocol=zookeeper",
        Protocol::Etcd => "-protocol=etcd",
    });
    command.args([
        format!("-members={}", addresses.join(",")),
        format!("-connections={connections}"),
        format!("-keys={KEYS}"),
        format!("-children={TREE_CHILDREN}"),
        format!("-value-bytes={DATA_BYTES}"),
    ]);
    Ok(command)
}

/// The running program. It is killed when this is dropped.
pub(crate) struct Clients {
    process: Child,
    output: BufReader<ChildStdout>,
}

impl Clients {
    /// Starts 200 writes a second. Each member has one connection: more of them would slow an
    /// election down with their attempts to reconnect.
    pub(crate) fn steady(protocol: Protocol, members: &[Target]) -> Outcome<Self> {
        Self::start(command(protocol, members, members.len())?.arg("steady"))
    }

    /// Returns once the clients are connected.
    fn start(command: &mut Command) -> Outcome<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn().context("start the clients")?;
        let output = BufReader::new(process.stdout.take().expect("the output is a pipe"));
        let mut clients = Clients { process, output };
        clients.read_line()?;
        Ok(clients)
    }

    pub(crate) fn begin_measuring(&mut self) -> Outcome {
        let input = self.process.stdin.as_mut().expect("the input is a pipe");
        writeln!(input).context("the clients have ended")
    }

    /// Ends the measurement, and waits until the clients have closed their sessions.
    pub(crate) fn finish(mut self) -> Outcome<Figures> {
        drop(self.process.stdin.take());
        let line = self.read_line()?;
        self.process.wait().context("wait for the clients")?;
        serde_json::from_str(&line).context("the clients' figures")
    }

    fn read_line(&mut self) -> Outcome<String> {
        let mut line = String::new();
        match self.output.read_line(&mut line).context("read the clients' output")? {
            0 => Err("the clients have failed".into()),
            _ => Ok(line),
        }
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        crate::kill(&mut self.process);
    }
}
