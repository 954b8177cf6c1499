//! What a real KDC and real clients do not send. `server/tests/security/kerberos.rs` has the rest.

use crate::acceptor::{FLAG_INVALID, FLAG_TRANSITED_CHECKED};
use crate::exchange::{NO_LAYER, wrap};
use crate::key::Usage;
use crate::replay::ENTRIES_MAX;
use crate::testing::{self, Client, initial_token, keytab, session_key};
use crate::{Keytab, KeytabError, Naming, Principal, Refusal, ReplayCache, Rules};

const NOW: i64 = 1_800_000_000;
const NO_PROOF: &str = "no proof that the client owns the ticket of alice@R";

fn alice() -> Client<'static> {
    Client::new(&["alice"], NOW)
}

/// The identity, or the cause of the refusal.
fn log_in(tokens: &[Vec<u8>]) -> String {
    testing::log_in(&Naming::default(), NOW, tokens)
        .map_or_else(|refusal| refusal.to_string(), Option::unwrap)
}

#[test]
fn times_flags_and_names_decide_whether_a_ticket_is_valid() {
    let odd = "the client uses a principal of another form";
    for (client, expected) in [
        (Client { time_s: NOW - 300, end_s: NOW - 300, ..alice() }, "alice@R"),
        (Client { time_s: NOW + 300, start_s: NOW + 300, ..alice() }, "alice@R"),
        (Client { time_s: NOW - 301, ..alice() }, "clock skew"),
        (Client { time_s: NOW + 301, ..alice() }, "clock skew"),
        (Client { end_s: NOW - 301, ..alice() }, "expired"),
        (Client { start_s: NOW + 301, ..alice() }, "postdated"),
        (Client { flags: FLAG_INVALID, ..alice() }, "postdated"),
        (Client { transited: "B", ..alice() }, "untrusted path"),
        (Client { realm: "A.B.R", transited: "B.R", ..alice() }, "alice@A.B.R"),
        (Client { realm: "A.B.R", transited: "C.R", ..alice() }, "untrusted path"),
        (Client { transited: "B", flags: FLAG_TRANSITED_CHECKED, ..alice() }, "alice@R"),
        (Client { pac_bytes: 160 << 10, ..alice() }, "the client uses a token above"),
        (Client::new(&["WELLKNOWN", "ANONYMOUS"], NOW), "the client uses an anonymous"),
        (Client::new(&["hbase", "host"], NOW), "hbase/host@R"),
        (Client::new(&["hbase/host"], NOW), odd),
        (Client::new(&["alice@B"], NOW), odd),
        (Client::new(&["a\nb"], NOW), odd),
        (Client::new(&["a", "b", "c"], NOW), odd),
        (Client::new(&["a", ""], NOW), odd),
    ] {
        let found = log_in(&client.tokens());
        assert!(found.starts_with(expected), "{found}, and not {expected}");
    }
}

#[test]
fn the_authenticator_must_be_intact_and_name_the_client_of_the_ticket() {
    let ([ticket, _], [_, of_bob]) = (alice().parts(), Client::new(&["bob"], NOW).parts());
    assert_eq!(log_in(&[initial_token(&ticket, &of_bob).unwrap()]), NO_PROOF);
    let mut tokens = alice().tokens();
    *tokens[0].last_mut().unwrap() ^= 1;
    assert_eq!(log_in(&tokens), NO_PROOF);
}

#[test]
fn the_last_token_proves_the_key_and_cannot_choose_an_identity() {
    let [first, last] = alice().tokens();
    let finish = |last| log_in(&[first.clone(), last]);
    let wrapped = |usage, data: &[u8]| wrap(&session_key(), usage, 0, 0, data).unwrap();
    assert_eq!(finish(wrapped(Usage::InitiatorSeal, b"\x01\0\0\0super")), "alice@R");
    assert!(finish(wrapped(Usage::InitiatorSeal, &[4, 0, 0, 0])).contains("security layer"));
    assert_eq!(finish(wrapped(Usage::AcceptorSeal, &NO_LAYER)), NO_PROOF);
    for length in 0..last.len() {
        assert_eq!(finish(last[..length].to_vec()), NO_PROOF);
    }
    let mut rotated = last;
    rotated[7] = 28;
    rotated[16..].rotate_right(28 % 16);
    assert_eq!(finish(rotated), "alice@R");

    let header = [[5, 4, 2, 0xff, 0, 1, 0, 0], [0; 8]].concat();
    let plain = [&NO_LAYER[..], &[0xff], &header].concat();
    let sealed = session_key().encrypt(Usage::InitiatorSeal, &[0; 16], &plain).unwrap();
    let sealed = &sealed[sealed.len() - (16 + plain.len() + 12)..];
    assert_eq!(finish([&header, sealed].concat()), "alice@R");
}

