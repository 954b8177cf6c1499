//! A network namespace for each member, joined by a bridge to the namespace of this process, where
//! the clients run. Packet filters make partitions.
//!
//! The namespaces have no names, so the kernel deletes them however this process ends.

use harness::{Context as _, Outcome};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::fd::AsRawFd;
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};

/// The number of the next network of this process. It is part of the addresses.
static NEXT: AtomicU8 = AtomicU8::new(1);

/// Moves this process to a new network namespace. Call it before the process starts threads.
pub fn enter_new_namespace() -> Outcome {
    unshare_network().map_err(|error| format!("can't create a network namespace: {error}"))?;
    run(Command::new("ip").args(["link", "set", "lo", "up"]), "")
}

/// A host of a network, by the last byte of its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Host(pub u8);

/// The host where the clients run.
pub const CLIENTS: Host = Host(254);
const GATEWAY: Host = Host(253);

/// Pairs of hosts. Packets from the first to the second are dropped.
pub type Partition = BTreeSet<(Host, Host)>;

/// The members' namespaces and the bridge that joins them.
#[derive(Debug)]
pub struct Network {
    number: u8,
    namespaces: Vec<File>,
    /// The present host of each member.
    hosts: Vec<Host>,
}

impl Network {
    /// Creates a network of `count` members.
    pub fn new(count: usize) -> Outcome<Self> {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let namespaces = (0..count).map(|_| new_namespace());
        let network = Network {
            number,
            namespaces: namespaces.collect::<Outcome<_>>()?,
            hosts: (1..).take(count).map(Host).collect(),
        };
        let mut links = format!(
            "link add bridge{number} type bridge forward_delay 0\n\
             address add {}/24 dev bridge{number}\n\
             link set bridge{number} up\n",
            network.address_of(CLIENTS)
        );
        for (member, namespace) in network.namespaces.iter().enumerate() {
            links += &format!(
                "link add port{number}-{member} type veth peer name eth0 netns {}\n\
                 link set port{number}-{member} master bridge{number}\n\
                 link set port{number}-{member} up\n",
                path_of(namespace)
            );
        }
        run(Command::new("ip").args(["-batch", "-"]), &links)?;
        // All networks share the clients' namespace, so each has a chain of its own there.
        network.filter_clients(&format!("-A INPUT -j FROM{number}\n"))?;
        for member in 0..count {
            let address = network.address(member);
            let links =
                format!("link set lo up\naddress add {address}/24 dev eth0\nlink set eth0 up\n");
            network.configure_links(member, &links)?;
        }
        Ok(network)
    }

