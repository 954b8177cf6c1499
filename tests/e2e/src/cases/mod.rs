//! The cases in their order: first what a new user does, then faults, the mild ones first.

mod adoption;
mod backup;
mod cert_manager;
mod clients;
mod closed_network;
mod console;
mod data;
mod deletion;
mod encryption;
mod failure_domains;
mod faults;
mod garbage;
mod helm_wait;
mod idle;
mod in_place;
mod install;
mod invalid_specs;
mod kerberos;
mod kubectl_output;
mod life_cycle;
mod memory;
mod monitoring;
mod operator_crashes;
mod options;
mod planned_authority;
mod policies;
mod quorum_recovery;
mod reapply;
mod rebuild;
mod reinstall;
mod rights;
mod roles;
mod rolling_restart;
mod scale;
mod server_crashes;
mod sharing;
mod solr;
mod upgrade;
mod users;

use crate::schedule::Case::{self, Alone, InLane, WithBoth};
use crate::schedule::Lane::{First, Second};

/// The name of the first case, which installs the operator for the others.
pub(crate) const INSTALL: &str = "helm_install_and_the_small_example_create_a_ready_ensemble";

/// The main cases by name. With `E2E_SHORT`, no others run.
pub(crate) const MAIN: &[(&str, Case)] = &[
    (INSTALL, Alone(install::run)),
    (
        "kazoo_writes_through_the_service_and_reads_the_same_from_every_member",
        InLane(First, data::run),
    ),
    (
        "every_invalid_manifest_is_rejected_with_a_message_that_says_what_to_change",
        InLane(First, invalid_specs::run),
    ),
    ("an_author_needs_the_rights_that_the_operator_uses_for_a_field", InLane(First, rights::run)),
    (
        "deleting_the_leader_the_followers_and_the_operator_loses_no_write",
        InLane(First, deletion::run),
    ),
    (
        "scaling_to_five_to_one_and_back_loses_no_write_although_the_operator_is_killed",
        InLane(Second, scale::run),
    ),
    (
        "a_changed_config_restarts_every_member_the_leader_last_while_writes_continue",
        Alone(rolling_restart::run),
    ),
];

