//! Asks a running ensemble what an observer has to know before it joins. It only reads.

use crate::process::{Exit, Failure, run};
use crate::target::{ClientOptions, ClientTls, ConnectString, Target};
use crate::text::printable;
use std::collections::BTreeMap;
use std::time::Duration;
use zk_client::SessionOptions;
use zk_protocol::paths::CONFIG_NODE;
use zk_protocol::properties;
use zk_protocol::server_list::{Ensemble, HostPort, HostScope};

const TIMEOUT: Duration = Duration::from_secs(10);
/// The keys of `conf` that an observer must share with the members.
const TIMING_KEYS: [&str; 3] = ["tickTime", "initLimit", "syncLimit"];

/// What the members have told. Each allows only some four-letter words, so any part may be missing.
#[derive(Debug, Default)]
pub struct Discovered {
    /// The release of each server that has answered `srvr`, such as `3.9.3`.
    pub releases: Vec<String>,
    /// The number of znodes.
    pub nodes: Option<u64>,
    /// The bytes of their paths and data.
    pub data_bytes: Option<u64>,
    /// `tickTime`, `initLimit`, `syncLimit` and `reconfigEnabled`.
    pub settings: BTreeMap<String, String>,
    /// The members. Releases before 3.5 do not tell them.
    pub ensemble: Option<Ensemble>,
    /// Why `ensemble` is missing, if a session has failed.
    pub session_error: Option<String>,
}

/// Asks the servers by four-letter words. If those do not list the members, reads `/zookeeper/config`.
///
/// # Errors
/// [`Exit::Unavailable`] if no server serves, and [`Exit::Usage`] for a standalone server or unusable options.
pub fn discover<T: ClientTls + 'static>(
    servers: ConnectString,
    client: &ClientOptions<T>,
) -> Result<Discovered, Failure> {
    let target = client.target(servers.without_root(), TIMEOUT)?;
    run(async {
        let mut found = Discovered::default();
        found.add_srvr(target.ask_servers("srvr").await)?;
        for (_, answer) in target.ask_servers("mntr").await {
            let answer = answer.unwrap_or_default();
            found.data_bytes =
                found.data_bytes.or(number_after(&answer, "zk_approximate_data_size\t"));
        }
        for (server, answer) in target.ask_servers("conf").await {
            found.add_conf(&server, &answer.unwrap_or_default());
        }

        if found.ensemble.is_none() {
            match read_config_node(&target).await {
                Ok(text) => found.add_members(None, &text),
                Err(error) => found.session_error = Some(error),
            }
        }
        Ok::<_, Failure>(found)
    })
}

async fn read_config_node(target: &Target) -> Result<String, String> {
    let session = target.open_session(SessionOptions::default()).await;
    let session = session.map_err(|error| error.to_string())?;
    let node = session.data(CONFIG_NODE).await;
    session.close().await;
    let (data, _) = node.map_err(|error| error.to_string())?;
    Ok(String::from_utf8_lossy(&data.unwrap_or_default()).into_owned())
}

impl Discovered {
    /// Takes the releases and the number of nodes from the answers to `srvr`. Fails if no server
    /// serves, or if one runs standalone.
    fn add_srvr(
        &mut self,
        answers: Vec<(HostPort, std::io::Result<String>)>,
    ) -> Result<(), Failure> {
        let (count, mut problems) = (answers.len(), Vec::new());
        for (server, answer) in answers {
            match answer {
                Err(error) => problems.push(format!("{server}: {error}")),
                Ok(text) if text.contains("not currently serving") => {
                    problems.push(format!("{server} has no leader"));
                }
                Ok(text) if text.contains("\nMode: standalone") => {
                    let text = format!(
                        "{server} runs standalone, so it has no ports for other servers. Restart it with \
                         standaloneEnabled=false, initLimit, syncLimit and its own server.N line, and it is an \
                         ensemble of one"
                    );
                    return Err(Failure::new(Exit::Usage, text));
                }
                Ok(text) => {
                    let version =
                        text.lines().find_map(|line| line.strip_prefix("Zookeeper version: "));
                    self.releases.extend(
                        version.and_then(|text| text.split(['-', ',']).next()).map(printable),
                    );
                    self.nodes = self.nodes.or(number_after(&text, "Node count: "));
                }
            }
        }
        if problems.len() == count {
            let text = format!(
                "no member serves at these client ports: {}",
                printable(&problems.join("; "))
            );
            return Err(Failure::new(Exit::Unavailable, text));
        }
        Ok(())
    }

