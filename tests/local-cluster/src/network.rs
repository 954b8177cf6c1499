//! The cluster's network: a namespace for each machine, a bridge that connects them, and a link to the host.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use fs_err as fs;

use crate::addresses::{Addresses, NODES};
use crate::{command, process};

/// The directory of the namespaces that `ip netns` creates.
const NAMESPACES: &str = "/run/netns";

/// The network of an instance.
#[derive(Debug, Clone)]
pub(crate) struct Network {
    instance: String,
    addresses: Addresses,
}

impl Network {
    pub(crate) fn new(instance: &str, addresses: Addresses) -> Network {
        Network { instance: instance.to_owned(), addresses }
    }

    /// The path of the control plane's namespace, from which nodes, pods and services are reachable.
    pub(crate) fn control(&self) -> PathBuf {
        Path::new(NAMESPACES).join(self.control_name())
    }

    /// The path of a node's namespace.
    pub(crate) fn node(&self, node: u8) -> PathBuf {
        Path::new(NAMESPACES).join(self.node_name(node))
    }

    fn control_name(&self) -> String {
        format!("{}control", prefix(&self.instance))
    }

    fn node_name(&self, node: u8) -> String {
        format!("{}node{node}", prefix(&self.instance))
    }

    /// Returns whether all namespaces exist.
    pub(crate) fn exists(&self) -> bool {
        self.control().exists() && (1..=NODES).all(|node| self.node(node).exists())
    }

    /// Creates the namespaces, the bridge, the veth pairs and the routes.
    pub(crate) fn create(&self) -> Result<()> {
        let control = self.control_name();
        let addresses = self.addresses;
        let mut commands = format!("netns add {control}\n");
        for node in 1..=NODES {
            commands.push_str(&format!("netns add {}\n", self.node_name(node)));
        }
        ip_batch(None, &commands)?;
        let host_link = addresses.host_link();
        ip_batch(
            None,
            &format!(
                "link add {host_link} type veth peer name host netns {control}\n\
                 address add {}/24 dev {host_link}\n\
                 link set {host_link} up\n",
                addresses.host()
            ),
        )?;
        ip_batch(Some(&control), &self.control_commands())?;
        for node in 1..=NODES {
            ip_batch(Some(&self.node_name(node)), &node_commands(addresses, node))?;
            process::run_in_netns(&self.node(node), enable_forwarding)?;
        }
        process::run_in_netns(&self.control(), enable_forwarding)
    }

    fn control_commands(&self) -> String {
        let addresses = self.addresses;
        let mut commands = format!(
            "link set lo up\n\
             link add nodes type bridge\n\
             link set host master nodes\n\
             link set host up\n\
             address add {}/24 dev nodes\n\
             link set nodes up\n",
            addresses.control()
        );
        for node in 1..=NODES {
            commands.push_str(&format!(
                "link add node{node} type veth peer name eth0 netns {}\n\
                 link set node{node} master nodes\n\
                 link set node{node} up\n\
                 route add {} via {}\n",
                self.node_name(node),
                addresses.pods(node),
                addresses.node(node)
            ));
        }
        // iptables replaces a service's address only after the kernel has found a route to it.
        commands.push_str(&format!("route add {} dev nodes\n", addresses.services()));
        commands
    }

    /// Connects a node to the other machines, or disconnects it.
    pub(crate) fn set_connected(&self, node: u8, connected: bool) -> Result<()> {
        let state = if connected { "up" } else { "down" };
        ip_batch(Some(&self.control_name()), &format!("link set node{node} {state}\n"))
    }
}

fn prefix(instance: &str) -> String {
    format!("zabra-{instance}-")
}

/// The paths of all namespaces of an instance that exist.
pub(crate) fn existing(instance: &str) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(NAMESPACES) else {
        return Vec::new();
    };
    entries
        .flatten()
        .filter(|entry| belongs_to(&entry.file_name().to_string_lossy(), instance))
        .map(|entry| entry.path())
        .collect()
}

/// Returns whether a namespace belongs to the instance: `zabra-a-b-node1` belongs to `a-b` and not to `a`.
fn belongs_to(namespace: &str, instance: &str) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    namespace.strip_prefix(&prefix(instance)).is_some_and(|machine| {
        machine == "control" || machine.strip_prefix("node").is_some_and(is_number)
    })
}

/// Deletes the instance's namespaces, and with them the veth pairs.
pub(crate) fn delete(instance: &str, addresses: Option<Addresses>) -> Result<()> {
    // The kernel deletes the veth pairs of a namespace later. The host's link must be gone when `down` ends.
    if let Some(link) = addresses.map(Addresses::host_link)
        && Path::new("/sys/class/net").join(&link).exists()
    {
        command::run(Command::new("ip").args(["link", "delete", &link]))?;
    }
    for netns in existing(instance) {
        let name = netns.file_name().unwrap_or_default();
        command::run(Command::new("ip").args(["netns", "delete"]).arg(name))?;
    }
    Ok(())
}

fn node_commands(addresses: Addresses, node: u8) -> String {
    let mut commands = format!(
        "link set lo up\n\
         address add {}/24 dev eth0\n\
         link set eth0 up\n\
         route add default via {}\n",
        addresses.node(node),
        addresses.control()
    );
    for other in (1..=NODES).filter(|other| *other != node) {
        commands.push_str(&format!(
            "route add {} via {}\n",
            addresses.pods(other),
            addresses.node(other)
        ));
    }
    commands
}

/// Lets the current network namespace forward packets, and lets iptables see the packets of its bridges.
fn enable_forwarding() -> Result<()> {
    fs::write("/proc/sys/net/ipv4/ip_forward", "1")?;
    let bridge = Path::new("/proc/sys/net/bridge/bridge-nf-call-iptables");
    if bridge.exists() {
        fs::write(bridge, "1")?;
    }
    Ok(())
}

fn ip_batch(namespace: Option<&str>, commands: &str) -> Result<()> {
    let mut ip = Command::new("ip");
    if let Some(namespace) = namespace {
        ip.args(["-n", namespace]);
    }
    command::run_with_input(ip.args(["-batch", "-"]), commands)
        .with_context(|| format!("configure the network:\n{commands}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_instance_does_not_delete_the_namespaces_of_another_one() {
        assert!(belongs_to("zabra-a-node1", "a"));
        assert!(belongs_to("zabra-a-control", "a"));
        assert!(!belongs_to("zabra-a-b-node1", "a"));
        assert!(!belongs_to("zabra-a-nodes", "a"));
        assert!(!belongs_to("zabra-ab-node1", "a"));
    }

    #[test]
    fn every_node_has_a_route_to_the_pods_of_each_other_node() {
        let addresses = Addresses::new(2).expect("a valid index");
        let commands = node_commands(addresses, 1);
        assert!(commands.contains("route add 10.210.2.0/24 via 198.18.2.12"));
        assert!(commands.contains("route add 10.210.3.0/24 via 198.18.2.13"));
        assert!(!commands.contains("10.210.1.0/24"), "the node's own pods are on its own bridge");
    }
}
