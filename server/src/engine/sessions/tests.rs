//! The sessions of a leader that is its own quorum, and whose engine the tests run step by step.

use super::inherited::Inheritance;
use crate::engine::run_loop::Engine;
use crate::engine::tests::new_engine;
use harness::free_ports;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};
use zk_config::ServerConfig;
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::{Epoch, ServerId, SessionId};
use zk_zab::Input;
use zk_zab::wire::{LeaseTable, SessionLease};

const ME: ServerId = ServerId(1);
const TICK: Duration = Duration::from_millis(40);

async fn only_voter(dir: &Path) -> Engine {
    let ports = free_ports(2);
    let settings = [
        ("dataDir", dir.display().to_string()),
        ("tickTime", TICK.as_millis().to_string()),
        ("initLimit", "1000".to_owned()),
        ("syncLimit", "1000".to_owned()),
        ("standaloneEnabled", "false".to_owned()),
        ("server.1", format!("127.0.0.1:{}:{}", ports[0], ports[1])),
    ];
    let settings = settings.map(|(key, value)| (key.to_owned(), value));
    let mut config = ServerConfig::without_file(&settings).unwrap();
    config.server_id = Some(ME);
    config.own = config.ensemble.members.get(&ME).cloned();

    let mut engine = new_engine(&config).await;
    engine.start().unwrap();
    let deadline = Instant::now() + Duration::from_secs(30);
    while engine.frontend.serving().is_none() {
        assert!(Instant::now() < deadline, "the member does not serve");
        engine.run_batch().unwrap();
    }
    engine
}

fn confirm_round(engine: &mut Engine) {
    engine.step(Input::Confirm).unwrap();
    engine.sessions.grant_confirmed(&engine.mode);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_session_clock_runs_on_after_a_round_for_which_no_grant_waits() {
    let dir = tempfile::tempdir().unwrap();
    let mut engine = only_voter(dir.path()).await;
    confirm_round(&mut engine);
    sleep(TICK);
    let stopped_at_ms = engine.sessions.clock.now_ms();
    assert_eq!(engine.sessions.clock.instant_at(stopped_at_ms + 1), None);

    confirm_round(&mut engine);
    assert!(engine.sessions.clock.instant_at(stopped_at_ms + 1).is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn timeouts_continue_from_the_last_leader_unless_a_member_runs_apaches_server() {
    const PRESUMED_END_MS: i64 = 600_000;
    let session = SessionId(77);

    for (dialect, continues) in [(Dialect::OWN, true), (Dialect::Apache35, false)] {
        let dir = tempfile::tempdir().unwrap();
        let mut engine = only_voter(dir.path()).await;
        let member = engine.mode.member_mut().unwrap();
        member.dialects.record_notification(ServerId(2), dialect);
        let table = LeaseTable {
            epoch: Epoch(0),
            round: 1,
            config_version: member.zab.config().version,
            leases: vec![SessionLease { session, end_ms: 0 }],
        };

        let sessions = &mut engine.sessions;
        sessions.inheritance = Inheritance::default();
        sessions.tracker.inherit(session, 10_000, PRESUMED_END_MS);
        sessions.receive_lease_table(&engine.mode, ME, table);

        let (_, end_ms) = sessions.tracker.lease_ends().next().unwrap();
        assert_eq!(end_ms < PRESUMED_END_MS, continues, "beside {dialect}");
    }
}
