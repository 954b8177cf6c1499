//! A leader that is its own quorum. `tests/consensus-simulation` runs whole ensembles.

use super::*;
use std::num::NonZeroU64;
use zk_protocol::ids::Zxid;
use zk_protocol::server_list::Membership;
use zk_zab::wire::{LeaseTable, SessionLease};
use zk_zab::{Codec, Config, DurableState, Input, NowMs, SyncSettings, ZabSettings};

pub(crate) const ME: ServerId = ServerId(1);
pub(crate) const SESSION: SessionId = SessionId(77);

pub(crate) fn only_voter(
    has_apache_member: bool,
    test: impl FnOnce(&mut Leases, Context<'_>),
) -> (Leases, Zab) {
    let settings = ZabSettings {
        me: ME,
        dialect: Dialect::OWN,
        config: Config::fixed(Membership::new([ME], [])),
        proposed_configs: Vec::new(),
        reconfig_enabled: false,
        codec: Codec::NONE,
        tick_ms: 2000,
        init_limit: 10,
        sync_limit: 5,
        leader_timeout_ms: 1250,
        recent_max: 0,
        recent_bytes_max: 0,
        sync: SyncSettings::default(),
        counter_max: Zxid::COUNTER_MAX,
    };
    let disk = DurableState {
        accepted_epoch: Epoch(0),
        current_epoch: Epoch(0),
        last_logged: Some(Zxid::ZERO),
        recent: Vec::new(),
        log_from: Zxid::ZERO,
    };
    let mut zab = Zab::new(settings, disk, NowMs(0), &mut Vec::new());
    zab.step(zab.next_deadline(), Input::Tick, &mut Vec::new());

    let process = ProcessId(NonZeroU64::MIN);
    let mut leases =
        Leases::new(Settings { me: ME, process, tick_ms: 2000, sync_limit_ms: 10_000 });
    let cx = Context { has_apache_member, ..at(&zab, 0) };
    leases.start_term(cx, [(SESSION, 10_000)].into_iter());
    test(&mut leases, cx);
    (leases, zab)
}

fn at(zab: &Zab, now_ms: i64) -> Context<'_> {
    Context {
        zab,
        now_ms,
        has_apache_member: false,
        voters: Dialect::OWN,
        is_member_missing: false,
    }
}

#[test]
fn the_session_clock_runs_on_after_a_round_for_which_no_grant_waits() {
    let (mut leases, mut zab) = only_voter(false, |_, _| {});
    leases.grant_confirmed(at(&zab, 5_000));
    assert_eq!(leases.clock.at(5_100), 750);

    zab.step(NowMs(5_000), Input::Confirm, &mut Vec::new());
    leases.grant_confirmed(at(&zab, 5_000));
    assert_eq!(leases.clock.at(5_100), 850);
}

#[test]
fn timeouts_continue_from_the_last_leader_unless_a_member_runs_apaches_server() {
    for (has_apache_member, end_ms) in [(false, -7), (true, LEASE_MS_MAX)] {
        let (leases, _) = only_voter(has_apache_member, |leases, cx| {
            let known = vec![SessionLease { session: SESSION, end_ms: -7, holder: None }];
            let config_version = cx.zab.config().version;
            let table = LeaseTable { epoch: Epoch(0), round: 1, config_version, leases: known };
            leases.receive_table(cx, ME, table);
        });
        assert_eq!(leases.tracker.summary(SESSION).unwrap().end_ms, end_ms);
    }
}
