//! Derives the observer's zoo.cfg and its id. No I/O.

use super::{ObserveError, Outcome};
use std::collections::BTreeMap;
use zk_commands::discovery::Discovered;
use zk_config::without_prefix;
use zk_protocol::ids::ServerId;
use zk_protocol::properties;
use zk_protocol::server_list::{Ensemble, HostScope};

/// How the keys begin that the observer takes from a member's zoo.cfg. The others are about that member's
/// disks and clients.
const SHARED_KEYS: [&str; 9] = [
    "tickTime",
    "initLimit",
    "syncLimit",
    "multiAddress.enabled",
    "observerMasterPort",
    "jute.maxbuffer",
    "sslQuorum",
    "ssl.quorum.",
    "quorum.auth.",
];

const DEFAULTS: [(&str, &str); 5] = [
    ("tickTime", "2000"),
    ("initLimit", "10"),
    ("syncLimit", "5"),
    ("autopurge.purgeInterval", "1"),
    // Also for an ensemble of one.
    ("standaloneEnabled", "false"),
];

/// The first byte of a session's id is the last byte of its server's id. This one marks TTL nodes instead,
/// if `extendedTypesEnabled` is set. Source: `EphemeralType.java`.
const EXTENDED_BYTE: u8 = 0xff;

/// The observer's zoo.cfg.
pub(super) struct Settings {
    pub(super) ensemble: Ensemble,
    /// All other keys.
    values: BTreeMap<String, String>,
}

impl Settings {
    /// Merges the settings. `define`, the `-D` options, takes precedence over `member_file`, the text
    /// of a member's zoo.cfg. That takes precedence over `found`, which the members have reported.
    pub(super) fn new(
        found: &Discovered,
        member_file: &[u8],
        define: &[(String, String)],
    ) -> Outcome<Self> {
        let mut values =
            BTreeMap::from(DEFAULTS.map(|(key, value)| (key.to_owned(), value.to_owned())));
        values.extend(found.settings.clone());

        let mut ensemble = Ensemble::default();
        for property in properties::parse(member_file) {
            if is_list_key(&property.key) {
                ensemble.add_property(&property.key, &property.value, true)?;
            } else if SHARED_KEYS.iter().any(|start| property.key.starts_with(start)) {
                values.insert(property.key, property.value);
            }
        }
        match &found.ensemble {
            Some(told) if ensemble.members.is_empty() => ensemble.clone_from(told),
            Some(told) => ensemble.replace_local_hosts(told),
            None => {}
        }
        for (key, value) in define {
            match without_prefix(key) {
                key if is_list_key(key) => ensemble.add_property(key, value, true)?,
                key => drop(values.insert(key.to_owned(), value.clone())),
            }
        }

        let mut settings = Settings { ensemble, values };
        settings.check_members(found)?;
        settings.add_implied_keys();
        if found.ensemble.as_ref().is_some_and(|told| settings.has_other_addresses_than(told)) {
            // The members' list would replace the addresses that work from here.
            settings.set("reconfigEnabled", false);
        }
        Ok(settings)
    }

    /// Whether these settings have another address for a voter than `told`, the list that the members
    /// report.
    fn has_other_addresses_than(&self, told: &Ensemble) -> bool {
        let mut told = told.clone();
        told.replace_local_hosts(&self.ensemble);
        told.voters().any(|voter| {
            let own = self.ensemble.members.get(&voter.id);
            own.is_some_and(|own| own.address() != voter.address())
        })
    }

    /// Fails if no voter is known, or if a voter's host is a wildcard such as 0.0.0.0.
    fn check_members(&self, found: &Discovered) -> Outcome {
        if self.ensemble.voters().next().is_none() {
            let reason = found.session_error.as_ref().map(|error| format!(" ({error})"));
            return Err(ObserveError::NoMembers(reason.unwrap_or_default()));
        }
        match self
            .ensemble
            .voters()
            .find(|voter| HostScope::of(&voter.address().host) == HostScope::Wildcard)
        {
            Some(voter) => {
                let ports =
                    format!("{}:{}", voter.address().quorum_port, voter.address().election_port);
                Err(ObserveError::Wildcard(voter.id.0, ports))
            }
            None => Ok(()),
        }
    }

    /// Sets the keys that follow from the list of members, unless they are set already.
    fn add_implied_keys(&mut self) {
        let members = || self.ensemble.members.values();
        let implied = [
            ("multiAddress.enabled", members().any(|member| member.addresses.len() > 1)),
            // It lets the observer tell TTL nodes from ephemeral ones, and does no harm without them.
            ("extendedTypesEnabled", members().all(|member| last_byte(member.id) != EXTENDED_BYTE)),
        ];
        for (key, is_on) in implied {
            self.set_default(key, is_on);
        }
    }

