//! Session passwords. A client proves with its session's password that the session belongs to it.
//!
//! Apache's servers compute the password from the session's id, which many clients can see: it is in
//! logs, and is the `ephemeralOwner` of nodes. So anybody can take over a session there. Here, the
//! password is a keyed hash of the id, and the members share the key.
//!
//! **The keys** are in a node that no client can see ([`crate::database::SECRET_NODE`]). So they have the
//! guarantees of all data: they are replicated before they are used, and are in each log and snapshot
//! that has the sessions.
//!
//! **Other members.** Apache's servers can only check Apache's passwords, and so can members that have
//! keyed ones turned off. While one of them takes part, new sessions get these, too. [`KeyingMode`] says
//! which passwords new sessions get. It is replicated with the keys.
//!
//! **The session's id** tells members how its password was made. Its second byte is a *generation*:
//!
//! | second byte | created by | the session's password |
//! | --- | --- | --- |
//! | 64 to 127, the current generation | Zabra, in [`KeyingMode::Keyed`] | the keyed hash, and nothing else |
//! | 64 to 127, an earlier generation | the same, before another server took part | either the keyed hash or Apache's |
//! | 128 to 255 | Zabra, in another mode | Apache's |
//! | usually 0 | Apache's servers, which put the time since the machine's start there | Apache's |
//!
//! Each change to [`KeyingMode::Keyed`] begins a generation that no existing session has. So the passwords
//! that clients have stay valid, however often the mode changes. Sessions of earlier generations get
//! Apache's password when their client reconnects, so that it can continue at all members.
//!
//! **A shared ensemble** accepts and issues only keyed passwords, whatever a session's id is.
//!
//! **A change of the key** keeps the generation's number, so that no session becomes computable. The
//! former key stays until all clients have reconnected, and have got a password from the new one.
//!
//! Each generation has its own key, because Apache's servers do not protect the node as well: their
//! AdminServer gives a snapshot to everybody by default.

use crate::database::Database;
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;
use std::collections::BTreeSet;
use std::fmt;
use std::ops::RangeInclusive;
use zk_protocol::ids::SessionId;

/// A session's password, as on the wire.
pub type Password = [u8; 16];
/// A generation's key.
pub type Key = [u8; 32];

/// Java mixes this into a session's id to seed its password.
/// Source: `ZooKeeperServer.java` superSecret.
const SUPER_SECRET: i64 = 0xB341_5C00;

/// Where a session's id has its generation.
const GENERATION_SHIFT: u32 = 48;
/// Apache's servers create such ids only on a machine that has been running for 8 years.
const GENERATIONS: RangeInclusive<u8> = 64..=127;
/// A number and a key.
const GENERATION_BYTES: usize = 33;
/// Set in the second byte of ids that have no generation.
const NO_GENERATION: i64 = 0x80 << GENERATION_SHIFT;

/// The first byte of the node's data. Later formats get another one.
const FORMAT: u8 = 1;

/// Which passwords new sessions get.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum KeyingMode {
    /// Apache's: a member can check no others.
    #[default]
    Apache,
    /// Apache's, although all members can check keyed ones: the upgrade may still be undone.
    Waiting,
    /// Keyed ones.
    Keyed,
}

/// Which members can check keyed passwords, as far as the leader knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordSupport {
    /// All members are connected, and can check keyed passwords.
    AllCheckKeyed,
    /// The connected ones can, but others are missing.
    SomeAreMissing,
    /// A connected member cannot.
    SomeNeedApache,
}

impl KeyingMode {
    /// The mode that a leader changes to. `unchanged_ms` is the time since the last change.
    #[must_use]
    pub fn next(self, members: PasswordSupport, unchanged_ms: i64, delay_ms: i64) -> KeyingMode {
        match (self, members) {
            (_, PasswordSupport::SomeNeedApache) => KeyingMode::Apache,
            (KeyingMode::Keyed, _) | (_, PasswordSupport::SomeAreMissing) => self,
            (KeyingMode::Apache, PasswordSupport::AllCheckKeyed) if delay_ms > 0 => {
                KeyingMode::Waiting
            }
            (KeyingMode::Waiting, PasswordSupport::AllCheckKeyed) if unchanged_ms < delay_ms => {
                KeyingMode::Waiting
            }
            (_, PasswordSupport::AllCheckKeyed) => KeyingMode::Keyed,
        }
    }
}

