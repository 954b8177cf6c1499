//! `zabra leave`: members that stop only when their ensemble does not need them.

use crate::ensemble::clients::start_writer;
use crate::ensemble::tls::{STORES, write_stores};
use crate::ensemble::{configure, use_own_addresses};
use harness::pki::Authority;
use harness::{Ensemble, PATIENCE, Server, free_ports, wait_until};
use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Starts three members whose AdminServers have the same port at different addresses, as in pods.
fn start_three() -> Ensemble {
    let admin_port = free_ports(1)[0];
    let mut ensemble = configure("SSS", &format!("admin.serverPort={admin_port}\n"));
    use_own_addresses(&ensemble);
    ensemble.start_all().unwrap();
    ensemble
}

/// Runs `zabra leave`, as a pod does before its server receives SIGTERM.
fn leave(member: &Server, at_least: u32, at_most: u32) -> Child {
    leave_command(member, at_least, at_most).stdout(Stdio::null()).spawn().unwrap()
}

fn leave_command(member: &Server, at_least: u32, at_most: u32) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_zabra"));
    command
        .arg("leave")
        .arg(member.dir.join("zoo.cfg"))
        .args(["--at-least", &at_least.to_string()])
        .args(["--at-most", &at_most.to_string()])
        .stdin(Stdio::null());
    command
}

/// Runs `zabra ready`. The error is the reason why the member is not ready.
fn readiness(member: &Server) -> Result<(), String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_zabra"));
    let output = command.arg("ready").arg(member.dir.join("zoo.cfg")).output().unwrap();
    if output.status.success() { Ok(()) } else { Err(String::from_utf8(output.stdout).unwrap()) }
}

fn has_ended(leave: &mut Child) -> bool {
    let status = leave.try_wait().unwrap();
    assert!(status.is_none_or(|status| status.success()), "{status:?}");
    status.is_some()
}

