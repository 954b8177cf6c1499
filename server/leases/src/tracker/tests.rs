use super::*;
use crate::drift::{CLOCK_DRIFT_PERCENT_MAX, at_most_ms};
use std::num::NonZeroU64;

/// Makes buckets of one millisecond.
const TICK_MS: i32 = 8;
const LEASE_MS: i64 = 10_000;
const SESSION: SessionId = SessionId(1);
/// A timeout of 4,000 ms with the allowance for drift.
const TIMEOUT_MS: i64 = 4_041;

/// A tracker with a session that was created at 0.
fn tracker() -> SessionTracker {
    let mut tracker = SessionTracker::new(TICK_MS);
    tracker.add(SESSION, 4000, 0);
    tracker
}

/// A learner's answer to the ping that was sent at `ping_ms`.
fn answer(learner: u64, ping_ms: i64) -> Report {
    Report {
        from: Reporter::Link { conn: learner, observer: None },
        until_ms: ping_ms,
        lease_end_ms: ping_ms + LEASE_MS,
    }
}

fn active(session: SessionId, timeout_ms: i32) -> ActiveSession {
    ActiveSession { session, timeout_ms, silent_ms: 0 }
}

#[track_caller]
fn assert_expires_at(tracker: &mut SessionTracker, at_ms: i64) {
    assert_eq!(tracker.expired(at_ms - 1), []);
    assert_eq!(tracker.expired(at_ms), [SESSION]);
}

#[test]
fn converted_time_spans_allow_for_the_drift_of_clocks() {
    for ms in [0, 1, 99, 100, 101, 4_000, 3_600_000] {
        assert!(at_least_ms(ms) * 100 > ms * (100 + CLOCK_DRIFT_PERCENT_MAX));
        assert!(at_most_ms(ms) * (100 + CLOCK_DRIFT_PERCENT_MAX) < ms * 100);
    }
}

#[test]
fn a_silent_session_expires_once_and_a_touched_one_lives() {
    let mut tracker = tracker();
    assert!(tracker.add(SessionId(2), 4000, 0));
    assert!(!tracker.add(SessionId(2), 4000, 0));
    assert_eq!(tracker.next_check_ms(), Some(TIMEOUT_MS));
    assert!(tracker.touch(SessionId(2), 4000, 3000));
    assert_expires_at(&mut tracker, TIMEOUT_MS);
    assert_eq!(tracker.expired(TIMEOUT_MS), []);
    assert!(tracker.close_if_expired(SESSION, TIMEOUT_MS));
    assert!(!tracker.close_if_expired(SESSION, TIMEOUT_MS), "once");
    assert!(!tracker.touch(SESSION, 4000, TIMEOUT_MS), "it is closing");
    assert_eq!(tracker.check(SESSION, ServerId(1), Zxid(1)), SessionCheck::Expired);
    assert_eq!(tracker.expired(60_000), [SessionId(2)]);
    tracker.remove(SESSION);
    tracker.remove(SessionId(2));
    assert!(tracker.is_empty());
    assert_eq!(tracker.next_check_ms(), None);
}

#[test]
fn a_session_that_comes_back_before_its_end_is_proposed_lives_on() {
    let mut tracker = tracker();
    assert_expires_at(&mut tracker, TIMEOUT_MS);
    assert!(tracker.touch(SESSION, 4000, 4500));
    assert!(!tracker.close_if_expired(SESSION, 5000));
    assert_expires_at(&mut tracker, 4500 + TIMEOUT_MS);
}

#[test]
fn a_session_expires_once_all_its_members_have_reported_its_timeout() {
    let mut tracker = tracker();
    for learner in 1..=3 {
        tracker.report(answer(learner, 900), &[active(SESSION, 4000)], 1000);
    }
    for learner in 1..=3 {
        tracker.report(answer(learner, 999 + TIMEOUT_MS), &[], 6000);
    }
    for (learner, now_ms) in [(3, 7000), (2, 7001), (1, 7002)] {
        assert_eq!(tracker.expired(now_ms), []);
        tracker.report(answer(learner, 1000 + TIMEOUT_MS), &[], now_ms);
    }
    assert_eq!(tracker.expired(7003), [SESSION]);
}

#[test]
fn a_session_of_a_lost_member_expires_a_timeout_after_its_lease_however_late_the_report_was() {
    for arrived_ms in [1_001, 9_000, 14_000] {
        let mut tracker = tracker();
        tracker.report(answer(1, 1000), &[active(SESSION, 4000)], arrived_ms);
        // The same member, on a new connection.
        tracker.report(answer(2, 15_000), &[], 15_000);
        assert_expires_at(&mut tracker, 1000 + LEASE_MS + TIMEOUT_MS);
    }
}

#[test]
fn unknown_and_closing_sessions_get_no_lease() {
    let mut tracker = tracker();
    let touched = [active(SESSION, 4000), active(SessionId(2), 4000)];
    assert_eq!(tracker.report(answer(1, 0), &touched, 0), [SessionId(2)]);
    tracker.set_closing(SESSION);
    assert_eq!(tracker.report(answer(1, 0), &touched, 0), [SESSION, SessionId(2)]);
}

#[test]
fn only_a_revalidation_shortens_a_timeout() {
    let mut tracker = tracker();
    tracker.touch(SESSION, 30_000, 1000);
    tracker.report(answer(1, 1000), &[active(SESSION, 4000)], 1100);
    tracker.report(answer(2, 1000), &[active(SESSION, 30_000)], 1100);
    assert_eq!(tracker.expired(20_000), []);
    assert_eq!(tracker.timeout_ms(SESSION), Some(30_000));
    tracker.touch(SESSION, 4000, 20_000);
    assert_expires_at(&mut tracker, 20_000 + TIMEOUT_MS);
}

