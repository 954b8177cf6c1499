//! The IP addresses of an instance of the local cluster.
//!
//! They belong to network namespaces, except the address of the host's end of a veth pair. Instances have
//! different addresses, so the host can have routes to all of them.

use std::net::Ipv4Addr;

/// The number of nodes of the local cluster.
pub const NODES: u8 = 3;

/// The maximum number of instances on a machine.
pub(crate) const INSTANCES_MAX: u8 = 32;

/// The addresses of an instance.
///
/// Nodes and services are in 198.18.0.0/15. RFC 2544 reserves this range for tests, so the route to it hides no
/// real network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Addresses {
    index: u8,
}

impl Addresses {
    /// The addresses of the instance with this index, which must be below [`INSTANCES_MAX`].
    pub(crate) fn new(index: u8) -> Option<Addresses> {
        (index < INSTANCES_MAX).then_some(Addresses { index })
    }

    /// The control plane, in the same network as the nodes.
    pub(crate) fn control(self) -> Ipv4Addr {
        Ipv4Addr::new(198, 18, self.index, 1)
    }

    /// A node, from 1 to [`NODES`].
    pub(crate) fn node(self, node: u8) -> Ipv4Addr {
        Ipv4Addr::new(198, 18, self.index, 10 + node)
    }

    /// The host's end of the veth pair.
    pub(crate) fn host(self) -> Ipv4Addr {
        Ipv4Addr::new(198, 18, self.index, 254)
    }

    /// The range of a node's pods.
    pub(crate) fn pods(self, node: u8) -> String {
        format!("10.{}.{node}.0/24", 208 + self.index)
    }

    /// The range of all pods.
    pub(crate) fn all_pods(self) -> String {
        format!("10.{}.0.0/16", 208 + self.index)
    }

    /// The range of services: a /21, which is enough for a thousand ensembles.
    pub(crate) fn services(self) -> String {
        format!("{}/21", self.service(0))
    }

    fn service(self, number: u8) -> Ipv4Addr {
        Ipv4Addr::new(198, 19, self.index * 8, number)
    }

    /// The service of the API server, which is always the first address of the range.
    pub(crate) fn api_service(self) -> Ipv4Addr {
        self.service(1)
    }

    /// The service of the cluster's DNS.
    pub(crate) fn dns_service(self) -> Ipv4Addr {
        self.service(10)
    }

    /// The name of the host's end of the veth pair, which can have 15 bytes.
    pub(crate) fn host_link(self) -> String {
        format!("zke{}host", self.index)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_two_instances_share_an_address_or_a_link() {
        let mut seen = BTreeSet::new();
        for index in 0..INSTANCES_MAX {
            let addresses = Addresses::new(index).expect("a valid index");
            let mut names = vec![
                addresses.host_link(),
                addresses.services(),
                addresses.all_pods(),
                addresses.control().to_string(),
                addresses.host().to_string(),
            ];
            names.extend((1..=NODES).map(|node| addresses.node(node).to_string()));
            for name in names {
                assert!(seen.insert(name.clone()), "{name} is used twice");
            }
            assert!(addresses.host_link().len() <= 15);
        }
    }

    #[test]
    fn the_last_instance_has_valid_ranges() {
        let last = Addresses::new(INSTANCES_MAX - 1).expect("a valid index");
        assert_eq!(last.pods(3), "10.239.3.0/24");
        // The end of 198.18.0.0/15.
        assert_eq!(last.services(), "198.19.248.0/21");
        assert_eq!(Addresses::new(INSTANCES_MAX), None);
    }
}
