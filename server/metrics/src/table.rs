//! All metrics. Source of the names, types and units, except in the last section:
//! `ServerMetrics.java`, and registerMetrics of `ZooKeeperServer.java` and its subclasses.

use crate::definition::Definition;
use crate::definition::Kind::{Counter, Gauge, Histogram, Quantiles, Summary};
use crate::instruments::{Number, Series};
use crate::report::{Polled, Report};

const SECONDS: &[f64] = &[
    1e-5, 2.5e-5, 5e-5, 1e-4, 2.5e-4, 5e-4, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25,
    0.5, 1.0, 2.5, 5.0, 10.0,
];
const COUNTS: &[f64] = &[1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1024.0, 4096.0];

/// Each entry is `name: HowItIsRecorded(Type, "label") "Help"`.
macro_rules! metrics {
    ($($section:literal {
        $($name:ident: $instrument:ident($kind:expr $(, $label:literal)?) $help:literal)*
    })*) => {
        pub struct Metrics {
            $($(#[doc = $help] pub $name: $instrument,)*)*
        }

        /// The metrics of this process.
        pub static METRICS: Metrics = Metrics {
            $($($name: $instrument::new(&Definition {
                section: $section,
                name: stringify!($name),
                kind: $kind,
                label: concat!($($label)?),
                help: $help,
            }),)*)*
        };

        impl Metrics {
            /// Adds all recorded values to the report.
            pub fn report(&self, report: &mut Report) {
                $($(self.$name.report(report);)*)*
            }

            pub(crate) fn definitions(&self) -> Vec<&'static Definition> {
                vec![$($(self.$name.0,)*)*]
            }
        }
    };
}

metrics! {
    "Requests" {
        avg_latency: Polled(Gauge) "Mean milliseconds from a request to its reply."
        min_latency: Polled(Gauge) "Fewest milliseconds from a request to its reply."
        max_latency: Polled(Gauge) "Most milliseconds from a request to its reply."
        readlatency: Series(Quantiles) "Milliseconds from a read to its reply."
        updatelatency: Series(Quantiles) "Milliseconds from a write to its reply."
        outstanding_requests: Polled(Gauge)
            "Writes of this member's clients that are not answered yet."
        packets_received: Polled(Gauge) "Packets from clients."
        packets_sent: Polled(Gauge) "Packets to clients."
        bytes_received_count: Number(Counter) "Bytes from clients."
        response_bytes: Number(Counter) "Bytes of replies and events to clients."
        last_client_response_size: Polled(Gauge)
            "Bytes of the last sampled reply; -1 before the first."
        min_client_response_size: Polled(Gauge) "Bytes of the smallest reply."
        max_client_response_size: Polled(Gauge) "Bytes of the largest reply."
        request_throttle_queue_time_ms: Series(Quantiles)
            "Time from the last read of a socket until its requests are admitted."
        netty_queued_buffer_capacity: Series(Summary)
            "Bytes of a connection's input that a limit delays."
        throttled_ops: Number(Counter) "Requests that waited for a rate."
        stale_requests: Number(Counter) "Requests that were queued when their connection ended."
        stale_requests_dropped: Number(Counter)
            "Reads that were dropped because their connection ended."
        stale_replies: Number(Counter) "Writes whose connection ended before the reply."
    }
    "Queues of sessions" {
        requests_in_session_queue: Series(Summary) "Requests in a session's queue, if it has any."
        pending_session_queue_size: Series(Summary)
            "Active sessions with queued requests, measured twice a tick."
        read_commit_proc_req_queued: Series(Summary)
            "Reads of active sessions that wait behind writes, measured twice a tick."
        write_commit_proc_req_queued: Series(Summary)
            "Writes that wait for their commit when requests arrive."
        read_commit_proc_issued: Series(Summary) "Reads answered in one batch of a connection."
        reads_after_write_in_session_queue: Series(Summary)
            "Reads of one session that a finished write released."
        reads_issued_from_session_queue: Series(Summary)
            "Equals `reads_after_write_in_session_queue`: sessions are served separately."
        read_commitproc_time_ms: Series(Quantiles)
            "Time that a read waits for the tree's lock and its session's earlier requests."
        write_commitproc_time_ms: Series(Quantiles)
            "Time that a write waits until its batch is applied."
        read_final_proc_time_ms: Series(Quantiles)
            "Time to read the tree and encode the reply, without work in the background."
    }
    "Connections and sessions" {
        num_alive_connections: Polled(Gauge) "Connections of clients."
        global_sessions: Polled(Gauge) "Sessions of the ensemble."
        local_sessions: Polled(Gauge) "Sessions that only this member knows."
        connection_request_count: Number(Counter) "Requests to open or resume a session."
        connection_revalidate_count: Number(Counter) "Requests to resume a session."
        revalidate_count: Number(Counter) "Requests of learners to resume a session."
        connection_drop_count: Number(Counter)
            "Connections that clients ended without closing their session."
        connection_rejected: Number(Counter)
            "Connections refused by `maxCnxns` or `maxClientCnxns`."
        cnxn_closed_without_zk_server_running: Number(Counter)
            "Requests for a session while this member did not serve."
        sessionless_connections_expired: Number(Counter)
            "Connections that timed out before they had a session."
        stale_sessions_expired: Number(Counter) "Global sessions that this member has expired."
        auth_failed_count: Number(Gauge) "Failed logins and refused certificates on the client ports."
        ensemble_auth_success: Number(Counter)
            "Clients that named this ensemble in the scheme `ensemble`."
        ensemble_auth_fail: Number(Counter) "Clients that named another ensemble."
        ensemble_auth_skip: Number(Counter)
            "Uses of the scheme `ensemble` without a name to compare."
        outstanding_tls_handshake: Number(Gauge) "TLS handshakes with clients in progress."
        unsuccessful_handshake: Number(Counter)
            "TLS handshakes with clients that failed or timed out."
        non_mtls_local_conn_count: Number(Gauge)
            "Connections accepted without TLS over the loopback interface."
        non_mtls_remote_conn_count: Number(Gauge) "Other connections accepted without TLS."
        insecure_admin_count: Number(Counter)
            "Connections without TLS to an AdminServer with `admin.portUnification`."
    }
    "Nodes and watches" {
        znode_count: Polled(Gauge) "Nodes. The root counts twice, as in Apache's server."
        ephemerals_count: Polled(Gauge) "Ephemeral nodes."
        approximate_data_size: Polled(Gauge) "Bytes of all paths and data."
        digest_mismatches_count: Polled(Counter)
            "Transactions after which the tree differed from the leader's."
        read_per_namespace: Series(Summary, "key")
            "Bytes of path and result of each exists, getData and getChildren."
        write_per_namespace: Series(Summary, "key")
            "Bytes of path and data of each create, setData and delete."
        quota_count_limit_per_namespace: Polled(Gauge, "key")
            "Nodes that quotas allow; -1 without a limit."
        quota_bytes_limit_per_namespace: Polled(Gauge, "key")
            "Bytes that quotas allow; -1 without a limit."
        quota_count_usage_per_namespace: Polled(Gauge, "key") "Nodes below quotas."
        quota_bytes_usage_per_namespace: Polled(Gauge, "key") "Bytes below quotas."
        quota_exceeded_error_per_namespace: Series(Counter, "key")
            "Writes that this leader refused with QuotaExceeded. A multi counts as `_other`."
        watch_count: Polled(Gauge) "Watches."
        watch_bytes: Number(Counter) "Bytes of events to clients."
        node_created_watch_count: Series(Summary) "Watchers of each watched node that was created."
        node_deleted_watch_count: Series(Summary) "Watchers of each watched node that was deleted."
        node_changed_watch_count: Series(Summary)
            "Watchers of each watched node whose data was set."
        node_children_watch_count: Series(Summary)
            "Watchers of each watched node whose children changed."
        dead_watchers_queued: Number(Counter) "Ended connections whose watches had to be removed."
        dead_watchers_cleared: Number(Counter) "Ended connections whose watches have been removed."
        dead_watchers_cleaner_latency: Series(Quantiles)
            "Milliseconds to remove the watches of a connection."
        add_dead_watcher_stall_time: Series(Counter)
            "Milliseconds that ended connections waited for the lock of the watches."
    }
    "Proposals" {
        prep_processor_request_queued: Number(Counter)
            "Transactions that this leader or standalone server has prepared."
        prep_processor_queue_size: Series(Summary)
            "Batches in the queue of a leader or standalone server."
        prep_processor_queue_time_ms: Series(Quantiles)
            "Time that a batch of writes waits in that queue."
        learner_request_processor_queue_size: Series(Summary)
            "Batches in a learner's queue when it forwards writes."
        requests_not_forwarded_to_commit_processor: Number(Counter)
            "Writes that this leader got from learners. None enters a session's queue here."
        skip_learner_request_to_next_processor_count: Number(Counter)
            "Requests of observers that this follower passed directly to the leader."
        prep_process_time: Series(Summary) "Milliseconds to turn a request into a transaction."
        close_session_prep_time: Series(Quantiles)
            "Milliseconds to turn a closeSession into a transaction."
        proposal_process_time: Series(Summary)
            "Milliseconds to encode a transaction."
        outstanding_changes_queued: Number(Counter) "Changes of nodes that were proposed."
        outstanding_changes_removed: Number(Counter)
            "Proposed changes of nodes that were applied or discarded."
        proposal_count: Number(Counter) "Transactions that this member proposed as the leader."
        last_proposal_size: Polled(Gauge)
            "On the leader: bytes of the last sampled proposal; -1 before the first."
        min_proposal_size: Polled(Gauge) "On the leader: bytes of the smallest proposal."
        max_proposal_size: Polled(Gauge) "On the leader: bytes of the largest proposal."
        learner_proposal_received_count: Number(Counter)
            "Proposals that this member received as a follower."
        proposal_latency: Series(Quantiles)
            "Milliseconds from a transaction's time, by the leader's clock, until this follower \
             has it."
        proposal_ack_creation_latency: Series(Quantiles)
            "Milliseconds from a transaction's time until it is durable here."
        ack_latency: Series(Quantiles, "key")
            "Milliseconds from a proposal to each voter's acknowledgement."
        quorum_ack_latency: Series(Quantiles)
            "Milliseconds from a proposal until a quorum has acknowledged it."
        om_proposal_process_time_ms: Series(Quantiles)
            "Time that a follower with observers takes for the proposals that it has read together."
    }
    "Commits" {
        commit_count: Number(Counter) "Transactions that this member committed as the leader."
        learner_commit_received_count: Number(Counter)
            "Transactions whose commit this member received as a learner."
        request_commit_queued: Number(Counter)
            "Committed transactions that were passed to the tree."
        commit_propagation_latency: Series(Quantiles)
            "Milliseconds from a transaction's time until this learner has its commit."
        propagation_latency: Series(Quantiles)
            "Milliseconds from a transaction's time until it is applied here."
        om_commit_process_time_ms: Series(Quantiles)
            "Time that a follower with observers takes for a commit."
        local_write_committed_time_ms: Series(Quantiles)
            "Time from a commit until its batch is applied, for this member's clients."
        server_write_committed_time_ms: Series(Quantiles)
            "Time from a commit until its batch is applied, for other members' clients."
        commit_commit_proc_req_queued: Series(Summary)
            "Committed transactions that wait when a batch is applied."
        commit_process_time: Series(Summary)
            "Milliseconds to decode and apply a batch and pass on its replies."
        time_waiting_empty_pool_in_commit_processor_read_ms: Series(Summary)
            "Time that transactions wait until reads release the tree's lock."
        write_batch_time_in_commit_processor: Series(Summary)
            "Milliseconds for which transactions hold the tree's lock."
        write_commit_proc_issued: Series(Summary)
            "Transactions applied while the lock is held once."
        session_queues_drained: Series(Summary)
            "Sessions that get replies or events while the lock is held once."
        write_final_proc_time_ms: Series(Quantiles)
            "Time to apply a transaction and encode its reply and events."
    }
    "Log and snapshots" {
        fsynctime: Series(Summary) "Milliseconds of each write to the log with its fsync."
        sync_processor_request_queued: Number(Counter) "Transactions passed to the log."
        sync_processor_queue_size: Series(Summary)
            "Batches that wait for the log when another one arrives."
        sync_processor_queue_time_ms: Series(Quantiles) "Time that a batch waits for the log."
        sync_processor_batch_size: Series(Summary) "Transactions in one write to the log."
        sync_process_time: Series(Summary) "Milliseconds to encode, write and fsync a batch."
        sync_processor_queue_flush_time_ms: Series(Quantiles) "Time to write and fsync a batch."
        sync_processor_queue_and_flush_time_ms: Series(Quantiles)
            "Time from a transaction's arrival until it is durable."
        snapshottime: Series(Summary) "Milliseconds to write a snapshot."
        snapshot_error_count: Number(Counter) "Snapshots that could not be written."
        snapshot_rate_limited_count: Number(Counter)
            "Requests for a snapshot that came too soon after another."
        restore_time: Series(Summary) "Milliseconds to restore a snapshot."
        restore_error_count: Number(Counter) "Snapshots that could not be restored."
        restore_rate_limited_count: Number(Counter)
            "Requests to restore that came too soon after another."
        dbinittime: Series(Summary) "Milliseconds to read the database from the disk."
        startup_snap_load_time: Series(Summary) "Milliseconds to read the snapshot."
        startup_txns_load_time: Series(Summary) "Milliseconds to replay the log."
        startup_txns_loaded: Series(Summary) "Transactions replayed from the log."
        unrecoverable_error_count: Number(Counter)
            "Times that a full or damaged disk ended this member's role."
    }
    "Ensemble" {
        quorum_size: Polled(Gauge) "Voting members."
        learners: Polled(Gauge) "On the leader: connected followers and observers."
        synced_followers: Polled(Gauge) "On the leader: synchronised followers."
        synced_non_voting_followers: Polled(Gauge)
            "On the leader: synchronised followers that the active configuration gives no vote."
        synced_observers: Polled(Gauge) "Synchronised observers that learn from this member."
        pending_syncs: Polled(Gauge) "On the leader: syncs and resumed sessions that wait for a quorum."
        leader_uptime: Polled(Gauge) "On the leader: milliseconds since it began to serve."
        looking_count: Number(Counter) "Times that this member began to look for a leader."
        election_time: Series(Summary) "Milliseconds until a leader was elected."
        follower_sync_time: Series(Summary)
            "Milliseconds from an election until this member served as a follower."
        observer_sync_time: Series(Summary)
            "Milliseconds from an election until this member served as an observer."
        unavailable_time: Series(Summary) "Milliseconds of each period without a role."
        leader_unavailable_time: Series(Summary)
            "Milliseconds of each period without a role after which this member led."
        diff_count: Number(Counter) "Synchronisations of learners from the log."
        snap_count: Number(Counter) "Synchronisations of learners with a snapshot."
        inflight_diff_count: Series(Summary)
            "Synchronisations from the log in progress when one begins."
        inflight_snap_count: Series(Summary)
            "Synchronisations with a snapshot in progress when one begins."
        learner_handler_qp_size: Series(Summary, "key")
            "Packets in each learner's queue when one is sent."
        learner_handler_qp_time_ms: Series(Quantiles, "key")
            "Time that a packet waits in each learner's queue."
        socket_closing_time: Series(Summary) "Milliseconds to close a learner's connection."
    }
    "Process" {
        uptime: Polled(Gauge) "Milliseconds since the database was first loaded."
        jvm_pause_time_ms: Series(Quantiles)
            "Pauses of the process or its engine that were longer than a tick."
        open_file_descriptor_count: Polled(Gauge) "Open file descriptors."
        max_file_descriptor_count: Polled(Gauge) "The limit on open file descriptors."
        process_open_fds: Polled(Gauge) "Open file descriptors."
        process_max_fds: Polled(Gauge) "The limit on open file descriptors."
        process_cpu_seconds_total: Polled(Counter) "CPU time in user and kernel mode."
        process_resident_memory_bytes: Polled(Gauge) "Resident memory."
        process_virtual_memory_bytes: Polled(Gauge) "Virtual memory."
        process_start_time_seconds: Polled(Gauge) "When the server started, since 1970."
    }
    "Only in Zabra" {
        serving: Polled(Gauge) "1 while this member serves clients, otherwise 0."
        member_state: Polled(Gauge, "state")
            "1 for the current state: leader, follower, observer, standalone, read-only or not- \
             serving."
        current_epoch: Polled(Gauge)
            "The epoch of the last leader that this member synchronised with."
        fsync_duration_seconds: Series(Histogram(SECONDS)) "Time of each write to the log with its fsync."
        fsync_threshold_exceed_count: Number(Counter)
            "Writes to the log that took longer than `fsync.warningthresholdms`."
        proposal_commit_duration_seconds: Series(Histogram(SECONDS))
            "On a leader or standalone server: time from a proposal to its commit."
        request_queue_duration_seconds: Series(Histogram(SECONDS))
            "Time that a batch of writes waits until it is prepared or forwarded."
        apply_duration_seconds: Series(Histogram(SECONDS))
            "Time to decode and apply a batch and pass on its replies."
        fsync_batch_transactions: Series(Histogram(COUNTS)) "Transactions in one write to the log."
        apply_batch_transactions: Series(Histogram(COUNTS)) "Transactions applied in one batch."
        learner_lag_transactions: Polled(Gauge, "learner")
            "Proposals of this epoch that a follower has not acknowledged. For an observer: \
             commits since its oldest unanswered ping."
        learner_lag_ms: Polled(Gauge, "learner")
            "Age of a follower's oldest unacknowledged proposal, of an observer's oldest \
             unanswered ping, or of a synchronisation in progress."
        log_size_bytes: Polled(Gauge) "All log files, with their preallocated space."
        snapshot_size_bytes: Polled(Gauge) "All snapshots."
        last_snapshot_size_bytes: Polled(Gauge) "The newest snapshot."
        last_snapshot_age_seconds: Polled(Gauge) "Time since the newest snapshot was written."
        archive_active: Polled(Gauge)
            "1 if this member archives, 0 on a standby. A standby has no other `archive_` metric."
        archive_lag_seconds: Polled(Gauge)
            "Time since the archive was last known to be complete; 0 while it is."
        archive_failing: Polled(Gauge) "1 while archiving fails. `/member` has the error."
        archive_gaps: Polled(Gauge) "Periods in the archive that can't be restored."
        archive_size_bytes: Polled(Gauge) "All archived snapshots and logs."
        archive_snapshot_age_seconds: Polled(Gauge) "Age of the newest archived snapshot."
        archive_verification_failed: Polled(Gauge) "1 if the archive's last verification failed."
        archive_verification_age_seconds: Polled(Gauge) "Time since that verification."
        archive_forked: Polled(Gauge) "1 while the archive has a fork that needs a person's choice."
        archive_drill_timestamp_seconds: Polled(Gauge)
            "When the last drill has passed, in seconds since 1970; 0 if none has."
        archive_drill_duration_seconds: Polled(Gauge) "How long that drill took."
        last_backup_age_seconds: Polled(Gauge)
            "Time since `/commands/snapshot` sent a whole snapshot. Absent if none since the start."
        disk_free_bytes: Polled(Gauge, "dir")
            "Free space on the file system of `data` (snapshots) or `log`."
        disk_size_bytes: Polled(Gauge, "dir") "Size of the file system of `data` or `log`."
        disk_low: Polled(Gauge) "1 while a volume has less free space than its reserve, otherwise 0."
        disk_refusing_writes: Polled(Gauge)
            "1 while this leader refuses writes because disks are almost full, otherwise 0."
        disk_full_in_seconds: Polled(Gauge)
            "Forecast time until only the reserve is left. Absent without steady growth."
        disk_check_age_seconds: Polled(Gauge)
            "Time since all old snapshots and logs were checked. Absent before the first check."
        disk_damaged_files: Number(Counter) "Damaged snapshots and logs that checks or a start found."
        wrong_trees_replaced: Number(Counter) "Trees that differed from a quorum's, and that a leader's snapshot replaced."
        observer_agreed_transactions: Polled(Counter)
            "On an unlisted observer: transactions after which its tree had the leader's digest."
        observer_agreed_seconds: Polled(Counter)
            "On an unlisted observer: time for which it has followed a leader with such a tree."
        observer_has_differed: Polled(Gauge)
            "On an unlisted observer: 1 if its tree has ever had another digest, otherwise 0."
        observer_peak_memory_bytes: Polled(Gauge) "On an unlisted observer: the most memory that it has used."
        observer_snapshots: Polled(Counter)
            "On an unlisted observer: snapshots that leaders have begun to send to it."
        undo_shortened: Polled(Gauge)
            "1 while undo reaches less far than `autopurge.retainHours`, because files were deleted for space."
        undo_range_seconds: Polled(Gauge) "How far back this member's snapshots and logs reach."
        certificate_expiry_timestamp_seconds: Polled(Gauge, "port")
            "When the certificate for `client` or `quorum` expires, since 1970."
        certificate_start_timestamp_seconds: Polled(Gauge, "port")
            "When the certificate for `client` or `quorum` became valid, since 1970."
        certificate_reload_failed: Polled(Gauge, "port")
            "1 while the certificate files for `client` or `quorum` can't be used, otherwise 0."
        memory_used_bytes: Polled(Gauge)
            "Memory that the system can't reclaim. Absent without a memory limit."
        memory_limit_bytes: Polled(Gauge)
            "The limit of the cgroup, or `memoryLimitBytes`. Absent without a limit."
        memory_refusing_writes: Polled(Gauge)
            "1 while this leader refuses writes because a voter is near its memory limit, otherwise 0."
        connection_memory_bytes: Polled(Gauge) "Memory of all connections' requests and replies."
        connection_memory_limit_bytes: Polled(Gauge) "The limit `connectionMemoryMaxBytes`."
        requests_over_limit: Number(Counter)
            "Requests refused by a limit that Apache's server lacks, except for disks and the memory limit. The log names the limit."
        connections_over_limit: Number(Counter)
            "Connections closed by a limit on replies, events, long reads, watches, rates or the sessions of a shared ensemble."
        connections_closed_for_memory: Polled(Counter)
            "Connections closed because others needed the memory."
        unsent_reply_bytes: Polled(Gauge) "Replies and events that wait for all clients."
        unsent_reply_max_bytes: Polled(Gauge)
            "Replies and events that wait for the client with the most."
        unsent_reply_limit_bytes: Polled(Gauge)
            "The limit on replies and events that wait for one client."
        watch_memory_bytes: Polled(Gauge) "Memory of all watches."
        watch_memory_limit_bytes: Polled(Gauge) "The limit `watchMaxBytes`."
        identity_bytes: Polled(Gauge) "Memory of the clients' identities."
        commit_log_bytes: Polled(Gauge)
            "Committed transactions that are kept in memory for learners."
        plaintext_clients: Polled(Gauge)
            "Clients connected without TLS, except over the loopback interface."
        wrong_session_passwords: Polled(Counter) "Clients that gave a wrong password for a session."
        audit_lines_dropped: Polled(Counter) "Lines that the audit log could not write in time."
        log_lines_dropped: Number(Counter) "Log lines that standard error did not accept in time."
        log_lines_suppressed: Number(Counter)
            "Log lines about clients that were omitted, because the same message was too frequent."
        internal_errors: Number(Counter) "Panics. Each may have ended a connection or background work."
    }
}

const NO_THROTTLE: &str = "Apache's optional throttles have no effect. See `outstanding_requests`.";
const NO_CACHE: &str = "Only long lists of children are cached, and that is not counted.";

/// Apache's metrics that Zabra does not have, and why.
pub(crate) const EXCEPTIONS: &[(&str, &str)] = &[
    ("response_packet_cache_hits", NO_CACHE),
    ("response_packet_cache_misses", NO_CACHE),
    ("response_packet_get_children_cache_hits", NO_CACHE),
    ("response_packet_get_children_cache_misses", NO_CACHE),
    (
        "concurrent_request_processing_in_commit_processor",
        "There is no pool of workers: each connection's task answers its own reads.",
    ),
    (
        "quit_leading_due_to_disloyal_voter",
        "`looking_count` counts all ends of a role, and the log names each reason.",
    ),
    ("tls_handshake_exceeded", "A handshake above the limit counts in `unsuccessful_handshake`."),
    (
        "observer_master_id",
        "An observer knows its master only by address. See the master's `learner_lag_ms`.",
    ),
    ("request_throttle_wait_count", NO_THROTTLE),
    ("large_requests_rejected", NO_THROTTLE),
    ("connection_token_deficit", NO_THROTTLE),
    ("connection_drop_probability", NO_THROTTLE),
    ("jvm_*", "There is no JVM, so `exportJvmInfo` has no effect. See `process_*`."),
];