/// Sessions whose passwords were made with the same key.
#[derive(Clone, PartialEq, Eq)]
struct Generation {
    /// The second byte of the sessions' ids.
    number: u8,
    key: Key,
}

/// How the ensemble's sessions get their passwords. The default is that of an ensemble without keys.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SessionPasswords {
    mode: KeyingMode,
    /// Oldest first. A number occurs twice after a change of the key.
    generations: Vec<Generation>,
    /// Follows from the tree, and is not stored with the keys.
    is_shared: bool,
    /// The node is damaged, or a later release has written it. Its keys may be in use.
    is_unreadable: bool,
}

/// Without the keys.
impl fmt::Debug for SessionPasswords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let numbers = self.generations.iter().map(|generation| generation.number);
        f.debug_struct("SessionPasswords")
            .field("mode", &self.mode)
            .field("generations", &numbers.collect::<Vec<_>>())
            .finish()
    }
}

impl SessionPasswords {
    /// The ensemble's, as of the last transaction that `database` has applied.
    #[must_use]
    pub fn of(database: &Database) -> Self {
        let secret = database.tree.secret();
        let stored = secret.map_or_else(Self::default, |(data, _)| Self::decode(data));
        SessionPasswords { is_shared: database.tree.tenants().is_some(), ..stored }
    }

    /// Without keys. A leader creates one after the delay.
    pub fn waiting() -> Self {
        SessionPasswords { mode: KeyingMode::Waiting, ..Self::default() }
    }

    /// Decodes the node's data.
    #[must_use]
    pub(crate) fn decode(data: &[u8]) -> Self {
        let unreadable = || SessionPasswords { is_unreadable: true, ..Self::default() };
        let (mode, generations) = match data {
            [FORMAT, 0, generations @ ..] => (KeyingMode::Apache, generations),
            [FORMAT, 1, generations @ ..] => (KeyingMode::Waiting, generations),
            [FORMAT, 2, generations @ ..] => (KeyingMode::Keyed, generations),
            _ => return unreadable(),
        };
        let (generations, []) = generations.as_chunks::<GENERATION_BYTES>() else {
            return unreadable();
        };
        let generations =
            generations.iter().map(|[number, key @ ..]| Generation { number: *number, key: *key });
        SessionPasswords { mode, generations: generations.collect(), ..Self::default() }
    }

    /// Whether the node exists, and this release can't decode it. A leader must not replace it then.
    #[must_use]
    pub fn is_unreadable(&self) -> bool {
        self.is_unreadable
    }