    pub(crate) fn address_of(&self, host: Host) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, self.number, host.0)
    }

    /// A member's present host.
    pub fn host(&self, member: usize) -> Host {
        self.hosts[member]
    }

    /// A member's present address.
    pub fn address(&self, member: usize) -> Ipv4Addr {
        self.address_of(self.hosts[member])
    }

    /// A member's address after [`change_to_ipv6`](Self::change_to_ipv6).
    pub fn ipv6_address(&self, member: usize) -> Ipv6Addr {
        self.ipv6_address_of(self.hosts[member])
    }

    fn ipv6_address_of(&self, host: Host) -> Ipv6Addr {
        Ipv6Addr::new(0xfd77, 0, 0, self.number.into(), 0, 0, 0, host.0.into())
    }

    /// Gives the members and the clients IPv6 addresses, and removes the members' IPv4 addresses
    /// except 127.0.0.1.
    pub fn change_to_ipv6(&self) -> Outcome {
        for member in 0..self.hosts.len() {
            let address = self.ipv6_address(member);
            let links = format!(
                "address flush dev eth0 scope global\naddress add {address}/64 dev eth0 nodad\n"
            );
            self.configure_links(member, &links)?;
        }
        let (address, number) = (self.ipv6_address_of(CLIENTS), self.number);
        let bridge = format!("address add {address}/64 dev bridge{number} nodad\n");
        run(Command::new("ip").args(["-batch", "-"]), &bridge)
    }

    /// The command that runs its arguments in a member's namespace.
    pub fn nsenter(&self, member: usize) -> [String; 2] {
        let namespace = path_of(&self.namespaces[member]);
        ["nsenter".into(), format!("--net={namespace}")]
    }

    fn command(&self, member: usize, program: &str) -> Command {
        let [nsenter, namespace] = self.nsenter(member);
        let mut command = Command::new(nsenter);
        command.args([&namespace, program]);
        command
    }

    /// Drops the packets of `partition`, and `loss_percent` of all other packets to members. Ends
    /// earlier faults.
    pub fn set_faults(&self, partition: &Partition, loss_percent: u8) -> Outcome {
        let drops = |chain: &str, receiver: Host| {
            let pairs = partition.iter().filter(|(_, to)| *to == receiver);
            let rules = pairs.map(|(from, _)| {
                let source = self.address_of(*from);
                format!("-A {chain} -s {source} -j DROP\n")
            });
            rules.collect::<String>()
        };
        for (member, host) in self.hosts.iter().enumerate() {
            let mut rules = drops("INPUT", *host);
            if loss_percent > 0 {
                rules += &format!(
                    "-A INPUT -m statistic --mode random --probability 0.{loss_percent:02} -j DROP\n"
                );
            }
            run(
                self.command(member, "iptables-restore").arg("--wait"),
                &format!("*filter\n:INPUT ACCEPT\n{rules}COMMIT\n"),
            )?;
        }
        self.filter_clients(&drops(&format!("FROM{}", self.number), CLIENTS))
    }

    /// Acts like a firewall that resets one side of connections, until the next
    /// [`set_faults`](Self::set_faults). The first member of each pair gets a reset when it sends to
    /// the second, which receives nothing.
    pub fn reset_one_side(&self, pairs: &Partition) -> Outcome {
        for (member, host) in self.hosts.iter().enumerate() {
            let rules = pairs.iter().filter(|(from, _)| from == host).map(|(_, to)| {
                let receiver = self.address_of(*to);
                format!("-A OUTPUT -d {receiver} -p tcp -j REJECT --reject-with tcp-reset\n")
            });
            run(
                self.command(member, "iptables-restore").args(["--wait", "--noflush"]),
                &format!("*filter\n{}COMMIT\n", rules.collect::<String>()),
            )?;
        }
        Ok(())
    }

    /// Drops the packets to one port of a member, until the next [`set_faults`](Self::set_faults).
    pub fn block_port(&self, member: usize, port: u16) -> Outcome {
        run(
            self.command(member, "iptables-restore").args(["--wait", "--noflush"]),
            &format!("*filter\n-A INPUT -p tcp --dport {port} -j DROP\nCOMMIT\n"),
        )
    }

    /// Limits what each member sends, to all hosts together, for the rest of the run.
    pub fn limit_bandwidth(&self, megabits_per_second: u32) -> Outcome {
        let limit = format!(
            "qdisc add dev eth0 root tbf rate {megabits_per_second}mbit burst 64kb latency 100ms\n"
        );
        (0..self.hosts.len())
            .try_for_each(|member| run(self.command(member, "tc").args(["-batch", "-"]), &limit))
    }

    /// Replaces this network's chain in the clients' namespace.
    fn filter_clients(&self, rules: &str) -> Outcome {
        run(
            Command::new("iptables-restore").args(["--wait", "--noflush"]),
            &format!("*filter\n:FROM{} - [0:0]\n{rules}COMMIT\n", self.number),
        )
    }

    /// Acts like Docker's proxy for published ports: election connections come from a gateway, and
    /// connections to that gateway reach the member itself. Returns the gateway.
    pub fn hide_source_addresses(&self) -> Outcome<Ipv4Addr> {
        let gateway = self.address_of(GATEWAY);
        self.filter_members(&format!(
            "*nat\n-A INPUT -i eth0 -p tcp --dport 3888 -j SNAT --to-source {gateway}\n\
             -A OUTPUT -d {gateway} -p tcp -j DNAT --to-destination OWN\nCOMMIT\n"
        ))?;
        Ok(gateway)
    }

    /// Redirects new connections between members to listeners of this process. Returns each listener
    /// with the address that its connections were meant for.
    pub fn intercept_members(&self) -> Outcome<Vec<(TcpListener, SocketAddr)>> {
        let (mut listeners, mut rules) = (Vec::new(), String::new());
        for ip in self.hosts.iter().map(|host| self.address_of(*host)) {
            for port in [2888, 3888] {
                let listener =
                    TcpListener::bind((self.address_of(CLIENTS), 0)).context("listen")?;
                let to = listener.local_addr().context("listen")?;
                rules += &format!("-A OUTPUT -d {ip} -p tcp --dport {port} -j DNAT --to {to}\n");
                listeners.push((listener, (ip, port).into()));
            }
        }
        self.filter_members(&format!("*nat\n{rules}COMMIT\n"))?;
        Ok(listeners)
    }

    /// Acts like a firewall that has expired the open election connections: drops their packets, and
    /// passes those of new ones.
    pub fn expire_election_connections(&self) -> Outcome {
        self.filter_members(
            "*filter\n-A INPUT -p tcp --syn -j CONNMARK --set-mark 1\n\
             -A OUTPUT -p tcp --syn -j CONNMARK --set-mark 1\n\
             -A INPUT -p tcp -m multiport --ports 3888 -m connmark --mark 0 -j DROP\nCOMMIT\n",
        )
    }

    /// Replaces a table of each member. `OWN` stands for the member's address.
    fn filter_members(&self, table: &str) -> Outcome {
        (0..self.hosts.len()).try_for_each(|member| {
            let table = table.replace("OWN", &self.address(member).to_string());
            run(self.command(member, "iptables-restore").arg("--wait"), &table)
        })
    }

    /// Ends all faults.
    pub fn heal(&self) -> Outcome {
        self.set_faults(&Partition::new(), 0)
    }

    /// Changes a member's address.
    pub fn move_to(&mut self, member: usize, host: Host) -> Outcome {
        let (old, new) = (self.address(member), self.address_of(host));
        let links = format!("address del {old}/24 dev eth0\naddress add {new}/24 dev eth0\n");
        self.configure_links(member, &links)?;
        self.hosts[member] = host;
        // A real machine announces an address that it takes over. Here, stale ARP entries would
        // lead to the previous owner.
        for other in 0..self.hosts.len() {
            self.configure_links(other, "neighbour flush dev eth0\n")?;
        }
        let bridge = format!("bridge{}", self.number);
        run(Command::new("ip").args(["neighbour", "flush", "dev", &bridge]), "")
    }

    fn configure_links(&self, member: usize, batch: &str) -> Outcome {
        run(self.command(member, "ip").args(["-batch", "-"]), batch)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        let bridge = format!("bridge{}", self.number);
        // `new` may have failed before it created the bridge.
        let _missing = run(Command::new("ip").args(["link", "delete", &bridge]), "");
    }
}