/// The cases that follow the main ones.
pub(crate) const OTHERS: &[(&str, Case)] = &[
    (
        "bitnamis_ensemble_moves_in_loses_its_leader_and_moves_back_with_all_writes_and_sessions",
        Alone(adoption::bitnami_and_back),
    ),
    (
        "a_written_value_is_encrypted_on_its_way_and_members_refuse_plaintext",
        InLane(First, encryption::run),
    ),
    (
        "applying_the_same_manifest_again_shows_no_diff_and_writes_nothing",
        InLane(First, reapply::run),
    ),
    // The idle period of the first ensemble begins here.
    (
        "kubectl_shows_the_members_the_leader_and_a_description_of_every_field",
        InLane(First, kubectl_output::run),
    ),
    ("only_users_with_a_valid_password_are_served", InLane(First, users::log_in)),
    (
        "sidecars_services_bindings_volume_sizes_and_versions_follow_the_spec",
        InLane(First, options::run),
    ),
    ("the_operator_writes_nothing_while_nothing_changes", InLane(First, idle::run)),
    // The idle period ends here.
    (
        "prometheus_scrapes_what_the_chart_selects_and_has_data_for_every_dashboard_and_alert",
        InLane(First, monitoring::run),
    ),
    (
        "the_console_shows_the_fleet_the_members_the_tree_and_its_history",
        InLane(First, console::run),
    ),
    ("a_new_password_takes_effect_without_a_restart", InLane(First, users::change_password)),
    ("garbage_on_every_port_does_not_disturb_the_ensemble", InLane(First, garbage::run)),
    (
        "each_published_string_works_with_five_libraries_through_a_restart_scaling_and_a_new_session",
        InLane(First, clients::run),
    ),
    (
        "a_quorum_lost_with_two_of_three_disks_is_recovered_only_with_consent_and_keeps_the_survivors_data",
        InLane(First, quorum_recovery::run),
    ),
    (
        "after_faults_of_the_archive_and_an_accident_an_ensemble_and_a_subtree_are_restored",
        InLane(First, backup::run),
    ),
    (
        "the_same_manifests_rebuild_a_shared_ensemble_that_has_lost_its_namespace",
        InLane(First, rebuild::run),
    ),
    (
        "voters_are_spread_evicted_and_restarted_regardless_of_observers_and_a_shared_node_is_reported",
        InLane(First, failure_domains::run),
    ),
    (
        "writes_are_refused_near_the_memory_limit_until_nodes_are_deleted_and_no_server_is_killed",
        InLane(First, memory::run),
    ),
    // These run at the same time as the cases above.
    (
        "java_and_kazoo_log_in_by_kerberos_with_the_principals_of_the_status_and_after_a_rotation",
        InLane(Second, kerberos::run),
    ),
    (
        "clients_of_an_adopted_ensemble_log_in_by_kerberos_under_their_former_names",
        InLane(Second, adoption::kerberos::run),
    ),
    (
        "cert_manager_issues_and_renews_the_certificate_for_clients_under_their_connections",
        InLane(Second, cert_manager::run),
    ),
    (
        "a_planned_change_of_the_clients_ca_lists_old_certificates_and_refuses_them_only_after_consent",
        InLane(Second, planned_authority::run),
    ),
    (
        "helm_waits_until_a_resource_is_ready_and_fails_if_it_never_is",
        InLane(Second, helm_wait::run),
    ),
    (
        "holders_of_view_can_read_and_holders_of_edit_can_create_and_scale",
        InLane(Second, roles::run),
    ),
    (
        "a_full_disk_during_a_rollout_and_a_scale_up_is_reported_and_both_complete_once_space_is_free",
        InLane(Second, faults::full_disk::run),
    ),
    (
        "all_servers_killed_at_once_ten_times_under_load_lose_nothing",
        InLane(Second, server_crashes::run),
    ),
    (
        "a_client_keeps_its_credentials_and_writes_through_new_volumes_a_live_limit_a_stop_and_a_recreation",
        InLane(Second, life_cycle::run),
    ),
    (
        "quotas_and_policies_are_reported_or_satisfied_and_cost_no_running_member",
        InLane(Second, policies::run),
    ),
    (
        "an_operator_killed_at_every_write_is_replaced_by_one_that_completes_its_work",
        Alone(operator_crashes::run),
    ),
    (
        "an_enforced_default_policy_admits_only_the_namespaces_in_the_spec",
        Alone(closed_network::run),
    ),
    ("teams_share_an_ensemble_and_cannot_read_each_others_nodes", Alone(sharing::run)),
    (
        "the_solr_operators_resource_becomes_an_ensemble_in_which_solr_keeps_a_collection",
        Alone(solr::run),
    ),
    (
        "pravegas_ensemble_moves_in_loses_its_leader_and_moves_back_with_all_writes_and_sessions",
        InLane(First, adoption::pravega_and_back),
    ),
    (
        "solrs_ensemble_without_volumes_moves_in_loses_its_leader_and_moves_back_with_all_writes_and_sessions",
        InLane(Second, adoption::solr_and_back),
    ),
    (
        "pinots_ensemble_moves_in_and_back_although_the_operator_is_killed_after_every_write_and_the_approval_is_withdrawn",
        Alone(adoption::pinot_with_crashes),
    ),
    (
        "the_manifest_of_an_observer_follows_bitnamis_ensemble",
        InLane(Second, adoption::bitnami_observed),
    ),
    (
        "a_secured_ensemble_is_observed_adopted_and_reverted_with_all_writes_and_sessions",
        Alone(adoption::bitnami_secured_and_back),
    ),
    (
        "a_secured_ensemble_whose_clients_need_certificates_finishes_its_adoption",
        Alone(adoption::bitnami_mutual_page),
    ),
    (
        "a_release_on_an_existing_claim_gets_a_claim_template_and_keeps_its_data",
        InLane(Second, adoption::bitnami_on_claim),
    ),
    ("the_page_for_bitnami_finishes_an_adoption", InLane(First, adoption::bitnami_page)),
    (
        "the_only_member_of_bitnamis_chart_is_adopted_with_one_outage",
        InLane(First, adoption::bitnami_alone),
    ),
    (
        "helm_uninstall_deletes_nothing_of_an_adopted_ensemble",
        InLane(First, adoption::bitnami_uninstalled),
    ),
    ("the_page_for_pravega_finishes_an_adoption", InLane(Second, adoption::pravega_page)),
    (
        "a_rolling_restart_and_a_lost_node_disconnect_only_the_clients_of_the_stopped_member",
        Alone(faults::disconnects::run),
    ),
    ("new_labels_and_memory_reach_running_members_without_one_disconnect", Alone(in_place::run)),
    // During a rollout of the first ensemble and a scale-up of the second one.
    (
        "a_missing_image_during_a_rollout_and_a_scale_up_stops_one_member_until_it_is_corrected",
        WithBoth(faults::bad_specs::missing_image),
    ),
    (
        "a_config_that_the_server_rejects_during_a_rollout_and_a_scale_up_stops_one_member_until_it_is_corrected",
        WithBoth(faults::bad_specs::rejected_config),
    ),
    (
        "an_api_server_that_hangs_during_a_rollout_and_a_scale_up_does_not_interrupt_writes",
        WithBoth(faults::api_server::run),
    ),
    (
        "a_node_drained_during_a_rollout_and_a_scale_up_waits_for_the_disruption_budget_while_writes_continue",
        WithBoth(faults::drain::run),
    ),
    (
        "a_node_that_dies_during_a_rollout_and_a_scale_up_pauses_the_rollout_and_both_complete_on_its_return",
        WithBoth(faults::nodes::die),
    ),
    (
        "a_node_isolated_during_a_rollout_and_a_scale_up_pauses_the_rollout_and_both_complete_on_its_return",
        WithBoth(faults::nodes::isolate),
    ),
    (
        "members_keep_serving_after_helm_uninstall_and_a_new_install_restarts_none",
        Alone(reinstall::run),
    ),
];

/// The only case on its cluster, on which it installs the last release first.
pub(crate) const UPGRADE: (&str, Case) = (
    "an_upgrade_from_the_last_release_and_a_return_lose_no_write_no_session_no_login_and_no_limit",
    Alone(upgrade::run),
);