    /// Encodes the node's data.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mode = match self.mode {
            KeyingMode::Apache => 0,
            KeyingMode::Waiting => 1,
            KeyingMode::Keyed => 2,
        };
        let mut data = vec![FORMAT, mode];
        for Generation { number, key } in &self.generations {
            data.push(*number);
            data.extend(key);
        }
        data
    }

    /// Which passwords new sessions get.
    #[must_use]
    pub fn mode(&self) -> KeyingMode {
        self.mode
    }

    /// Whether any session may have got a keyed password.
    #[must_use]
    pub fn has_keys(&self) -> bool {
        !self.generations.is_empty()
    }

    /// Whether there are keys that are deleted once all clients have reconnected.
    #[must_use]
    pub fn has_obsolete_keys(&self) -> bool {
        self.has_keys() && self.mode != KeyingMode::Keyed
    }

    /// Changes the mode. [`KeyingMode::Keyed`] also begins a generation with the key `new_key`. Its number
    /// must differ from those in the ids of the existing `sessions`: returns `None` if they use all numbers.
    #[must_use]
    pub fn with_mode(
        &self,
        mode: KeyingMode,
        new_key: Key,
        sessions: impl IntoIterator<Item = SessionId>,
    ) -> Option<Self> {
        let mut next = SessionPasswords { mode, ..self.clone() };
        if mode == KeyingMode::Keyed {
            let mut is_used = [false; 256];
            for session in sessions {
                is_used[usize::from(generation_of(session))] = true;
            }
            // Cyclic, so that a number is used again as late as possible: the leader does not know
            // the other members' local sessions.
            let last = self.generations.last().map_or(0, |last| last.number);
            let (later, earlier): (Vec<u8>, Vec<u8>) =
                GENERATIONS.partition(|number| *number > last);
            let mut numbers = later.into_iter().chain(earlier);
            let number = numbers.find(|number| !is_used[usize::from(*number)])?;
            next.generations.retain(|other| other.number != number);
            next.generations.push(Generation { number, key: new_key });
        }
        Some(next)
    }

    /// Adds `new_key` to the current generation. `None` if there is none, or if the last change is not
    /// complete.
    #[must_use]
    pub fn with_new_key(
        &self,
        new_key: Key,
        sessions: impl IntoIterator<Item = SessionId>,
    ) -> Option<Self> {
        if self.is_changing_key() {
            return None;
        }
        let Generation { number, key } = *self.current()?;
        let mut next = self.clone();
        // The former key must be found by the number of each session, also of one from before sharing.
        let mut others = BTreeSet::from_iter(sessions.into_iter().map(generation_of));
        others.remove(&number);
        next.generations.extend(others.into_iter().map(|number| Generation { number, key }));
        next.generations.push(Generation { number, key: new_key });
        Some(next)
    }

    /// Whether the current generation still has its former key.
    #[must_use]
    pub fn is_changing_key(&self) -> bool {
        self.current().is_some_and(|current| self.with_number(current.number).count() > 1)
    }

    /// Completes a change of the key.
    #[must_use]
    pub fn without_former_keys(&self) -> Self {
        SessionPasswords { generations: Vec::from_iter(self.current().cloned()), ..self.clone() }
    }

    /// Gives the first session of an ensemble without keys the first generation. A member may accept
    /// a client before it has applied the key, but it derives the password only afterwards.
    #[must_use]
    pub fn mark_first(session: SessionId) -> SessionId {
        with_generation(session, *GENERATIONS.start())
    }

    /// Gives a new session's id the generation that its password has. `leader_checks_keyed` is false
    /// if the leader is another server, which cannot change the mode.
    #[must_use]
    pub fn mark(&self, session: SessionId, leader_checks_keyed: bool) -> SessionId {
        match self.current() {
            Some(current) if leader_checks_keyed => with_generation(session, current.number),
            _ => SessionId(session.0 | NO_GENERATION),
        }
    }

    /// The password that the session's client gets.
    #[must_use]
    pub fn password(&self, session: SessionId) -> Password {
        match self.current() {
            Some(current) if self.is_shared || current.number == generation_of(session) => {
                let hash = keyed_hash(&current.key, session).finalize().into_bytes();
                std::array::from_fn(|at| hash[at])
            }
            _ => apache_password(session),
        }
    }

    /// Whether `given` is a password of `session`. Session 0 has none.
    #[must_use]
    pub fn accepts(&self, session: SessionId, given: &Password) -> bool {
        let mut generations = self.with_number(generation_of(session)).chain(self.current());
        let is_keyed = generations.any(|generation| {
            // Takes the same time for all passwords.
            let verified = keyed_hash(&generation.key, session).verify_truncated_left(given);
            verified.is_ok()
        });
        let is_apaches = self.is_computable(session) && *given == apache_password(session);
        session.0 != 0 && (is_keyed || is_apaches)
    }

    /// Whether anybody who knows the session's id can resume it.
    #[must_use]
    pub fn is_computable(&self, session: SessionId) -> bool {
        let may_be_keyed = self.is_unreadable && GENERATIONS.contains(&generation_of(session));
        !self.is_shared
            && !may_be_keyed
            && self.current().is_none_or(|current| current.number != generation_of(session))
    }

    fn with_number(&self, number: u8) -> impl Iterator<Item = &Generation> {
        self.generations.iter().filter(move |generation| generation.number == number)
    }

    /// The generation of new sessions.
    fn current(&self) -> Option<&Generation> {
        if self.mode == KeyingMode::Keyed { self.generations.last() } else { None }
    }
}

fn generation_of(session: SessionId) -> u8 {
    session.0.to_be_bytes()[1]
}

fn with_generation(session: SessionId, number: u8) -> SessionId {
    let others = session.0 & !(0xff << GENERATION_SHIFT);
    SessionId(others | i64::from(number) << GENERATION_SHIFT)
}

fn keyed_hash(key: &Key, session: SessionId) -> Hmac<Sha256> {
    let mac = Hmac::<Sha256>::new_from_slice(key);
    let mut mac = mac.expect("a key of HMAC can have any length");
    mac.update(&session.0.to_be_bytes());
    mac
}

