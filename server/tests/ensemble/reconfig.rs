//! Reconfigurations and changes of the leader while a client writes.

use crate::ensemble::clients::{connect, create, has_node, start_writer};
use crate::ensemble::{configure, start};
use harness::http::{SUPER_DIGEST, SUPERUSER};
use harness::{Ensemble, Outcome, PATIENCE, Server, free_ports, wait_for, wait_until};
use std::fs;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::time::{Duration, Instant};
use tokio::time::sleep;
use zookeeper_client::{Client, EnsembleUpdate, Error};

/// Every client may reconfigure the ensemble, which can shrink to one member.
const RECONFIGURABLE: &str = "reconfigEnabled=true\nskipACL=yes\nstandaloneEnabled=false\n";

// Error codes that the client library has no names for. Source: `KeeperException.java`.
const NEW_CONFIG_NO_QUORUM: i32 = -13;
const RECONFIG_IN_PROGRESS: i32 = -14;

/// A member's line in a configuration.
fn server_line(member: &Server, role: &str) -> String {
    format!(
        "server.{}=127.0.0.1:{}:{}:{role};{}",
        member.id, member.quorum_port, member.election_port, member.client
    )
}

/// Makes a joining member's `zoo.cfg` of its full one: it lists the first member and itself.
fn configure_as_joiner(ensemble: &Ensemble, index: usize) {
    let edited = ensemble.members[index].edit_config(|text| {
        let other_lines = text.lines().filter(|line| !line.starts_with("server."));
        let mut lines = other_lines.map(str::to_owned).collect::<Vec<_>>();
        lines.push(server_line(&ensemble.members[0], "participant"));
        if index > 0 {
            lines.push(server_line(&ensemble.members[index], "participant"));
        }
        lines.join("\n") + "\n"
    });
    edited.unwrap();
}

/// Adds and removes members. Retries while too few members have caught up or there is no leader.
async fn reconfigure(servers: &str, joining: &[String], leaving: &[String]) -> String {
    let mut client = connect(servers).await;
    let deadline = Instant::now() + PATIENCE;
    loop {
        let update = EnsembleUpdate::Incremental {
            joinings: joining.iter().map(String::as_str),
            leavings: leaving.iter().map(String::as_str),
        };
        match client.update_ensemble(update, None).await {
            Ok((config, _)) => return String::from_utf8(config).unwrap(),
            Err(
                error @ (Error::UnexpectedErrorCode(NEW_CONFIG_NO_QUORUM | RECONFIG_IN_PROGRESS)
                | Error::ConnectionLoss
                | Error::SessionExpired),
            ) => assert!(Instant::now() < deadline, "no reconfiguration: {error}"),
            Err(error) => panic!("the reconfiguration was refused: {error}"),
        }
        sleep(Duration::from_millis(50)).await;
        if client.state().is_terminated() {
            client = connect(servers).await;
        }
    }
}

async fn get_config(client: &Client) -> String {
    let (config, _) = client.get_config().await.unwrap();
    String::from_utf8(config).unwrap()
}