#[test]
fn a_lease_counts_from_the_last_packet_and_not_from_its_report() {
    let mut tracker = tracker();
    let held = ActiveSession { silent_ms: 3000, ..active(SESSION, 4000) };
    tracker.report(answer(1, 4000), &[held], 4000);
    assert_eq!(tracker.summary(SESSION), Some(Summary { end_ms: 1000 + LEASE_MS, holder: None }));

    tracker.report(answer(1, 1000 + TIMEOUT_MS), &[], 1000 + TIMEOUT_MS);
    assert_expires_at(&mut tracker, 1000 + TIMEOUT_MS);
}

#[test]
fn an_inherited_lease_can_turn_out_to_have_ended_earlier() {
    let mut tracker = SessionTracker::new(TICK_MS);
    tracker.inherit(SESSION, 4000, LEASE_MS);
    let last = Summary { end_ms: -1000, holder: None };
    tracker.shorten_inherited(SESSION, last, 0);
    assert_eq!(tracker.summary(SESSION), Some(last));
    assert_expires_at(&mut tracker, TIMEOUT_MS - 1000);
}

#[test]
fn a_move_names_the_former_member_and_the_last_transaction_that_it_must_wait_for() {
    let (mut tracker, [one, two]) = (tracker(), [1, 2].map(ServerId));
    let former = |owner, zxid| Some(FormerConnection { owner, last_zxid: Zxid(zxid) });
    tracker.add_held(SESSION, one);
    tracker.add_held(SESSION, two);
    assert_eq!(tracker.check(SESSION, one, Zxid(5)), SessionCheck::Ok);
    assert_eq!(tracker.move_to(SESSION, two, Zxid(6)), former(Some(one), 5));
    assert_eq!(tracker.move_to(SESSION, one, Zxid(7)), former(Some(two), 6));

    tracker.complete_move(SESSION, Zxid(7));
    assert_eq!(tracker.move_to(SESSION, two, Zxid(8)), former(Some(one), 0));
}

#[test]
fn a_session_that_has_moved_is_refused_at_its_old_member() {
    let mut tracker = SessionTracker::new(TICK_MS);
    assert_eq!(tracker.check(SessionId(1), ServerId(1), Zxid(1)), SessionCheck::Expired);
    tracker.add(SessionId(1), 4000, 0);
    assert_eq!(tracker.check(SessionId(1), ServerId(1), Zxid(1)), SessionCheck::Ok);
    assert!(tracker.move_to(SessionId(1), ServerId(2), Zxid(2)).is_some());
    assert_eq!(tracker.check(SessionId(1), ServerId(1), Zxid(1)), SessionCheck::Moved);
    assert_eq!(tracker.check(SessionId(1), ServerId(2), Zxid(1)), SessionCheck::Ok);
    tracker.set_closing(SessionId(1));
    assert!(tracker.move_to(SessionId(1), ServerId(1), Zxid(3)).is_none());
    assert_eq!(tracker.expired(60_000), []);
}

/// The client may miss the answer, and return to the previous leader.
#[test]
fn a_revalidation_does_not_shorten_the_wait_for_the_previous_leader() {
    let mut tracker = SessionTracker::new(TICK_MS);
    tracker.inherit(SESSION, 4000, LEASE_MS);
    assert!(tracker.touch(SESSION, 4000, 100));
    assert_expires_at(&mut tracker, LEASE_MS + TIMEOUT_MS);
}

#[test]
fn a_paused_members_report_counts_for_a_packet_that_it_answered_under_its_last_lease() {
    let mut tracker = tracker();
    tracker.report(answer(1, 0), &[active(SESSION, 4000)], 0);

    // It answered a packet at 9,000, and now answers the pings that have waited since.
    let now_ms = 9_000 + LEASE_MS + 2_000;
    let late = ActiveSession { silent_ms: (now_ms - 9_000) as i32, ..active(SESSION, 30_000) };
    tracker.report(answer(1, 9_100), &[late], now_ms);
    let due_ms = 9_000 + at_least_ms(30_000);
    assert_eq!(Vec::from_iter(tracker.expiries()), [(SESSION, due_ms)]);
}

const PROCESS: ProcessId = ProcessId(NonZeroU64::MIN);

fn answer_of_process(ping_ms: i64) -> Report {
    Report { from: Reporter::Process(PROCESS), ..answer(0, ping_ms) }
}

#[test]
fn a_lease_that_spans_a_ping_ends_with_that_of_its_member() {
    for (last_report_ms, end_ms) in [(0, LEASE_MS), (500, LEASE_MS + 500), (3000, LEASE_MS + 1333)]
    {
        let mut tracker = tracker();
        tracker.report(answer_of_process(0), &[active(SESSION, 4000)], 0);
        tracker.report(answer_of_process(last_report_ms), &[], last_report_ms);
        assert_expires_at(&mut tracker, end_ms + TIMEOUT_MS);
    }
}

#[test]
fn the_holder_of_an_inherited_lease_can_report_that_it_was_not_used() {
    for (has_reported, end_ms) in [(true, -1000), (false, 2000)] {
        let mut tracker = SessionTracker::new(TICK_MS);
        tracker.inherit(SESSION, 4000, LEASE_MS);
        tracker.shorten_inherited(
            SESSION,
            Summary { end_ms: 2000, holder: Some((PROCESS, -1000)) },
            0,
        );
        if has_reported {
            tracker.report(answer_of_process(TIMEOUT_MS - 1000), &[], TIMEOUT_MS - 1000);
        }
        assert_expires_at(&mut tracker, end_ms + TIMEOUT_MS);
    }
}