/// The password that Apache's servers give a session: the first 16 bytes of `java.util.Random`
/// seeded from its id. Source: `ZooKeeperServer.java` generatePasswd.
#[must_use]
pub fn apache_password(session: SessionId) -> Password {
    const MULTIPLIER: i64 = 0x5_DEEC_E66D;
    const MASK: i64 = (1 << 48) - 1;
    let mut seed = ((session.0 ^ SUPER_SECRET) ^ MULTIPLIER) & MASK;
    let mut bytes = [0; 16];
    for chunk in bytes.as_chunks_mut().0 {
        seed = seed.wrapping_mul(MULTIPLIER).wrapping_add(0xB) & MASK;
        // nextInt() is the upper 32 of the 48 bits; nextBytes() takes its bytes from the low end.
        let next = (seed >> 16) as u32;
        *chunk = next.to_le_bytes();
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: Key = [7; 32];
    const OTHER_KEY: Key = [8; 32];
    /// As the time and a counter make it.
    const RAW: SessionId = SessionId(0x01a2_3344_5566_0001);

    fn change(
        from: &SessionPasswords,
        mode: KeyingMode,
        sessions: &[SessionId],
    ) -> SessionPasswords {
        let sessions = sessions.iter().copied();
        let next = from.with_mode(mode, OTHER_KEY, sessions).unwrap();
        assert_eq!(SessionPasswords::decode(&next.encode()), next);
        next
    }

    fn keyed() -> SessionPasswords {
        let none = SessionPasswords::default();
        none.with_mode(KeyingMode::Keyed, KEY, []).unwrap()
    }

    #[test]
    fn passwords_are_those_of_java_without_a_key() {
        // From `new java.util.Random(id ^ 0xB3415C00L).nextBytes(new byte[16])` on Java 17.
        let golden = [
            (1, "054cc74a37327db215e702e20c73f005"),
            (0x100_0000_0000_0001, "054cc74a37327db215e702e20c73f005"),
            (72_069_400_348_402_501, "e7702c0c2452d662998db73ba0a4f013"),
            (-1, "20f62cb5648dc2d771471c8a2486a9ee"),
            (i64::MIN, "f22acd4a97e69d6d20a49bb638eadb38"),
            (i64::MAX, "20f62cb5648dc2d771471c8a2486a9ee"),
            (72_057_594_037_927_936, "f22acd4a97e69d6d20a49bb638eadb38"),
        ];
        for (id, expected) in golden {
            let password = SessionPasswords::default().password(SessionId(id));
            let hex: String = password.iter().map(|byte| format!("{byte:02x}")).collect();
            assert_eq!(hex, expected, "session {id:#x}");
            assert!(SessionPasswords::default().accepts(SessionId(id), &password));
        }
        let zero = SessionId(0);
        assert!(!SessionPasswords::default().accepts(zero, &apache_password(zero)));
    }

    #[test]
    fn a_keyed_password_cannot_be_computed_from_the_id() {
        let passwords = keyed();
        let session = passwords.mark(RAW, true);
        let password = passwords.password(session);
        assert!(passwords.accepts(session, &password));
        assert!(!passwords.accepts(session, &apache_password(session)));
        assert!(!passwords.accepts(SessionId(session.0 + 1), &password));
        let none = SessionPasswords::default();
        let with_other_key = none.with_mode(KeyingMode::Keyed, OTHER_KEY, []).unwrap();
        assert!(!with_other_key.accepts(session, &password));
        let kept = 0xff00_ffff_ffff_ffff_u64.cast_signed();
        assert_eq!(session.0 & kept, RAW.0 & kept);
        assert!(!format!("{passwords:?}").contains("7, 7"), "{passwords:?}");
    }

    #[test]
    fn no_change_of_the_mode_makes_a_password_invalid() {
        let mut passwords = SessionPasswords::default();
        // Each session with all passwords that its client may have.
        let mut clients: Vec<(SessionId, Vec<Password>)> = Vec::new();
        let modes = [KeyingMode::Waiting, KeyingMode::Keyed, KeyingMode::Apache, KeyingMode::Keyed];
        for (raw, mode) in (RAW.0..).zip(modes.into_iter().cycle().take(40)) {
            let sessions: Vec<_> = clients.iter().map(|(session, _)| *session).collect();
            passwords = change(&passwords, mode, &sessions);
            for leader_checks_keyed in [true, false] {
                let session = passwords.mark(SessionId(raw), leader_checks_keyed);
                clients.push((session, Vec::new()));
            }
            for (session, given) in &mut clients {
                // The client connects, or reconnects.
                given.push(passwords.password(*session));
                for password in given {
                    assert!(passwords.accepts(*session, password), "{session} {mode:?}");
                }
            }
        }
    }

    #[test]
    fn a_session_gets_a_password_for_apaches_servers_once_one_takes_part() {
        let passwords = keyed();
        let session = passwords.mark(RAW, true);
        assert_ne!(passwords.password(session), apache_password(session));
        let mixed = change(&passwords, KeyingMode::Apache, &[session]);
        assert_eq!(mixed.password(session), apache_password(session));
    }

    #[test]
    fn a_key_that_apaches_servers_have_stored_is_not_used_for_later_sessions() {
        let mixed = change(&keyed(), KeyingMode::Apache, &[]);
        let later = change(&mixed, KeyingMode::Keyed, &[]);
        let session = later.mark(RAW, true);
        let hash = keyed_hash(&KEY, session).finalize().into_bytes();
        let known: Password = std::array::from_fn(|at| hash[at]);
        assert!(!later.accepts(session, &known));
    }

    #[test]
    fn a_change_of_the_key_ends_no_session_and_makes_none_computable() {
        for is_shared in [false, true] {
            let before = SessionPasswords { is_shared, ..keyed() };
            let sessions = [true, false].map(|is_keyed| before.mark(RAW, is_keyed));
            let during = before.with_new_key(OTHER_KEY, sessions).unwrap();
            assert_eq!(during.with_new_key([9; 32], sessions), None);
            let after = during.without_former_keys();
            assert!(during.is_changing_key() && !after.is_changing_key());
            for session in sessions {
                let is_computable = before.is_computable(session);
                assert!(during.accepts(session, &before.password(session)));
                assert!(after.accepts(session, &during.password(session)));
                assert_eq!(after.accepts(session, &before.password(session)), is_computable);
                assert_eq!(
                    [&during, &after].map(|it| it.is_computable(session)),
                    [is_computable; 2]
                );
            }
        }
    }

    #[test]
    fn without_a_free_generation_the_mode_stays() {
        let all = GENERATIONS.map(|number| SessionId(i64::from(number) << GENERATION_SHIFT));
        let none = SessionPasswords::default();
        assert_eq!(none.with_mode(KeyingMode::Keyed, KEY, all), None);
    }

    #[test]
    fn keyed_passwords_begin_when_no_upgrade_can_be_undone_and_end_with_another_server() {
        use KeyingMode::{Apache, Keyed, Waiting};
        use PasswordSupport::{AllCheckKeyed, SomeAreMissing, SomeNeedApache};
        for (mode, members, unchanged_ms, expected) in [
            (Apache, SomeAreMissing, 900, Apache),
            (Apache, AllCheckKeyed, 900, Waiting),
            (Waiting, AllCheckKeyed, 99, Waiting),
            (Waiting, SomeAreMissing, 100, Waiting),
            (Waiting, AllCheckKeyed, 100, Keyed),
            (Keyed, SomeAreMissing, 0, Keyed),
            (Keyed, SomeNeedApache, 0, Apache),
            (Waiting, SomeNeedApache, 900, Apache),
        ] {
            let next = mode.next(members, unchanged_ms, 100);
            assert_eq!(next, expected, "{mode:?}, {members:?}, {unchanged_ms} ms");
        }
        assert_eq!(Apache.next(AllCheckKeyed, 0, 0), Keyed);
    }

    #[test]
    fn keys_that_cannot_be_read_do_not_make_a_keyed_session_computable() {
        let (session, stored) = (keyed().mark(RAW, true), keyed().encode());
        let of_other_format = [&[9], &stored[1..]].concat();
        let of_other_mode = [&[FORMAT, 9], &stored[2..]].concat();
        for data in [&of_other_format[..], &of_other_mode, &stored[..20], &[]] {
            let passwords = SessionPasswords::decode(data);
            assert!(passwords.is_unreadable(), "{data:?}");
            assert!(!passwords.accepts(session, &apache_password(session)), "{data:?}");
        }
    }
}