fn unshare_network() -> std::io::Result<()> {
    cfg_select! {
        target_os = "linux" => Ok(nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNET)?),
        _ => Err(std::io::ErrorKind::Unsupported.into()),
    }
}

/// Creates a network namespace that exists for as long as the file is open.
fn new_namespace() -> Outcome<File> {
    let create = || -> std::io::Result<File> {
        unshare_network()?;
        File::open("/proc/thread-self/ns/net")
    };
    // Only the thread moves to the new namespace.
    let created = std::thread::spawn(create).join();
    created
        .map_err(|_| "the thread that creates a network namespace panicked".to_owned())?
        .map_err(|error| format!("can't create a network namespace: {error}"))
}

/// A path that other processes can open while this process has the namespace open.
fn path_of(namespace: &File) -> String {
    let fd = namespace.as_raw_fd();
    format!("/proc/{}/fd/{fd}", std::process::id())
}

fn run(command: &mut Command, input: &str) -> Outcome {
    let output = run_with_input(command, input).map_err(|error| format!("{command:?}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    let status = output.status;
    Err(format!("{command:?}: {status}: {stderr}\n{input}"))
}

fn run_with_input(command: &mut Command, input: &str) -> std::io::Result<Output> {
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        // If the program ends early, its own error explains more than the broken pipe.
        let _ended = stdin.write_all(input.as_bytes());
    }
    child.wait_with_output()
}
