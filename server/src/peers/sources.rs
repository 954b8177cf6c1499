//! Decides by its address whether a server without a certificate or a login may connect as a member.

use super::address::resolve_within;
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use zk_config::AllowedAddress;
use zk_protocol::ids::ServerId;
use zk_protocol::server_list::HostPort;

/// Longer than a resolver takes to give up.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(600);

type Lookup = Shared<BoxFuture<'static, Vec<SocketAddr>>>;

/// The addresses from which servers may connect.
#[derive(Debug, Default)]
pub(super) struct Sources {
    /// The hosts of all known members, this one included.
    pub(super) members: RwLock<Vec<(ServerId, String)>>,
    /// `quorum.allowedAddresses`.
    pub(super) allowed: RwLock<Vec<AllowedAddress>>,
    /// The last lookup of each host. A lookup keeps its thread after a timeout, so strangers must not be able
    /// to start any number of them.
    pub(super) lookups: Mutex<BTreeMap<String, Lookup>>,
}

impl Sources {
    /// The running lookup of a host, or a new one.
    fn look_up(&self, host: String) -> Lookup {
        let mut lookups = self.lookups.lock();
        lookups.retain(|_, lookup| lookup.peek().is_none());
        let lookup = lookups.entry(host).or_insert_with_key(|host| {
            let name = HostPort::new(host.clone(), 0);
            let lookup =
                async move { resolve_within(&name, LOOKUP_TIMEOUT).await.unwrap_or_default() };
            let lookup = lookup.boxed().shared();
            // It has to end even if no caller waits any more. Otherwise a later one would get its old result.
            tokio::spawn(lookup.clone());
            lookup
        });
        lookup.clone()
    }

    /// Whether the server that calls itself `id` may connect from `source`. `limit` is for each name.
    pub(super) async fn admit(&self, id: ServerId, source: IpAddr, limit: Duration) -> bool {
        let source = source.to_canonical();
        let mut members = self.members.read().clone();
        // An unlisted observer is nobody's joiner, so it always needs the setting.
        if id.is_unlisted() {
            members.clear();
        }
        // A member then waits for one lookup only.
        members.sort_by_key(|(member, _)| *member != id);
        let mut hosts = Vec::from_iter(members.into_iter().map(|(_, host)| host));
        for allowed in self.allowed.read().iter() {
            match allowed {
                AllowedAddress::Range(range) if range.contains(&source) => return true,
                AllowedAddress::Range(_) => {}
                AllowedAddress::Host(host) => hosts.push(host.clone()),
            }
        }

        for host in hosts {
            let addresses =
                tokio::time::timeout(limit, self.look_up(host)).await.unwrap_or_default();
            if addresses.iter().any(|address| sends_from(address.ip().to_canonical(), source)) {
                return true;
            }
        }
        false
    }
}

/// Whether the connections of a server at `address` have this `source`. Between two addresses of the
/// loopback interface, the kernel chooses its first one.
fn sends_from(address: IpAddr, source: IpAddr) -> bool {
    let is_local = address.is_loopback() || address.is_unspecified();
    source == address
        || (is_local && (source == Ipv4Addr::LOCALHOST || source == Ipv6Addr::LOCALHOST))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn admits(members: &[&str], allowed: &[&str], id: i64, source: &str) -> bool {
        let members = (1..).map(ServerId).zip(members.iter().map(|host| (*host).to_owned()));
        let allowed = allowed.iter().map(|text| text.parse().unwrap());
        let sources = Sources {
            members: RwLock::new(members.collect()),
            allowed: RwLock::new(allowed.collect()),
            ..Sources::default()
        };
        sources.admit(ServerId(id), source.parse().unwrap(), Duration::from_secs(60)).await
    }

    #[tokio::test]
    async fn only_the_addresses_of_members_and_of_the_setting_are_admitted() {
        let members = ["10.0.0.1", "10.0.0.2", "fd00::3"];
        for (allowed, id, source, is_admitted) in [
            (&[][..], 2, "10.0.0.2", true),
            (&[], 2, "::ffff:10.0.0.2", true),
            (&[], 3, "fd00::3", true),
            (&[], 4, "10.0.0.2", true),
            (&[], 2, "10.0.0.9", false),
            (&[], 2, "127.0.0.1", false),
            (&[], 1 << 40, "10.0.0.2", false),
            (&["10.0.0.9"], 1 << 40, "10.0.0.9", true),
            (&["10.0.1.0/24"], 4, "::ffff:10.0.1.7", true),
            (&["10.0.1.0/24"], 4, "10.0.2.7", false),
            (&["localhost"], 4, "127.0.0.1", true),
        ] {
            assert_eq!(
                admits(&members, allowed, id, source).await,
                is_admitted,
                "{id} from {source}"
            );
        }
    }

    #[tokio::test]
    async fn callers_share_a_lookup_until_it_ends() {
        let sources = Sources::default();
        let look_up = || sources.look_up("localhost".to_owned());
        let first = look_up();
        assert!(first.ptr_eq(&look_up()));
        assert!(!first.clone().await.is_empty());
        assert!(!first.ptr_eq(&look_up()));
    }

    #[tokio::test]
    async fn members_on_the_loopback_interface_connect_from_its_first_address() {
        for host in ["127.0.0.2", "localhost", "0.0.0.0", "::1"] {
            assert!(admits(&[host], &[], 1, "127.0.0.1").await, "{host}");
            assert!(!admits(&[host], &[], 1, "127.0.0.9").await, "{host}");
        }
    }
}
