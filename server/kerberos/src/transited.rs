//! Checks the realms that a ticket has passed through. Otherwise one trusted realm could issue tickets
//! for the users of another. Active Directory leaves this check to the server.
//!
//! Source: RFC 4120 section 3.3.3.2; `krb5_check_transited_list` and `krb5_walk_realm_tree` of MIT
//! Kerberos. Names in the style of X.500 contain `/`, and no principal of such a realm can log in.

use std::collections::BTreeMap;
use std::iter::successors;

/// Bounds the work for a ticket, and the length of a refusal.
const ENCODED_BYTES_MAX: usize = 1024;

/// The section `[capaths]` of krb5.conf: the realms between a client's realm and a server's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Capaths(BTreeMap<(String, String), Vec<String>>);

impl Capaths {
    /// Lets tickets from `client` to `server` pass through `intermediate`. `.` stands for a direct trust.
    /// Realms without an entry are connected by their hierarchy.
    pub fn add(&mut self, client: &str, server: &str, intermediate: &str) {
        let path = self.0.entry((client.to_owned(), server.to_owned())).or_default();
        if intermediate != "." {
            path.push(intermediate.to_owned());
        }
    }

    /// Checks the field `transited` of a ticket. The error is a realm that is not on the trusted path.
    pub(crate) fn check(&self, client: &str, server: &str, transited: &[u8]) -> Result<(), String> {
        let transited = transited.strip_suffix(b"\0").unwrap_or(transited);
        if transited.is_empty() {
            return Ok(());
        }
        if transited.len() > ENCODED_BYTES_MAX {
            return Err("too many realms".to_owned());
        }

        let mut trusted = match self.0.get(&(client.to_owned(), server.to_owned())) {
            Some(path) => path.iter().map(String::as_str).collect(),
            None => hierarchical_path(client, server),
        };
        trusted.extend([client, server]);
        let check =
            |realm: &str| if trusted.contains(&realm) { Ok(()) } else { Err(realm.to_owned()) };

        // An empty field stands for all realms between its neighbours.
        let (mut previous, mut has_gap) = (client.to_owned(), false);
        let transited = String::from_utf8_lossy(transited);
        for field in transited.split(',').chain([server]) {
            if field.is_empty() {
                has_gap = true;
                continue;
            }
            let realm = match field.strip_prefix(' ') {
                Some(whole) => whole.to_owned(),
                None if field.ends_with('.') => format!("{field}{previous}"),
                None => field.to_owned(),
            };
            check(&realm)?;
            if has_gap {
                hierarchical_path(&previous, &realm).into_iter().try_for_each(check)?;
            }
            (previous, has_gap) = (realm, false);
        }
        Ok(())
    }
}

/// Both realms and their parents, up to the closest one that they share.
fn hierarchical_path<'a>(from: &'a str, to: &'a str) -> Vec<&'a str> {
    let with_parents =
        |realm: &'a str| successors(Some(realm), |realm| Some(realm.split_once('.')?.1));
    let common = with_parents(from).find(|realm| with_parents(to).any(|other| other == *realm));
    let below_common = |realm| with_parents(realm).take_while(|realm| Some(*realm) != common);
    below_common(from).chain(common).chain(below_common(to)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn untrusted(capaths: &Capaths, transited: &str) -> Option<String> {
        capaths.check("LAB.EU.CORP.COM", "APP.US.CORP.COM", transited.as_bytes()).err()
    }

    #[test]
    fn without_capaths_only_the_realms_of_the_hierarchy_are_trusted() {
        for (transited, expected) in [
            ("", None),
            ("EU.CORP.COM,CORP.COM,US.CORP.COM\0", None),
            ("CORP.COM,US.", None),
            ("CORP.COM, US.CORP.COM", None),
            (",CORP.COM,", None),
            ("COM", Some("COM")),
            ("ORP.COM", Some("ORP.COM")),
            ("CORP.COM,ASIA.", Some("ASIA.CORP.COM")),
            ("PARTNER.ORG,CORP.COM", Some("PARTNER.ORG")),
            (r"CORP.COM\,US.CORP.COM", Some(r"CORP.COM\")),
        ] {
            assert_eq!(
                untrusted(&Capaths::default(), transited).as_deref(),
                expected,
                "{transited}"
            );
        }
    }

    #[test]
    fn an_entry_of_capaths_replaces_the_hierarchy_for_its_two_realms() {
        let mut capaths = Capaths::default();
        capaths.add("LAB.EU.CORP.COM", "APP.US.CORP.COM", "HUB.ORG");
        capaths.add("OTHER.ORG", "APP.US.CORP.COM", "CORP.COM");
        assert_eq!(untrusted(&capaths, "HUB.ORG"), None);
        assert_eq!(untrusted(&capaths, "CORP.COM").as_deref(), Some("CORP.COM"));
        assert_eq!(untrusted(&capaths, ",").as_deref(), Some("EU.CORP.COM"));
    }
}