fn count_voters(config: &str) -> usize {
    let lines = config.lines();
    lines.filter(|line| line.contains(":participant")).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ensemble_grows_from_one_to_five_and_shrinks_to_one_under_load_and_loses_no_write() {
    let mut ensemble = configure("SSSSS", RECONFIGURABLE);
    for index in 0..5 {
        configure_as_joiner(&ensemble, index);
    }
    ensemble.members[0].start().unwrap();
    ensemble.wait_until_all_serve().unwrap();
    let writer = start_writer(&ensemble);
    let servers = ensemble.connect_string();
    for (index, member) in ensemble.members.iter_mut().enumerate().skip(1) {
        member.start().unwrap();
        let joining = [server_line(member, "participant")];
        let config = reconfigure(&servers, &joining, &[]).await;
        assert_eq!(count_voters(&config), index + 1, "{config}");
        writer.wait_for_writes(5).unwrap();
    }
    ensemble.wait_until_all_serve().unwrap();
    for (index, member) in ensemble.members[..4].iter_mut().enumerate() {
        let leaving = [member.id.to_string()];
        let config = reconfigure(&servers, &[], &leaving).await;
        assert_eq!(count_voters(&config), 4 - index, "{config}");
        let status = member.terminate().unwrap();
        assert_eq!(status.code(), Some(0));
        writer.wait_for_writes(5).unwrap();
    }
    let last = &mut ensemble.members[4];
    last.wait_for_mode("leader").unwrap();
    let acknowledged = writer.stop().unwrap();
    acknowledged.check(last).unwrap();

    last.kill();
    last.start().unwrap();
    last.wait_until_it_serves().unwrap();
    let client = connect(last.client).await;
    assert_eq!(count_voters(&get_config(&client).await), 1);
    acknowledged.check(last).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn roles_change_in_both_directions_and_the_leader_becomes_an_observer() {
    let ensemble = start("SSS", RECONFIGURABLE);
    let writer = start_writer(&ensemble);
    let servers = ensemble.connect_string();
    for _ in 0..2 {
        let leader = &ensemble.members[ensemble.leader().unwrap()];
        let as_observer = [server_line(leader, "observer")];
        reconfigure(&servers, &as_observer, &[]).await;
        leader.wait_for_mode("observer").unwrap();
        let as_participant = [server_line(leader, "participant")];
        reconfigure(&servers, &as_participant, &[]).await;
        wait_until("the observer to become a voter", PATIENCE, || {
            leader.mode().is_some_and(|mode| mode != "observer")
        })
        .unwrap();
    }
    writer.stop_and_check(&ensemble).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_missed_a_reconfiguration_helps_to_elect_the_voter_that_it_added() {
    // Followers must not notice for long that the leader can't reach a quorum.
    let config = format!("{RECONFIGURABLE}syncLimit=100\npreAllocSize=64\n");
    let mut ensemble = configure("SSS", &config);
    for member in &ensemble.members[..2] {
        let edited = member.edit_config(|text| {
            let lines = text.lines().filter(|line| !line.starts_with("server.3="));
            lines.map(|line| format!("{line}\n")).collect()
        });
        edited.unwrap();
    }
    ensemble.start_all().unwrap();
    let leader = ensemble.leader().unwrap();
    let paused = 1 - leader;
    // Both connect now: without a quorum, the leader opens no sessions.
    let address = ensemble.members[leader].client;
    let (operator, client) = (connect(address).await, connect(address).await);
    ensemble.members[paused].pause().unwrap();
    let joining = server_line(&ensemble.members[2], "participant");
    let leaving = ensemble.members[paused].id.to_string();
    let reconfiguration = tokio::spawn(async move {
        let update = EnsembleUpdate::Incremental {
            joinings: [joining.as_str()].into_iter(),
            leavings: [leaving.as_str()].into_iter(),
        };
        operator.update_ensemble(update, None).await.map(drop)
    });
    let wait_for_proposal = |index: usize| {
        let member = &ensemble.members[index];
        let what = format!("the proposed configuration on {member}");
        let version = wait_for(&what, PATIENCE, || {
            let text = fs::read_to_string(member.dir.join("zoo.cfg.dynamic.next")).ok()?;
            Some(text.lines().last()?.strip_prefix("version=")?.to_owned())
        });
        version.unwrap()
    };
    let version = wait_for_proposal(leader);
    wait_for_proposal(2);
    let write = tokio::spawn(async move { create(&client, "/later", b"").await });
    let log = wait_for("the write after the reconfiguration", PATIENCE, || {
        ensemble.members[2].find_log_with(b"/later")?;
        ensemble.members[leader].find_log_with(b"/later")
    });
    let log = log.unwrap();
    reconfiguration.abort();
    write.abort();
    ensemble.members.iter_mut().for_each(Server::kill);
    // Simulate a power failure in which the leader loses what it had not synced.
    let trimmed = Command::new(env!("CARGO_BIN_EXE_zabra"))
        .args(["txnlog", "trim", "--in-place", "--to"])
        .arg(format!("0x{version}"))
        .arg(&log)
        .status();
    assert!(trimmed.unwrap().success());
    let leaders_log = ensemble.members[leader].find_log_with(b"/later");
    assert_eq!(leaders_log, None);
    fs::remove_file(log.with_file_name("durableZxid")).unwrap();
    for member in &mut ensemble.members {
        member.start().unwrap();
    }
    // The quorum needs both old voters, and one of them has no configuration with the third member.
    let client = connect(ensemble.members[2].client).await;
    create(&client, "/new", b"").await;
    let config = get_config(&client).await;
    assert!(config.ends_with(&format!("version={version}")), "{config}");
    let later = client.check_stat("/later").await.unwrap();
    assert!(later.is_some(), "the member with the longest log must lead");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_acknowledges_a_reconfiguration_only_after_it_has_stored_the_configuration() {
    let mut ensemble = start("SSS", RECONFIGURABLE);
    let leader = ensemble.leader().unwrap();
    // The quorum needs the remaining follower.
    ensemble.members[(leader + 1) % 3].kill();
    let leaving = ensemble.members[(leader + 1) % 3].id.to_string();
    let follower = &ensemble.members[(leader + 2) % 3];
    let operator = connect(ensemble.members[leader].client).await;
    wait_until_voters_are_stored(follower, 3).unwrap();
    // The next write of each file finds a full disk, and deletes the link.
    for temporary in ["zoo.cfg.dynamic.next.tmp", "zoo.cfg.tmp"] {
        std::os::unix::fs::symlink("/dev/full", follower.dir.join(temporary)).unwrap();
    }

    let update = EnsembleUpdate::Incremental {
        joinings: None.into_iter(),
        leavings: Some(leaving.as_str()).into_iter(),
    };
    // The connection may outlast the follower's absence.
    let result = operator.update_ensemble(update, None).await;
    let has_lost_quorum = ensemble.members[leader].log().contains("too few followers are left");
    assert!(result.is_err() || has_lost_quorum, "the follower has acknowledged");

    // The old leader has logged the reconfiguration, and commits it when the follower resumes.
    wait_until_voters_are_stored(follower, 2).unwrap();
}

/// Waits until the member's zoo.cfg names a file with this many voters, and none is proposed.
fn wait_until_voters_are_stored(member: &Server, voters: usize) -> Outcome {
    let read_active = || {
        let zoo_cfg = fs::read_to_string(member.dir.join("zoo.cfg")).ok()?;
        let (_, file) = zoo_cfg.rsplit_once("dynamicConfigFile=")?;
        fs::read_to_string(file.trim()).ok()
    };
    let what = format!("{member} to store {voters} voters");
    wait_until(&what, PATIENCE, || {
        read_active().is_some_and(|config| count_voters(&config) == voters)
            && !member.dir.join("zoo.cfg.dynamic.next").exists()
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_receives_sigterm_hands_over_leadership() {
    let mut ensemble = start("SSS", "");
    let writer = start_writer(&ensemble);
    let leader = ensemble.leader().unwrap();
    let status = ensemble.members[leader].terminate().unwrap();
    assert_eq!(status.code(), Some(0));
    assert_ne!(ensemble.leader().unwrap(), leader);
    let log = ensemble.members[leader].log();
    assert!(log.contains("handing over leadership to member"));
    ensemble.start_all().unwrap();
    writer.stop_and_check(&ensemble).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_hands_over_leadership_on_request_and_follows_its_successor() {
    let ensemble = start("SSS", SUPER_DIGEST);
    let writer = start_writer(&ensemble);
    let leader = ensemble.leader().unwrap();
    let hand_over = |credentials: Option<&str>| {
        let member = &ensemble.members[leader];
        member
            .admin_request("POST", "/commands/hand_over")
            .authorization(credentials)
            .send()
            .unwrap()
    };
    assert_eq!(hand_over(None).status, 401);
    assert_eq!(hand_over(Some("digest somebody:secret")).status, 403);
    let response = hand_over(Some(SUPERUSER));
    assert_eq!(response.status, 200, "{}", response.text());
    let successor = response.json()["leader"].as_u64().unwrap();
    let successor = usize::try_from(successor).unwrap() - 1;
    assert_ne!(successor, leader);
    assert_eq!(ensemble.leader().unwrap(), successor);
    assert_eq!(hand_over(Some(SUPERUSER)).status, 409, "it does not lead");
    writer.stop_and_check(&ensemble).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_client_port_accepts_new_clients_and_existing_connections_stay() {
    let mut ensemble = start("SSS", RECONFIGURABLE);
    let leader = ensemble.leader().unwrap();
    let follower = (leader + 1) % 3;
    for index in [leader, follower] {
        let before = ensemble.members[index].client;
        let client = connect(before).await;
        let session = client.session_id();
        let after = SocketAddr::new(before.ip(), free_ports(1)[0]);
        // Another process still uses the new port.
        let other_listener = TcpListener::bind(after).unwrap();
        ensemble.members[index].client = after;
        let moved = [server_line(&ensemble.members[index], "participant")];
        reconfigure(&ensemble.connect_string(), &moved, &[]).await;
        wait_until("the old port to be closed", PATIENCE, || TcpStream::connect(before).is_err())
            .unwrap();
        drop(other_listener);
        ensemble.members[index].wait_until_it_serves().unwrap();
        assert_eq!(ensemble.leader().unwrap(), leader, "the leader changed");
        let conf = ensemble.members[index].ask("conf").unwrap();
        let line = format!("clientPort={}\n", after.port());
        assert!(conf.contains(&line), "{conf}");

        let path = format!("/kept-{index}");
        create(&client, &path, b"").await;
        assert_eq!(client.session_id(), session);
        assert!(has_node(&ensemble.members[index], &path).await);
    }
    // The port stays changed after a restart.
    ensemble.members[follower].kill();
    ensemble.start_all().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn all_members_move_to_other_ports_and_connect_to_each_other_again() {
    let mut ensemble = start("SSS", RECONFIGURABLE);
    let writer = start_writer(&ensemble);
    let servers = ensemble.connect_string();
    let first = ensemble.leader().unwrap();
    // The leader moves last, when the others have new ports.
    for index in [(first + 1) % 3, (first + 2) % 3, first] {
        let ports = free_ports(2);
        let member = &mut ensemble.members[index];
        (member.quorum_port, member.election_port) = (ports[0], ports[1]);
        let moved = [server_line(member, "participant")];
        let config = reconfigure(&servers, &moved, &[]).await;
        assert!(config.contains(&ports[0].to_string()), "{config}");
    }
    // A leader that moves steps down, but only after it has sent the reply.
    ensemble.members[first].wait_for_mode("follower").unwrap();
    ensemble.wait_until_all_serve().unwrap();
    // Both running and restarted members must find each other at the new ports.
    for _ in 0..2 {
        let leader = ensemble.leader().unwrap();
        ensemble.members[leader].kill();
        ensemble.leader().unwrap();
        ensemble.start_all().unwrap();
    }
    writer.stop_and_check(&ensemble).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reconfiguration_that_lists_all_members_changes_their_weights() {
    let mut ensemble = start("SSS", RECONFIGURABLE);
    let heavy = (ensemble.leader().unwrap() + 1) % 3;
    let others = [(heavy + 1) % 3, (heavy + 2) % 3];
    for (weight, is_quorum) in [(3, true), (1, false)] {
        let mut lines = vec!["group.1=1:2:3".to_owned()];
        for (index, member) in ensemble.members.iter().enumerate() {
            let weight = if index == heavy { weight } else { 1 };
            lines.push(server_line(member, "participant"));
            lines.push(format!("weight.{}={weight}", member.id));
        }
        // Only its own reply shows that the member has the commit.
        let client = connect(ensemble.members[heavy].client).await;
        let update = EnsembleUpdate::New { ensemble: lines.iter().map(String::as_str) };
        let (config, _) = client.update_ensemble(update, None).await.unwrap();
        let config = String::from_utf8(config).unwrap();
        let line = format!("weight.{}={weight}\n", ensemble.members[heavy].id);
        assert!(config.contains(&line), "{config}");
        drop(client);
        for index in others {
            ensemble.members[index].kill();
        }
        let member = &ensemble.members[heavy];
        if is_quorum {
            member.wait_for_mode("leader").unwrap();
            let client = connect(member.client).await;
            create(&client, "/alone", b"").await;
        } else {
            wait_until("the loss of the quorum", PATIENCE, || member.mode().is_none()).unwrap();
            // The election above took less than half a second.
            let end = Instant::now() + Duration::from_secs(2);
            while Instant::now() < end {
                assert_eq!(member.mode(), None, "one of three is no quorum");
                sleep(Duration::from_millis(50)).await;
            }
        }
        ensemble.start_all().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reconfiguration_is_in_the_audit_log() {
    let ensemble = start("Ss", &format!("{RECONFIGURABLE}audit.enable=true\n"));
    let leader = &ensemble.members[0];
    reconfigure(&leader.client.to_string(), &[], &["2".to_owned()]).await;
    let line = r#""operation":"reconfig","znode":"/zookeeper/config","result":"success""#;
    leader.wait_for_line(&[line]).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dynamic_file_from_before_a_reconfiguration_is_refused_but_a_list_in_zoo_cfg_is_not() {
    let mut ensemble = configure("SS", RECONFIGURABLE);
    (0..2).for_each(|index| configure_as_joiner(&ensemble, index));
    let zoo_cfg = fs::read_to_string(ensemble.members[0].dir.join("zoo.cfg")).unwrap();
    let [own, other] = [0, 1].map(|index| server_line(&ensemble.members[index], "participant"));
    let both = format!("{own}\n{other}");
    ensemble.start_all().unwrap();
    reconfigure(&ensemble.connect_string(), &[other], &[]).await;
    for name in ["stale", "older.100000000"] {
        let member = &mut ensemble.members[0];
        member.kill();
        let file = member.dir.join(name);
        fs::write(&file, &own).unwrap();
        let never_logged = format!("{both}\nversion=7f00000001");
        fs::write(file.with_extension("next"), never_logged).unwrap();
        let named = format!("dynamicConfigFile={}", file.display());
        member.edit_config(|_| zoo_cfg.replace(&own, &named)).unwrap();
        member.start().unwrap();
        member.wait_until_it_serves().unwrap_err();
        member.wait_for_line(&[name, "may be outdated"]).unwrap();
        member.kill();
        fs::write(&file, &both).unwrap();
        ensemble.start_all().unwrap();
    }
    ensemble.members.iter_mut().for_each(Server::kill);
    let copy = &mut ensemble.members[0];
    // A copy lacks the proposed configuration, which the first kill may have left.
    let proposed = copy.dir.join("zoo.cfg.dynamic.next");
    assert!(fs::remove_file(&proposed).is_ok() || !proposed.exists());
    copy.edit_config(|_| zoo_cfg).unwrap();
    copy.start().unwrap();
    copy.wait_for_mode("leader").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn any_member_can_lead_while_a_rolling_restart_enables_reconfiguration() {
    let mut ensemble = start("SSS", "skipACL=yes\n");
    for index in 0..3 {
        ensemble.members[index].stop().unwrap();
        ensemble.members[index].edit_config(|text| text + RECONFIGURABLE).unwrap();
        ensemble.start_all().unwrap();
        for leader in [index, (index + 1) % 3] {
            ensemble.elect(leader).unwrap();
        }
    }
    let config = reconfigure(&ensemble.connect_string(), &[], &["3".to_owned()]).await;
    assert_eq!(count_voters(&config), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_with_a_wildcard_gets_a_version_and_no_other_member_stores_the_wildcard() {
    let mut ensemble = configure("SSS", RECONFIGURABLE);
    ensemble.members.iter().try_for_each(Server::list_itself_by_wildcard).unwrap();
    ensemble.start_all().unwrap();
    let leader = &ensemble.members[ensemble.leader().unwrap()];
    let follower = ensemble.members.iter().find(|member| member.id != leader.id).unwrap();
    let remote = [server_line(follower, "participant").replacen("127.0.0.1", "192.0.2.1", 1)];
    let update = EnsembleUpdate::Incremental {
        joinings: remote.iter().map(String::as_str),
        leavings: [].iter().map(String::as_str),
    };
    let refused = connect(leader.client).await.update_ensemble(update, None).await;
    assert!(matches!(refused, Err(Error::BadArguments(_))), "{refused:?}");
    for member in &ensemble.members {
        let config = get_config(&connect(member.client).await).await;
        assert!(!config.ends_with("version=0"), "{member}: {config}");
        assert_eq!(config.contains("=0.0.0.0"), member.id == leader.id, "{member}: {config}");
        let zoo_cfg = || fs::read_to_string(member.dir.join("zoo.cfg")).unwrap();
        let is_stored = || zoo_cfg().contains("quorumListenOnAllIPs=true");
        wait_until("zoo.cfg to keep the wildcard's meaning", PATIENCE, is_stored).unwrap();
    }
    let named = [server_line(leader, "participant")];
    let secure = [format!("{};2281", named[0])];
    let update = EnsembleUpdate::Incremental {
        joinings: secure.iter().map(String::as_str),
        leavings: [].iter().map(String::as_str),
    };
    let refused = connect(leader.client).await.update_ensemble(update, None).await;
    assert!(matches!(refused, Err(Error::BadArguments(_))), "{refused:?}");
    // On one machine, the wildcard may stay.
    reconfigure(&ensemble.connect_string(), &[], &["9".to_owned()]).await;
    let config = reconfigure(&ensemble.connect_string(), &named, &[]).await;
    assert!(!config.contains("0.0.0.0"), "{config}");
    ensemble.wait_until_all_serve().unwrap();
}