    /// Sets a key that no person has set.
    pub(super) fn set_default(&mut self, key: &str, value: impl ToString) {
        self.values.entry(key.to_owned()).or_insert_with(|| value.to_string());
    }

    pub(super) fn get(&self, key: &str) -> Option<&String> {
        self.values.get(key)
    }

    /// Sets a key on which the command or the tools rely.
    pub(super) fn set(&mut self, key: &str, value: impl ToString) {
        self.values.insert(key.to_owned(), value.to_string());
    }

    pub(super) fn text(&self) -> String {
        let mut text = "# `zabra observe` replaces this file at each start.\n".to_owned();
        for (key, value) in &self.values {
            text += &format!("{key}={}\n", value.replace('\\', r"\\").replace('\n', r"\n"));
        }
        // With version 0, the observer takes any list that a member reports.
        text + &format!("{}\n", Ensemble { version: 0, ..self.ensemble.clone() })
    }

    /// An unlisted id. Its last byte is no member's, so that the ids of sessions can't collide if the
    /// observer serves clients.
    pub(super) fn choose_id(&self, random: u32) -> ServerId {
        let is_free = |byte: &u8| self.ensemble.members.keys().all(|id| last_byte(*id) != *byte);
        let byte = (0..EXTENDED_BYTE).rev().find(is_free).unwrap_or(0);
        ServerId(ServerId::LISTED_MAX.0 + 1 + i64::from(random & !0xff | u32::from(byte)))
    }
}

fn last_byte(id: ServerId) -> u8 {
    id.0.to_le_bytes()[0]
}

/// Whether the key belongs to the list of members, with its groups and weights.
fn is_list_key(key: &str) -> bool {
    ["server.", "group.", "weight."].iter().any(|start| key.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(list: &str) -> Discovered {
        Discovered { ensemble: Some(Ensemble::parse(list).unwrap()), ..Discovered::default() }
    }

    #[test]
    fn a_members_file_gives_its_security_but_neither_its_disks_nor_its_client_port() {
        let file =
            b"dataDir=/zk\nclientPort=2181\nsslQuorum=true\nssl.quorum.keyStore.location=/a\n\
                     server.1=0.0.0.0:2888:3888\nserver.2=b:2888:3888";
        let define = [("zookeeper.ssl.quorum.keyStore.location".to_owned(), "/own".to_owned())];
        let text = Settings::new(&told("server.1=a:2888:3888"), file, &define).unwrap().text();
        for line in [
            "sslQuorum=true",
            "ssl.quorum.keyStore.location=/own",
            "server.1=a:2888:3888:participant",
        ] {
            assert!(text.lines().any(|found| found == line), "{text}");
        }
        assert!(!text.contains("dataDir") && !text.contains("clientPort"), "{text}");
    }

    #[test]
    fn the_observer_follows_a_reconfig_unless_it_has_other_addresses_for_the_members() {
        let mut found = told("server.1=a:2888:3888\nserver.2=0.0.0.0:2888:3888\nversion=100000000");
        found.settings.insert("reconfigEnabled".to_owned(), "true".to_owned());
        let follows = |file: &str| {
            let text = Settings::new(&found, file.as_bytes(), &[]).unwrap().text();
            text.lines().any(|line| line == "reconfigEnabled=true")
        };
        assert!(follows("server.1=a:2888:3888\nserver.2=b:2888:3888"));
        assert!(!follows("reconfigEnabled=true\nserver.1=outside:2888:3888\nserver.2=b:2888:3888"));
    }

    #[test]
    fn a_missing_address_is_refused_with_the_option_that_supplies_it() {
        let error = |found| Settings::new(&found, b"", &[]).err().unwrap().to_string();
        assert!(error(Discovered::default()).contains("--config FILE"));
        assert!(error(told("server.7=0.0.0.0:1:2")).contains("-D server.7=HOST:1:2"));
    }

    #[test]
    fn the_id_is_unlisted_and_shares_its_last_byte_with_no_member() {
        let settings =
            Settings::new(&told("server.254=a:1:2\nserver.509=b:1:2"), b"", &[]).unwrap();
        for random in [0, u32::MAX] {
            let id = settings.choose_id(random);
            assert!(id.is_unlisted() && last_byte(id) == 252, "{id}");
        }
    }
}