    /// Takes the timing settings and the members from a server's answer to `conf`.
    fn add_conf(&mut self, server: &HostPort, answer: &str) {
        for property in properties::parse(answer.as_bytes()) {
            if TIMING_KEYS.contains(&property.key.as_str()) && property.value.parse::<u32>().is_ok()
            {
                self.settings.insert(property.key, property.value);
            }
        }
        if let Some((_, members)) = answer.split_once("membership:") {
            self.add_members(Some(server), members);
        }
    }

    /// Takes the members from `text`, unless a newer list is known. `server` has sent the list, and
    /// may name itself by `0.0.0.0`; its host replaces that address.
    fn add_members(&mut self, server: Option<&HostPort>, text: &str) {
        let Some(mut listed) = Ensemble::parse(text).ok().filter(|list| !list.members.is_empty())
        else {
            return;
        };
        if let Some(known) = &self.ensemble {
            listed.replace_local_hosts(known);
        }
        for address in listed.members.values_mut().flat_map(|member| &mut member.addresses) {
            if let (Some(server), HostScope::Wildcard) = (server, HostScope::of(&address.host)) {
                address.host.clone_from(&server.host);
            }
        }
        if self.ensemble.as_ref().is_none_or(|known| known.version <= listed.version) {
            // Only a list that `reconfig` can change has a version.
            self.settings.insert("reconfigEnabled".to_owned(), (listed.version != 0).to_string());
            self.ensemble = Some(listed);
        }
    }
}

/// The number on the first line that begins with `key`. It is parsed as a float, because each
/// number has a fraction if the server uses the provider for Prometheus.
fn number_after(answer: &str, key: &str) -> Option<u64> {
    let text = answer.lines().find_map(|line| line.strip_prefix(key))?;
    text.trim().parse::<f64>().ok().map(|number| number as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_lists_itself_by_a_wildcard_gets_the_host_that_was_asked() {
        let mut found = Discovered::default();
        let conf = "tickTime=3000\nmembership: \nserver.1=0.0.0.0:2888:3888\nserver.2=b:2888:3888\nversion=0";
        found.add_conf(&HostPort::new("a", 2181), conf);
        let members = found.ensemble.unwrap().members;
        assert_eq!(
            Vec::from_iter(members.values().map(|member| &member.address().host)),
            ["a", "b"]
        );
        assert_eq!(found.settings["tickTime"], "3000");
    }

    #[test]
    fn one_serving_member_is_enough_and_a_standalone_server_is_refused() {
        let add = |answers: &[&str]| {
            let mut found = Discovered::default();
            let answers =
                answers.iter().map(|text| (HostPort::new("a", 1), Ok((*text).to_owned())));
            found
                .add_srvr(answers.collect())
                .map(|()| found.releases)
                .map_err(|failure| failure.exit)
        };
        let idle = "This ZooKeeper instance is not currently serving requests\n";
        let follower = "Zookeeper version: 3.8.4-9316c2a, built on 2024\nMode: follower\n";
        assert_eq!(add(&[idle, follower]), Ok(vec!["3.8.4".to_owned()]));
        assert_eq!(add(&[idle]), Err(Exit::Unavailable));
        assert_eq!(add(&["Zxid: 0x0\nMode: standalone\n"]), Err(Exit::Usage));
    }
}
