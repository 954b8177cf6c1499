use super::*;
use zk_protocol::txn::SessionCheck;

const TICK_MS: i32 = 1000;

#[test]
fn a_server_id_is_the_top_byte_of_its_session_ids() {
    let first = first_session_id(ServerId(3), 1_700_000_000_123);
    assert_eq!(first.0 >> 56, 3);
    assert_eq!(first.0 & 0xffff, 0);
    let later = first_session_id(ServerId(3), 1_700_000_000_124);
    assert_eq!(later.0 - first.0, 1 << 16);
    assert_eq!(first_session_id(ServerId(-128), 0).0, CONTAINER_OWNER.0 + 1);
}

#[test]
fn a_silent_session_expires_once_and_a_touched_one_lives() {
    let mut tracker = SessionTracker::new(TICK_MS);
    assert!(tracker.add(SessionId(1), 4000, 0));
    assert!(tracker.add(SessionId(2), 4000, 0));
    assert!(!tracker.add(SessionId(2), 4000, 0));
    assert_eq!(tracker.next_check_ms(), Some(4000));
    assert_eq!(tracker.expired(3999), []);
    assert!(tracker.touch(SessionId(2), 4000, 3000));
    assert_eq!(tracker.expired(4000), [SessionId(1)]);
    assert_eq!(tracker.expired(4000), []);
    assert!(tracker.close_if_expired(SessionId(1), 4000));
    assert!(!tracker.close_if_expired(SessionId(1), 4000), "once");
    assert!(!tracker.touch(SessionId(1), 4000, 4000), "it is closing");
    assert_eq!(tracker.check(SessionId(1), ServerId(1)), SessionCheck::Expired);
    assert_eq!(tracker.expired(60_000), [SessionId(2)]);
    tracker.remove(SessionId(1));
    tracker.remove(SessionId(2));
    assert!(tracker.is_empty());
    assert_eq!(tracker.next_check_ms(), None);
}

#[test]
fn a_session_that_comes_back_before_its_end_is_proposed_lives_on() {
    let mut tracker = SessionTracker::new(TICK_MS);
    let session = SessionId(1);
    tracker.add(session, 4000, 0);
    assert_eq!(tracker.expired(4000), [session]);
    assert!(tracker.touch(session, 4000, 4500));
    assert!(!tracker.close_if_expired(session, 5000));
    assert_eq!(tracker.expired(8499), []);
    assert_eq!(tracker.expired(8500), [session]);
}

#[test]
fn a_session_expires_only_after_its_member_has_reported_all_activity() {
    let mut tracker = SessionTracker::new(TICK_MS);
    let (session, member) = (SessionId(1), ServerId(2));
    tracker.add(session, 4000, 0);
    tracker.set_owner(session, member);
    assert_eq!(tracker.expired(4000), [], "it has reported nothing");
    tracker.report(member, 3900, [], 4100);
    assert_eq!(tracker.expired(4125), [], "3950 is not reported yet");
    tracker.report(member, 4400, [(session, 4000)], 4600);
    assert_eq!(tracker.expired(8599), []);
    tracker.report(member, 8700, [], 8800);
    assert_eq!(tracker.expired(8800), [session]);
}

#[test]
fn a_late_report_of_its_former_member_does_not_shorten_a_session() {
    let mut tracker = SessionTracker::new(TICK_MS);
    let (session, old, new) = (SessionId(1), ServerId(1), ServerId(2));
    tracker.add(session, 4000, 0);
    tracker.set_owner(session, old);
    tracker.touch(session, 30_000, 1000);
    tracker.set_owner(session, new);
    tracker.report(old, 1000, [(session, 4000)], 1100);
    tracker.report(new, 20_000, [], 20_000);
    assert_eq!(tracker.expired(20_000), []);
    assert_eq!(tracker.timeout_ms(session), Some(30_000));
    // One that became shorter holds at once.
    tracker.touch(session, 4000, 20_000);
    tracker.report(old, 24_000, [], 24_000);
    tracker.report(new, 24_000, [], 24_000);
    assert_eq!(tracker.expired(24_000), [session]);
}