fn wait_for_end(leave: &mut Child) {
    wait_until("the end of `leave`", PATIENCE, || has_ended(leave)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_members_stopped_at_once_the_second_waits_until_the_first_has_restarted() {
    let mut ensemble = start_three();
    let writer = start_writer(&ensemble);
    for leader_stops_first in [true, false] {
        let leader = ensemble.leader().unwrap();
        let follower = (leader + 1) % 3;
        let [first, second] =
            if leader_stops_first { [leader, follower] } else { [follower, leader] };
        for member in &ensemble.members {
            // The messages below must be of this round.
            fs::write(member.dir.join("log.txt"), "").unwrap();
        }
        let mut first_leave = leave(&ensemble.members[first], 1, 60);
        wait_until("permission for the first", PATIENCE, || {
            ensemble.members[first].log().contains("may stop")
        })
        .unwrap();
        let mut second_leave = leave(&ensemble.members[second], 1, 60);
        wait_for_end(&mut first_leave);
        ensemble.members[first].terminate().unwrap();
        wait_until("refusal for the second", PATIENCE, || {
            assert!(!has_ended(&mut second_leave), "the second did not wait");
            let log = ensemble.members[second].log();
            log.contains("must keep running")
        })
        .unwrap();
        assert!(!has_ended(&mut second_leave), "the second did not wait");
        ensemble.members[first].start().unwrap();
        wait_for_end(&mut second_leave);
        ensemble.members[first].wait_until_it_serves().unwrap();
        ensemble.members[second].terminate().unwrap();
        ensemble.start_all().unwrap();
    }
    writer.stop_and_check(&ensemble).unwrap();
}

#[test]
fn a_member_that_may_stop_serves_but_is_not_ready_and_one_that_must_keep_running_is_ready() {
    let ensemble = start_three();
    let leader = ensemble.leader().unwrap();
    let [first, second] = [1, 2].map(|offset| &ensemble.members[(leader + offset) % 3]);
    wait_until("both followers to be in sync", PATIENCE, || {
        ensemble.members[leader].metric("zk_synced_followers") == Ok(2)
    })
    .unwrap();
    wait_for_end(&mut leave(first, 0, 60));
    let reason = readiness(first).unwrap_err();
    assert!(reason.starts_with("about to stop"), "{reason}");
    assert_eq!(first.mode().as_deref(), Some("follower"));
    wait_for_end(&mut leave(second, 0, 0));
    assert!(second.log().contains("must keep running"));
    assert_eq!(readiness(second), Ok(()));
}

#[test]
fn a_follower_waits_until_a_silent_leader_is_replaced() {
    let config = format!("admin.serverPort={}\ntickTime=1000\nsyncLimit=6\n", free_ports(1)[0]);
    let mut ensemble = configure("SSS", &config);
    use_own_addresses(&ensemble);
    ensemble.start_all().unwrap();
    let leader = ensemble.leader().unwrap();
    ensemble.members[leader].pause().unwrap();
    let follower = &ensemble.members[(leader + 1) % 3];
    let mut leave = leave(follower, 0, 60);
    wait_until("the refusal of the next leader", PATIENCE, || {
        assert!(!has_ended(&mut leave), "the follower did not wait");
        follower.log().contains("must keep running")
    })
    .unwrap();
    ensemble.members[leader].resume().unwrap();
    wait_for_end(&mut leave);
}

#[test]
fn a_follower_waits_for_the_election_if_requests_to_its_silent_leader_fail_at_once() {
    // The AdminServers have different ports, so the leader's host refuses the requests.
    let mut ensemble = configure("SSS", "tickTime=1000\nsyncLimit=6\nleaderTimeoutMs=6000\n");
    use_own_addresses(&ensemble);
    ensemble.start_all().unwrap();
    let leader = ensemble.leader().unwrap();
    ensemble.members[leader].pause().unwrap();
    ensemble.members[(leader + 2) % 3].kill();
    let follower = &ensemble.members[(leader + 1) % 3];
    wait_for_end(&mut leave(follower, 0, 60));
    let log = follower.log();
    assert!(log.contains("does not answer") && log.contains("no leader to ask"));
}

#[test]
fn no_member_waits_if_all_are_stopped_at_once() {
    let ensemble = start_three();
    let begun = Instant::now();
    let members = ensemble.members.iter();
    let mut commands = members.map(|member| leave(member, 2, 60)).collect::<Vec<_>>();
    commands.iter_mut().for_each(wait_for_end);
    // A member that is needed waits for the whole 60 s.
    assert!(begun.elapsed() < Duration::from_secs(50));
}

#[test]
fn a_member_waits_no_longer_than_its_limit_and_not_at_all_without_a_quorum() {
    let mut ensemble = start_three();
    let follower = (ensemble.leader().unwrap() + 1) % 3;
    ensemble.members[follower].kill();
    let leader = ensemble.leader().unwrap();
    wait_until("the leader to notice the killed follower", PATIENCE, || {
        ensemble.members[leader].metric("zk_synced_followers") == Ok(1)
    })
    .unwrap();
    let begun = Instant::now();
    wait_for_end(&mut leave(&ensemble.members[leader], 0, 5));
    assert!(begun.elapsed() >= Duration::from_secs(5));
    ensemble.members[leader].kill();
    let last = &ensemble.members[3 - follower - leader];
    wait_until("the quorum to be lost", PATIENCE, || last.mode().is_none()).unwrap();
    let begun = Instant::now();
    wait_for_end(&mut leave(last, 0, 60));
    assert!(begun.elapsed() < Duration::from_secs(50));
}

/// Restarts each member as Kubernetes does after a change of its configuration: `leave` already reads
/// the new `zoo.cfg`.
#[test]
fn members_get_permission_to_stop_while_their_admin_servers_change_to_tls_and_afterwards() {
    let admin_port = free_ports(1)[0];
    let config = format!("{STORES}admin.serverPort={admin_port}\n");
    let mut ensemble = configure("SSS", &config);
    use_own_addresses(&ensemble);
    write_stores(&Authority::new("members"), &ensemble);
    ensemble.start_all().unwrap();
    let both = "admin.portUnification=true\n";
    let only_tls = "admin.forceHttps=true\nadmin.needClientAuth=true\n";
    for (remove, add) in [("", both), (both, only_tls), ("", "")] {
        for index in 0..3 {
            let member = &mut ensemble.members[index];
            member.edit_config(|text| text.replace(remove, "") + add).unwrap();
            let answer = leave_command(member, 0, 60).output().unwrap();
            let answer = String::from_utf8(answer.stdout).unwrap();
            assert_eq!(answer, "the others are a quorum without it\n", "{member} {add}");
            member.stop().unwrap();
            ensemble.leader().unwrap();
            ensemble.start_all().unwrap();
        }
    }
}
