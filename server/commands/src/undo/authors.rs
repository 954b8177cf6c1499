//! Finds the clients behind sessions in the session journals.

use super::Outcome;
use super::sources::Sources;
use crate::target::{PodsWithAddress, Target};
use crate::text::printable;
use futures::future::join_all;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use zk_admin_api::history::{Item, JournalEntry};
use zk_auth::person;
use zk_protocol::ids::{SessionId, Zxid};
use zk_protocol::moment::Position;

/// Session ids that fit into a request's URL.
const SESSIONS_PER_REQUEST: usize = 1000;
/// Each address costs a request to Kubernetes.
const POD_LOOKUPS_MAX: usize = 20;
/// The session of what the ensemble does itself.
pub(super) const ENSEMBLE: SessionId = SessionId(0);

/// A session at a transaction. Its address and its identities can change.
#[derive(Clone, Copy)]
pub(super) struct Author {
    pub(super) session: SessionId,
    pub(super) at: Position,
}

/// The entries of the session journals that name the clients behind some sessions.
#[derive(Default)]
pub(super) struct Authors {
    /// By session and zxid.
    entries: BTreeMap<(String, Zxid), JournalEntry>,
    pods: BTreeMap<IpAddr, PodsWithAddress>,
    /// Why journals are missing.
    pub(super) errors: Vec<String>,
}

impl Authors {
    /// Reads the journal entries for the `wanted` sessions. Asks all members, because a session may
    /// have been connected to any of them. Asks the archive only for sessions that are still
    /// unknown.
    pub(super) async fn read(sources: &Sources, wanted: &[Author]) -> Outcome<Self> {
        let mut authors = Authors { errors: sources.errors.clone(), ..Authors::default() };
        let wanted = wanted.iter().filter(|author| author.session != ENSEMBLE);
        for source in &sources.all {
            let wanted = wanted
                .clone()
                .filter(|author| !source.is_archive || authors.of(**author).is_none());
            let times = wanted.clone().map(|author| author.at.time.0);
            let Some((since, until)) = times.clone().min().zip(times.max()) else {
                continue;
            };
            let sessions: BTreeSet<_> = wanted.map(|author| author.session.to_string()).collect();
            for sessions in Vec::from_iter(sessions).chunks(SESSIONS_PER_REQUEST) {
                let sessions = sessions.join(",");
                let query =
                    format!("session_journal?since={since}&until={until}&sessions={sessions}");
                let read = sources.read(source, &query, &mut authors.errors, |item| {
                    if let Item::Session(line) = item
                        && let Ok(entry) = serde_json::from_str::<JournalEntry>(&line)
                    {
                        authors.entries.insert((entry.session.clone(), entry.after), entry);
                    }
                });
                if !read.await? {
                    break;
                }
            }
        }
        Ok(authors)
    }

    /// On Kubernetes, looks for the pods of the first authors in `shown`.
    pub(super) async fn find_pods(&mut self, target: &Target, shown: impl Iterator<Item = Author>) {
        let Some(cluster) = target.kubernetes() else { return };
        let mut seen = BTreeSet::new();
        let addresses = shown.filter_map(|author| self.address(author));
        let addresses = addresses.filter(|address| seen.insert(*address)).take(POD_LOOKUPS_MAX);
        let find = async |address| (address, PodsWithAddress::find(cluster, address).await);
        self.pods = join_all(addresses.map(find)).await.into_iter().collect();
    }

    /// The client's address. `None` for the member's own, which a forwarded port has too.
    fn address(&self, author: Author) -> Option<IpAddr> {
        let address: IpAddr = self.of(author)?.address.parse().ok()?;
        (address != Ipv4Addr::LOCALHOST && address != Ipv6Addr::LOCALHOST).then_some(address)
    }

    /// The pod that had the client's address at the transaction.
    fn pod(&self, author: Author) -> Option<String> {
        self.pods.get(&self.address(author)?)?.at(author.at.time)
    }

    /// The session's last journal entry before the transaction.
    pub(super) fn of(&self, Author { session, at }: Author) -> Option<&JournalEntry> {
        let session = session.to_string();
        let (_, entry) = self.entries.range(..(session.clone(), at.zxid)).next_back()?;
        (entry.session == session).then_some(entry)
    }

    /// Whether a person probably used the session. Applications neither name a person nor log in as
    /// the superuser.
    pub(super) fn is_person(&self, author: Author) -> bool {
        self.of(author).is_some_and(|entry| entry.person.is_some() || is_superuser(entry))
    }

    /// Whether the journals of all members show that the session has written nothing up to `zxid`.
    pub(super) fn begins_after(&self, author: Author, zxid: Zxid) -> bool {
        let session = author.session.to_string();
        let first = self.entries.range((session.clone(), Zxid(i64::MIN))..).next();
        self.errors.is_empty()
            && first.is_some_and(|(_, entry)| entry.session == session && entry.after >= zxid)
    }

    /// Whether the session declared the person `name`.
    pub(super) fn is_of(&self, author: Author, name: &str) -> bool {
        let recorded = person::parse(person::SCHEME, &person::declare(name));
        recorded.is_some() && self.of(author).is_some_and(|entry| entry.person == recorded)
    }

    /// The client as escaped text, such as `LOGIN@ADDRESS (pod NAMESPACE/NAME)` or `PERSON as LOGIN`.
    /// Without a journal entry, names the session.
    pub(super) fn name(&self, author: Author) -> String {
        let entry = match self.of(author) {
            Some(entry) => entry,
            None if author.session == ENSEMBLE => return "ensemble".to_owned(),
            None => return format!("session {}", author.session),
        };
        let login = match entry.identities.as_slice() {
            [] => "anonymous".to_owned(),
            all => {
                let shown = all
                    .iter()
                    .filter(|identity| *identity != "digest:super" || !is_superuser(entry));
                Vec::from_iter(shown.map(|identity| escape_identity(identity))).join(",")
            }
        };
        let name = match &entry.person {
            Some(person) if self.address(author).is_none() => format!("{person} as {login}"),
            Some(person) => format!("{person} as {login}@{}", entry.address),
            None => format!("{login}@{}", entry.address),
        };
        printable(&match self.pod(author) {
            Some(pod) => format!("{name} (pod {pod})"),
            None => name,
        })
    }

    pub(super) fn json(&self, author: Author) -> Value {
        let entry = self.of(author);
        json!({
            "session": author.session.to_string(),
            "address": entry.map(|entry| &entry.address),
            "pod": self.pod(author),
            "identities": entry.map(|entry| &entry.identities),
            "person": entry.map(|entry| &entry.person),
        })
    }
}

fn is_superuser(entry: &JournalEntry) -> bool {
    entry.identities.iter().any(|identity| identity == "super")
}

/// Escapes whitespace, `,` and `@` in a `digest` identity. Anybody can choose such a name, so it
/// must not look like another column, identity or address.
fn escape_identity(identity: &str) -> String {
    let escape = |c: char| {
        if identity.starts_with("digest:") && (c.is_whitespace() || ",@".contains(c)) {
            c.escape_unicode().to_string()
        } else {
            c.to_string()
        }
    };
    identity.chars().map(escape).collect()
}

/// The first `count` of the different `names`, and the number of the others.
pub(super) fn join_first(names: impl Iterator<Item = String>, count: usize) -> String {
    let mut names = Vec::from_iter(BTreeSet::from_iter(names));
    if names.len() > count {
        let more = names.drain(count..).count();
        names.push(format!("and {more} more"));
    }
    names.join(", ")
}