#[test]
fn sessions_of_a_lost_member_have_a_full_timeout_after_its_loss() {
    for has_late_revalidation in [false, true] {
        let mut tracker = SessionTracker::new(TICK_MS);
        let (session, member) = (SessionId(1), ServerId(2));
        tracker.add(session, 4000, 0);
        tracker.set_owner(session, member);
        tracker.report(member, 3000, [], 3000);
        tracker.extend_sessions_of_lost_member(member, 3500);
        if has_late_revalidation {
            tracker.touch(session, 4000, 3600);
        }
        assert_eq!(tracker.expired(3500 + LOST_MEMBER_GRACE_MS + 3999), []);
        assert_eq!(tracker.expired(3500 + LOST_MEMBER_GRACE_MS + 4000), [session]);
    }
}

#[test]
fn late_messages_do_not_shorten_the_sessions_of_a_lagging_observer() {
    let session = SessionId(1);
    let (mut relay, mut tracker) = (ObserverSessions::default(), SessionTracker::new(TICK_MS));
    tracker.add(session, 4000, 0);
    relay.add_session('a', session, 4000);
    relay.remove_observer('a', 10_000);
    relay.add_session('b', session, 4000);
    relay.report('b', 0, vec![(session, 4000)]);
    relay.remove_observer('b', 0);
    tracker.report(ServerId(2), 0, relay.take_report().1, 0);
    tracker.touch(session, 4000, 100);
    assert_eq!(tracker.expired(13_999 + LOST_MEMBER_GRACE_MS), []);
    assert_eq!(tracker.expired(14_000 + LOST_MEMBER_GRACE_MS), [session]);
}

#[test]
fn a_session_that_has_moved_is_refused_at_its_old_member() {
    let mut tracker = SessionTracker::new(TICK_MS);
    assert_eq!(tracker.check(SessionId(1), ServerId(1)), SessionCheck::Expired);
    tracker.add(SessionId(1), 4000, 0);
    assert_eq!(tracker.check(SessionId(1), ServerId(1)), SessionCheck::Ok);
    assert!(tracker.set_owner(SessionId(1), ServerId(2)));
    assert_eq!(tracker.check(SessionId(1), ServerId(1)), SessionCheck::Moved);
    assert_eq!(tracker.check(SessionId(1), ServerId(2)), SessionCheck::Ok);
    tracker.set_closing(SessionId(1));
    assert!(!tracker.set_owner(SessionId(1), ServerId(1)));
    assert_eq!(tracker.expired(60_000), []);
}

#[test]
fn all_clients_of_a_lost_observer_are_reported() {
    let mut relay = ObserverSessions::default();
    relay.set_last_ping(10);
    assert_eq!(relay.take_report(), (10, vec![]));
    relay.add_session('a', SessionId(1), 4000);
    relay.set_last_ping(15);
    assert_eq!(relay.take_report(), (10, vec![]), "it has reported nothing");
    relay.report('a', 10, vec![(SessionId(1), 4000)]);
    relay.report('b', 10, vec![]);
    assert_eq!(relay.take_report(), (10, vec![(SessionId(1), 4000)]));
    relay.set_last_ping(20);
    assert_eq!(relay.take_report(), (10, vec![]), "it has not answered yet");
    relay.remove_observer('a', 0);
    let timeout_ms = 4000 + i32::try_from(LOST_MEMBER_GRACE_MS).unwrap();
    assert_eq!(relay.take_report(), (20, vec![(SessionId(1), timeout_ms)]));
}

#[test]
fn a_late_report_of_its_former_observer_does_not_move_a_session_back() {
    let mut relay = ObserverSessions::default();
    relay.add_session('a', SessionId(1), 4000);
    relay.add_session('b', SessionId(1), 4000);
    relay.report('a', 10, vec![(SessionId(1), 4000)]);
    relay.take_report();
    relay.remove_observer('b', 0);
    assert_eq!(relay.take_report().1.len(), 1);
}

/// The client may miss the answer, and return to the previous leader.
#[test]
fn a_revalidation_does_not_shorten_the_wait_for_the_previous_leader() {
    let mut tracker = SessionTracker::new(2000);
    tracker.add(SessionId(1), 4000, 10_000);
    assert!(tracker.touch(SessionId(1), 4000, 100));
    assert_eq!(tracker.expired(13_999), []);
    assert_eq!(tracker.expired(14_000), [SessionId(1)]);
}
