//! When a member answers a session of 10 s, and when that ends.

use super::*;

const TIMEOUT_MS: u64 = 10_000;

/// Three members, and a client of a follower.
fn with_client(seed: u64, interval_ms: u64) -> Simulation {
    let mut sim = Simulation::new(Params { delay_ms: (40, 40), ..Params::reliable(3, 0) }, seed);
    sim.sessions.add_client(0, TIMEOUT_MS, interval_ms);
    sim.start_all_and_converge();
    sim.sessions.clients[0].member = sim.followers()[0];
    sim.run_clients();
    sim.expect_within(TIMEOUT_MS, |sim| sim.sessions.answers == 2);
    sim
}

/// The time from the client's last answered packet until the end of its session.
fn expiry_ms(sim: &mut Simulation) -> u64 {
    sim.sessions.clients[0].is_dead = true;
    sim.expect_within(3 * TIMEOUT_MS, |sim| sim.sessions.clients[0].ended_at.is_some());
    sim.now - sim.sessions.clients[0].renewed_at.unwrap()
}

#[test]
fn a_quiet_client_waits_for_no_other_member_even_after_an_election() {
    let mut sim = with_client(600, 4_000);
    sim.sessions.clients[0].longest_wait_ms = 0;
    sim.run_for(20_100);
    sim.crash_process(sim.leader());
    sim.run_for(20_000);
    assert_eq!((sim.sessions.answers, sim.sessions.clients[0].longest_wait_ms), (12, 0));
}

#[test]
fn a_member_that_is_cut_off_answers_for_three_seconds_at_most() {
    let mut sim = with_client(601, 100);
    let cut_at = sim.now;
    sim.isolate(sim.sessions.clients[0].member);
    sim.run_for(5_000);
    let answered_ms = sim.sessions.clients[0].renewed_at.unwrap() - cut_at;
    assert!((2_000..3_000).contains(&answered_ms), "{answered_ms}");
    assert!(expiry_ms(&mut sim) < TIMEOUT_MS + 1_000);
}

#[test]
fn an_election_adds_no_lease_to_the_timeout_if_the_clients_member_stays() {
    for after_ms in [0, 1_000, 3_000, 8_000] {
        let mut sim = with_client(602, 3_000);
        sim.sessions.clients[0].is_dead = true;
        sim.run_for(after_ms);
        sim.crash_process(sim.leader());
        let expiry_ms = expiry_ms(&mut sim);
        assert!(expiry_ms < TIMEOUT_MS + 2_500, "{expiry_ms} after {after_ms}");
    }
}

#[test]
fn a_member_that_fails_after_its_client_adds_at_most_a_third_of_the_timeout() {
    for after_ms in [0, 3_000, 8_000] {
        let mut sim = with_client(603, 3_000);
        sim.sessions.clients[0].is_dead = true;
        sim.run_for(after_ms);
        sim.crash_machine(sim.sessions.clients[0].member);
        let expiry_ms = expiry_ms(&mut sim);
        assert!(expiry_ms < TIMEOUT_MS + 4_000 + after_ms.min(TIMEOUT_MS / 3), "{expiry_ms}");
    }
}