#[test]
fn a_mutual_login_needs_the_key_that_this_server_has_chosen() {
    let [first, _] = Client { is_mutual: true, ..alice() }.tokens();
    for (random, expected) in [([0; 32], "alice@R"), ([2; 32], NO_PROOF)] {
        let last = wrap(&session_key().with_bytes(&random), Usage::InitiatorSeal, 4, 0, &NO_LAYER);
        assert_eq!(log_in(&[first.clone(), Vec::new(), last.unwrap()]), expected);
    }
}

#[test]
fn a_flood_of_logins_allows_no_replay_and_locks_nobody_out() {
    let cache = ReplayCache::default();
    let insert = |client, time_us| cache.insert(client, (time_us, [0; 8]), 0);
    insert("alice", 2).unwrap();
    let flood = 0..2 * ENTRIES_MAX as i64;
    assert!(flood.clone().all(|time_us| insert("mallory", time_us).is_ok()));
    assert!(flood.clone().all(|time_us| insert("mallory", time_us).is_err()));
    assert_eq!(insert("mallory", 0), Err(Refusal::ReplayCacheFull("mallory".into())));
    assert_eq!(insert("alice", 2), Err(Refusal::Replay("alice".into())));
    assert_eq!((insert("alice", 1), insert("bob", 1)), (Ok(()), Ok(())));
}

#[test]
fn the_replay_cache_is_bounded_for_many_principals_and_recovers() {
    let cache = ReplayCache::default();
    let insert =
        |client: usize, time_us| cache.insert(&client.to_string(), (time_us, [0; 8]), time_us);
    assert_eq!((0..=ENTRIES_MAX).find(|client| insert(*client, 0).is_err()), Some(ENTRIES_MAX));
    assert_eq!(insert(ENTRIES_MAX, 120_000_000), Ok(()));
}

#[test]
fn a_keytab_may_have_holes_and_long_versions_but_must_be_complete() {
    let short = keytab();
    let mut long = [&short[2..], &[0, 0, 1, 7]].concat();
    long[3] += 4;
    let file = [&short[..], &(-3_i32).to_be_bytes(), &[9; 3], &long].concat();
    for principal in ["*", "zk", "zk@R"] {
        let entries = Keytab::parse(&file, principal).unwrap().entries;
        assert!(entries.iter().map(|entry| entry.version).eq([7, 263]));
    }
    assert_eq!(Keytab::parse(&file, "zk@B").unwrap_err(), KeytabError::NoKey("zk@B".into()));
    assert!((0..short.len()).all(|length| Keytab::parse(&short[..length], "*").is_err()));
}

#[test]
fn a_ticket_for_an_alias_with_the_same_key_is_accepted() {
    let mut tokens = alice().tokens();
    let name = tokens[0].windows(2).position(|window| window == b"zk").unwrap();
    tokens[0][name] = b'a';
    assert_eq!(log_in(&tokens), "alice@R");
}

#[test]
fn a_keytab_of_two_realms_gives_no_default_realm() {
    let mut keytab = Keytab::parse(&[&keytab()[..], &keytab()[2..]].concat(), "*").unwrap();
    assert_eq!(keytab.realm(), Some("R"));
    keytab.entries[1].principal.realm = "B".into();
    assert_eq!(keytab.realm(), None);
}

#[test]
fn only_a_rule_shortens_a_principal_of_another_realm() {
    let client = Principal::new(&[b"hbase", b"host"], b"A.B").unwrap();
    for (rules, expected) in [
        ("DEFAULT", "hbase/host@A.B"),
        (r"DEFAULT RULE:[2:$1@$0](.*@\QA.B\E$)s/@\QA.B\E$//", "hbase"),
        (r"RULE:[2:$0](\Q...\E) RULE:[2:$1](h|base) RULE:[1:one] RULE:[2:$2]", "host"),
        ("RULE:[2:$1@$0] RULE:[2:$1]", "hbase/host@A.B"),
    ] {
        let rules = rules.parse().unwrap();
        let naming = Naming { rules, default_realm: None, removes_host: true, removes_realm: true };
        assert_eq!(naming.identity(&client, Some("R")), expected);
    }
}

#[test]
fn a_rule_that_cannot_work_is_an_error() {
    for rules in
        ["default", "RULE:[1:$2]", "RULE:[1:$1]/L", "RULE:[1:$1]s/a/$1/", "RULE:[1:$1]s/(?=a)//"]
    {
        assert!(rules.parse::<Rules>().is_err(), "{rules}");
    }
}
