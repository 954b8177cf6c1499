//! The tests.

mod addresses;
pub(crate) mod bad_days;
mod disks;
pub(crate) mod elections;
mod expiry;
mod faults;
mod hung_disks;
mod invalid_histories;
mod leases;
mod pods;
mod resize;
mod run;
mod sessions;
mod shared_memory;

use harness::Outcome;
use histories::environment::Environment;

/// A test with its own ensemble. It returns a report of what happened.
pub(crate) struct Case {
    pub(crate) name: &'static str,
    pub(crate) run: fn(&Environment) -> Outcome<String>,
}

/// The tests of each push.
pub(crate) const SHORT: &[Case] = &[
    Case {
        name: "three_members_under_all_faults",
        run: |environment| faults::run(environment, "SSS", false),
    },
    Case { name: "invalid_histories_are_rejected", run: invalid_histories::run },
];

/// The other tests, the longest first.
pub(crate) const LONG: &[Case] = &[
    Case {
        name: "five_members_under_all_faults",
        run: |environment| faults::run(environment, "SSSSS", false),
    },
    Case {
        name: "five_members_under_all_faults_and_reconfigs",
        run: |environment| faults::run(environment, "SSSSS", true),
    },
    Case {
        name: "half_broken_follower_that_keeps_restarting_does_not_extend_its_dead_client",
        run: |environment| leases::restarting_follower(environment, false),
    },
    Case {
        name: "half_broken_follower_that_keeps_restarting_does_not_extend_its_former_client",
        run: |environment| leases::restarting_follower(environment, true),
    },
    Case {
        name: "a_leader_of_the_last_release_gives_no_lock_to_two_clients",
        run: leases::cut_off_during_return,
    },
    Case { name: "cut_off_leader_reports_no_expiry", run: leases::cut_off_leader },
    Case {
        name: "half_broken_connection_of_a_follower_gives_no_lock_to_two_clients",
        run: leases::reset_at_leader,
    },
    Case {
        name: "half_broken_leader_that_keeps_a_follower_gives_no_lock_to_two_clients",
        run: leases::follower_of_old_leader,
    },
    Case {
        name: "half_broken_leaders_that_are_cut_off_answer_no_stale_sync",
        run: faults::cut_off_leaders,
    },
    Case { name: "members_find_each_other_when_addresses_change", run: addresses::run },
    Case { name: "members_elect_leaders_behind_proxies", run: addresses::behind_proxies },
    Case {
        name: "members_elect_leaders_after_a_firewall_expired_their_connections",
        run: addresses::behind_firewalls,
    },
    Case {
        name: "members_elect_a_leader_after_a_partition_without_dns",
        run: addresses::without_dns,
    },
    Case { name: "half_broken_slow_disks_of_all_members_still_elect", run: hung_disks::all_slow },
    Case { name: "half_broken_stalled_disk_delays_no_client", run: hung_disks::stalled_follower },
    Case {
        name: "half_broken_hung_disk_with_appends_delays_no_election",
        run: |environment| hung_disks::election(environment, true),
    },
    Case {
        name: "half_broken_hung_disk_without_appends_delays_no_election",
        run: |environment| hung_disks::election(environment, false),
    },
    Case { name: "half_broken_leader_with_a_hung_disk_serves_and_stops", run: hung_disks::leader },
    Case { name: "a_follower_with_a_slow_disk_rejoins_under_steady_writes", run: disks::rejoin },
    Case { name: "a_delayed_write_of_a_moved_session_is_refused", run: sessions::delayed_write },
    Case {
        name: "delayed_writes_are_refused_although_their_session_has_returned",
        run: sessions::returning_session,
    },
    Case { name: "idle_sessions_expire_after_their_timeout", run: expiry::run },
    Case { name: "pods_serve_with_only_ipv6_and_with_the_ids_of_openshift", run: pods::run },
    Case { name: "budgets_follow_the_memory_limit_of_a_running_member", run: resize::run },
    Case { name: "a_tool_leaves_the_memory_of_a_container_to_its_member", run: shared_memory::run },
];

/// Tests with Apache's servers, if `ZOOKEEPER_CLASSPATH` is set. They run only on
/// request: Apache's servers fail the random ones by themselves, as `three_java_servers_under_all_faults` shows.
pub(crate) const MIXED: &[Case] = &[
    Case {
        name: "cut_off_apache_leader_reports_an_expiry_in_vain",
        run: leases::cut_off_apache_leader,
    },
    Case {
        name: "apache_leader_applies_delayed_writes_if_their_session_has_returned",
        run: sessions::returning_session_at_apache,
    },
    Case {
        name: "three_java_servers_under_all_faults",
        run: |environment| faults::run(environment, "JJJ", false),
    },
    Case {
        name: "two_java_servers_and_one_of_ours_under_all_faults",
        run: |environment| faults::run(environment, "JSJ", false),
    },
    Case {
        name: "two_of_our_servers_and_one_java_server_under_all_faults",
        run: |environment| faults::run(environment, "SJS", false),
    },
];
