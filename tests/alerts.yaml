# Tests of the chart's alerts, for `promtool test rules`. Each test lists all alerts that fire after 30 minutes, so it
# also shows that the ensemble `good` causes none. A series has one value a minute.
rule_files: [../charts/zabra-operator/files/alerts.yaml]
tests:
  - name: an outage fires one alert, and an election none
    interval: 1m
    input_series:
      - &operator {series: 'zookeeper_operator_reconciles_total{outcome="success"}', values: 0+2x60}
      - {series: 'zookeeper_operator_cluster_quorum_available{name="bad"}', values: '0x60'}
      - {series: 'zookeeper_operator_cluster_degraded{name="bad"}', values: '1x60'}
      - {series: 'zookeeper_operator_cluster_members_serving{name="bad"}', values: '0x60'}
      - {series: 'zookeeper_operator_cluster_members_wanted{name="bad"}', values: '3x60'}
      - {series: 'up{job="zookeeper-members", name="bad", pod="0"}', values: '0x60'}
      - {series: 'up{job="zookeeper-members", name="bad", pod="1"}', values: '0x60'}
      - {series: 'member_state{job="zookeeper-members", name="bad", pod="2", state="not-serving"}', values: '1x60'}
      - {series: 'zookeeper_operator_cluster_quorum_available{name="good"}', values: '1x29 0 1'}
    promql_expr_test:
      - expr: &firing count by (alertname, name, severity) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperQuorumLost", name="bad", severity="critical"}', value: 1}
  - name: an outage pages while the operator is down
    interval: 1m
    input_series:
      - {series: 'member_state{job="zookeeper-members", name="bad", state="not-serving"}', values: '1x60'}
      - {series: 'member_state{job="zookeeper-members", name="bad", state="read-only"}', values: '1x60'}
      - {series: 'member_state{job="zookeeper-members", name="good", state="not-serving"}', values: '1x60'}
      - {series: 'member_state{job="zookeeper-members", name="good", state="follower"}', values: '1x60'}
      - {series: 'up{job="zookeeper-members", name="bad"}', values: '1x60'}
      - {series: 'up{job="zookeeper-members", name="good"}', values: '1x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperQuorumLost", name="bad", severity="critical"}', value: 1}
          - {labels: '{alertname="ZooKeeperOperatorDown", severity="warning"}', value: 1}
  - name: an outage pages while the operator and all members are down
    interval: 1m
    input_series:
      - {series: 'up{job="zookeeper-members", name="bad"}', values: '0x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperQuorumLost", name="bad", severity="critical"}', value: 1}
          - {labels: '{alertname="ZooKeeperOperatorDown", severity="warning"}', value: 1}
          - {labels: '{alertname="ZooKeeperMemberNotScraped", name="bad", severity="warning"}', value: 1}
  - name: a member that cannot run does not page
    interval: 1m
    input_series:
      - *operator
      - {series: 'zookeeper_operator_cluster_quorum_available{name="bad"}', values: '1x60'}
      - {series: 'zookeeper_operator_cluster_degraded{name="bad"}', values: '1x60'}
      - {series: 'zookeeper_operator_cluster_members_serving{name="bad"}', values: '2x60'}
      - {series: 'zookeeper_operator_cluster_members_wanted{name="bad"}', values: '3x60'}
      - {series: 'up{job="zookeeper-members", name="bad"}', values: '0x60'}
      - {series: 'zookeeper_operator_cluster_members_serving{name="good"}', values: '3x25 2x9'}
      - {series: 'zookeeper_operator_cluster_members_wanted{name="good"}', values: '3x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperMemberMissing", name="bad", severity="warning"}', value: 1}
          - {labels: '{alertname="ZooKeeperClusterDegraded", name="bad", severity="warning"}', value: 1}
  - name: ClusterWithoutOperator
    interval: 1m
    input_series:
      - *operator
      - {series: 'zookeeper_operator_cluster_left_alone{name="bad"}', values: '1x60'}
      - {series: 'zookeeper_operator_cluster_left_alone{name="good"}', values: '1x60'}
      - {series: 'zookeeper_operator_cluster_degraded{name="good"}', values: '0x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperClusterWithoutOperator", name="bad", severity="warning"}', value: 1}
  - name: OperatorReconcileErrors
    interval: 1m
    input_series:
      - *operator
      - {series: 'zookeeper_operator_reconciles_total{outcome="error"}', values: '0+6x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperOperatorReconcileErrors", severity="warning"}', value: 1}
  - name: DiskFillingUp
    interval: 1m
    input_series:
      - *operator
      - {series: 'disk_free_bytes{job="zookeeper-members", name="good"}', values: '30x60'}
      - {series: 'disk_size_bytes{job="zookeeper-members", name="good"}', values: '100x60'}
      - {series: 'disk_free_bytes{job="zookeeper-members", name="bad"}', values: '30x60'}
      - {series: 'disk_full_in_seconds{job="zookeeper-members", name="good"}', values: '90000x60'}
      - {series: 'disk_full_in_seconds{job="zookeeper-members", name="bad"}', values: '9000x60'}
      - {series: 'disk_size_bytes{job="zookeeper-members", name="bad"}', values: '100x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperDiskFillingUp", name="bad", severity="warning"}', value: 1}
  - name: DiskSlow
    interval: 1m
    input_series:
      - *operator
      - {series: 'fsync_duration_seconds_bucket{job="zookeeper-members", name="good", le="0.01"}', values: '0+60x60'}
      - {series: 'fsync_duration_seconds_bucket{job="zookeeper-members", name="good", le="5"}', values: '0+60x60'}
      - {series: 'fsync_duration_seconds_bucket{job="zookeeper-members", name="good", le="+Inf"}', values: '0+60x60'}
      - {series: 'fsync_duration_seconds_bucket{job="zookeeper-members", name="bad", le="0.01"}', values: '0+6x60'}
      - {series: 'fsync_duration_seconds_bucket{job="zookeeper-members", name="bad", le="5"}', values: '0+60x60'}
      - {series: 'fsync_duration_seconds_bucket{job="zookeeper-members", name="bad", le="+Inf"}', values: '0+60x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperDiskSlow", name="bad", severity="warning"}', value: 1}
  - name: WritesSlow
    interval: 1m
    input_series:
      - *operator
      - {series: 'proposal_commit_duration_seconds_bucket{job="zookeeper-members", name="good", le="0.01"}', values: '0+60x60'}
      - {series: 'proposal_commit_duration_seconds_bucket{job="zookeeper-members", name="good", le="5"}', values: '0+60x60'}
      - {series: 'proposal_commit_duration_seconds_bucket{job="zookeeper-members", name="good", le="+Inf"}', values: '0+60x60'}
      - {series: 'proposal_commit_duration_seconds_bucket{job="zookeeper-members", name="bad", le="0.01"}', values: '0+6x60'}
      - {series: 'proposal_commit_duration_seconds_bucket{job="zookeeper-members", name="bad", le="5"}', values: '0+60x60'}
      - {series: 'proposal_commit_duration_seconds_bucket{job="zookeeper-members", name="bad", le="+Inf"}', values: '0+60x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperWritesSlow", name="bad", severity="warning"}', value: 1}
  - name: MemberLagging
    interval: 1m
    input_series:
      - *operator
      - {series: 'learner_lag_ms{job="zookeeper-members", name="good", learner="2"}', values: '50x60'}
      - {series: 'learner_lag_ms{job="zookeeper-members", name="bad", learner="2"}', values: '3000x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperMemberLagging", name="bad", severity="warning"}', value: 1}
  - name: FrequentElections
    interval: 1m
    input_series:
      - *operator
      - {series: 'current_epoch{job="zookeeper-members", name="good"}', values: '1 2 3 4x57'}
      - {series: 'current_epoch{job="zookeeper-members", name="bad"}', values: '1+1x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperFrequentElections", name="bad", severity="warning"}', value: 1}
  - name: DataDiffers
    interval: 1m
    input_series:
      - *operator
      - {series: 'digest_mismatches_count{job="zookeeper-members", name="good"}', values: '0x60'}
      - {series: 'digest_mismatches_count{job="zookeeper-members", name="bad"}', values: '0 1x59'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperDataDiffers", name="bad", severity="warning"}', value: 1}
  - name: MemberNearLimit
    interval: 1m
    input_series:
      - *operator
      - {series: 'watch_memory_bytes{job="zookeeper-members", name="good"}', values: '70x60'}
      - {series: 'watch_memory_limit_bytes{job="zookeeper-members", name="good"}', values: '100x60'}
      - {series: 'watch_memory_bytes{job="zookeeper-members", name="bad"}', values: '90x60'}
      - {series: 'watch_memory_limit_bytes{job="zookeeper-members", name="bad"}', values: '100x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperMemberNearLimit", name="bad", severity="warning"}', value: 1}
  - name: MemberNearLimit if another one fails
    interval: 1m
    input_series:
      - *operator
      - {series: 'process_open_fds{job="zookeeper-members", name="bad"}', values: '72x60'}
      - {series: 'process_max_fds{job="zookeeper-members", name="bad"}', values: '100x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperMemberNearLimit", name="bad", severity="warning"}', value: 1}
  - name: ClientsOverLimit
    interval: 1m
    input_series:
      - *operator
      - {series: 'connections_over_limit{job="zookeeper-members", name="good"}', values: '0x25 9x35'}
      - {series: 'requests_over_limit{job="zookeeper-members", name="good"}', values: '0x60'}
      - {series: 'connections_over_limit{job="zookeeper-members", name="bad"}', values: '0+9x60'}
      - {series: 'requests_over_limit{job="zookeeper-members", name="bad"}', values: '0x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperClientsOverLimit", name="bad", severity="warning"}', value: 1}
  - name: UndoShortened
    interval: 1m
    input_series:
      - *operator
      - {series: 'undo_shortened{job="zookeeper-members", name="good"}', values: '0x60'}
      - {series: 'undo_shortened{job="zookeeper-members", name="bad"}', values: '1x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperUndoShortened", name="bad", severity="warning"}', value: 1}
  - name: CertificateExpiring
    interval: 1m
    input_series:
      - *operator
      - {series: 'certificate_expiry_timestamp_seconds{job="zookeeper-members", name="good"}', values: '30000x60'}
      - {series: 'certificate_start_timestamp_seconds{job="zookeeper-members", name="good"}', values: '-60000x60'}
      - {series: 'certificate_expiry_timestamp_seconds{job="zookeeper-members", name="bad"}', values: '10000x60'}
      - {series: 'certificate_start_timestamp_seconds{job="zookeeper-members", name="bad"}', values: '-80000x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperCertificateExpiring", name="bad", severity="warning"}', value: 1}
  - name: CertificateNotLoaded
    interval: 1m
    input_series:
      - *operator
      - {series: 'certificate_reload_failed{job="zookeeper-members", name="good"}', values: '1 0x59'}
      - {series: 'certificate_reload_failed{job="zookeeper-members", name="bad"}', values: '1x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperCertificateNotLoaded", name="bad", severity="warning"}', value: 1}
  - name: AuditLinesDropped
    interval: 1m
    input_series:
      - *operator
      - {series: 'audit_lines_dropped{job="zookeeper-members", name="good"}', values: '7x60'}
      - {series: 'audit_lines_dropped{job="zookeeper-members", name="bad"}', values: '0+1x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperAuditLinesDropped", name="bad", severity="warning"}', value: 1}
  - name: InternalError
    interval: 1m
    input_series:
      - *operator
      - {series: 'internal_errors{job="zookeeper-members", name="good"}', values: '0x60'}
      - {series: 'internal_errors{job="zookeeper-members", name="bad"}', values: '1x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperInternalError", name="bad", severity="warning"}', value: 1}
  - name: MemberNotScraped
    interval: 1m
    input_series:
      - {series: 'zookeeper_operator_cluster_quorum_available{name="bad"}', values: '1x60'}
      - {series: 'zookeeper_operator_cluster_quorum_available{name="good"}', values: '1x60'}
      - *operator
      - {series: 'up{job="zookeeper-members", name="good"}', values: '0 0 1x58'}
      - {series: 'up{job="zookeeper-members", name="bad"}', values: '0x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperMemberNotScraped", name="bad", severity="warning"}', value: 1}
  - name: SnapshotsFailing
    interval: 1m
    input_series:
      - *operator
      - {series: 'snapshot_error_count{job="zookeeper-members", name="good"}', values: '7x60'}
      - {series: 'snapshot_error_count{job="zookeeper-members", name="bad"}', values: '0+1x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperSnapshotsFailing", name="bad", severity="warning"}', value: 1}
  - name: MemoryFillingUp
    interval: 1m
    input_series:
      - *operator
      - {series: 'memory_used_bytes{job="zookeeper-members", name="good"}', values: '50x60'}
      - {series: 'memory_limit_bytes{job="zookeeper-members", name="good"}', values: '100x60'}
      - {series: 'memory_used_bytes{job="zookeeper-members", name="bad"}', values: '70x60'}
      - {series: 'memory_limit_bytes{job="zookeeper-members", name="bad"}', values: '100x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperMemoryFillingUp", name="bad", severity="warning"}', value: 1}
  - name: MemoryGrowing
    interval: 1m
    input_series:
      - *operator
      - {series: 'memory_used_bytes{job="zookeeper-members", name="step"}', values: '100x40 400x19'}
      - {series: 'memory_limit_bytes{job="zookeeper-members", name="step"}', values: '1000x60'}
      - {series: 'uptime{job="zookeeper-members", name="step"}', values: '3600000+60000x60'}
      - {series: 'memory_used_bytes{job="zookeeper-members", name="slow"}', values: '300+1x60'}
      - {series: 'memory_limit_bytes{job="zookeeper-members", name="slow"}', values: '1000x60'}
      - {series: 'uptime{job="zookeeper-members", name="slow"}', values: '3600000+60000x60'}
      - {series: 'memory_used_bytes{job="zookeeper-members", name="bad"}', values: '200+3x60'}
      - {series: 'memory_limit_bytes{job="zookeeper-members", name="bad"}', values: '1000x60'}
      - {series: 'uptime{job="zookeeper-members", name="bad"}', values: '3600000+60000x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 55m
        exp_samples:
          - {labels: '{alertname="ZooKeeperMemoryGrowing", name="bad", severity="warning"}', value: 1}
  - name: WritesRefused
    interval: 1m
    input_series:
      - *operator
      - {series: 'disk_refusing_writes{job="zookeeper-members", name="good"}', values: '0x60'}
      - {series: 'disk_refusing_writes{job="zookeeper-members", name="bad"}', values: '1x60'}
      - {series: 'disk_refusing_writes{job="zookeeper-members", name="memory"}', values: '0x60'}
      - {series: 'memory_refusing_writes{job="zookeeper-members", name="memory"}', values: '0x27 1 0x30'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperWritesRefused", name="bad", severity="critical"}', value: 1}
          - {labels: '{alertname="ZooKeeperWritesRefused", name="memory", severity="critical"}', value: 1}
  - name: UserNearQuota
    interval: 1m
    input_series:
      - *operator
      - {series: 'zookeeper_operator_user_quota_used_percent{name="good", user="a.app"}', values: '89x60'}
      - {series: 'zookeeper_operator_user_quota_used_percent{name="bad", user="a.app"}', values: '90x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperUserNearQuota", name="bad", severity="warning"}', value: 1}
  - name: FileDamaged
    interval: 1m
    input_series:
      - *operator
      - {series: 'disk_damaged_files{job="zookeeper-members", name="good"}', values: '1x60'}
      - {series: 'disk_damaged_files{job="zookeeper-members", name="bad"}', values: '0x20 1x40'}
      - {series: 'uptime{job="zookeeper-members", name="good"}', values: '3600000+60000x60'}
      - {series: 'disk_damaged_files{job="zookeeper-members", name="started"}', values: '1x60'}
      - {series: 'uptime{job="zookeeper-members", name="started"}', values: '0+60000x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperFileDamaged", name="started", severity="warning"}', value: 1}
          - {labels: '{alertname="ZooKeeperFileDamaged", name="bad", severity="warning"}', value: 1}
  - name: NoArchiver
    interval: 1m
    input_series:
      - *operator
      - {series: 'archive_active{job="zookeeper-members", name="good"}', values: '0x60'}
      - {series: 'archive_active{job="zookeeper-members", name="bad"}', values: '0x60'}
      - {series: 'archive_active{job="zookeeper-members", name="good", pod="1"}', values: '1x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperNoArchiver", name="bad", severity="warning"}', value: 1}
  - name: NoArchiver while no member reports an archive
    interval: 1m
    input_series:
      - *operator
      - {series: 'zookeeper_operator_cluster_archiver_missing{name="good"}', values: '0x60'}
      - {series: 'zookeeper_operator_cluster_archiver_missing{name="bad"}', values: '1x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperNoArchiver", name="bad", severity="warning"}', value: 1}
  - name: a restore does not page, and a failed one warns
    interval: 1m
    input_series:
      - *operator
      - {series: 'zookeeper_operator_cluster_quorum_available{name="good"}', values: '0x60'}
      - {series: 'zookeeper_operator_cluster_restoring{name="good"}', values: '1x60'}
      - {series: 'zookeeper_operator_cluster_degraded{name="good"}', values: '0x60'}
      - {series: 'zookeeper_operator_cluster_quorum_available{name="bad"}', values: '0x60'}
      - {series: 'zookeeper_operator_cluster_restoring{name="bad"}', values: '1x60'}
      - {series: 'zookeeper_operator_cluster_degraded{name="bad"}', values: '1x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperClusterDegraded", name="bad", severity="warning"}', value: 1}
  - name: ArchiveFailing
    interval: 1m
    input_series:
      - *operator
      - {series: 'archive_failing{job="zookeeper-members", name="good"}', values: '0x29 1 0'}
      - {series: 'archive_failing{job="zookeeper-members", name="bad"}', values: '1x60'}
      - {series: 'archive_lag_seconds{job="zookeeper-members", name="bad"}', values: '0+60x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperArchiveFailing", name="bad", severity="warning"}', value: 1}
  - name: ArchiveLagging
    interval: 1m
    input_series:
      - *operator
      - {series: 'archive_lag_seconds{job="zookeeper-members", name="good"}', values: '8x60'}
      - {series: 'archive_lag_seconds{job="zookeeper-members", name="bad"}', values: '45x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperArchiveLagging", name="bad", severity="warning"}', value: 1}
  - name: ArchiveGap
    interval: 1m
    input_series:
      - *operator
      - {series: 'archive_gaps{job="zookeeper-members", name="good"}', values: '1x60'}
      - {series: 'archive_gaps{job="zookeeper-members", name="bad", pod="0"}', values: '0x10'}
      - {series: 'archive_gaps{job="zookeeper-members", name="bad", pod="1"}', values: '_x20 1x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperArchiveGap", name="bad", severity="warning"}', value: 1}
  - name: ArchiveVerificationFailed
    interval: 1m
    input_series:
      - *operator
      - {series: 'archive_verification_failed{job="zookeeper-members", name="good"}', values: '0x60'}
      - {series: 'archive_verification_failed{job="zookeeper-members", name="bad"}', values: '1x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperArchiveVerificationFailed", name="bad", severity="warning"}', value: 1}
  - name: ArchiveForked
    interval: 1m
    input_series:
      - *operator
      - {series: 'archive_forked{job="zookeeper-members", name="good"}', values: '0x60'}
      - {series: 'archive_forked{job="zookeeper-members", name="bad"}', values: '1x60'}
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ZooKeeperArchiveForked", name="bad", severity="warning"}', value: 1}
  - name: ArchiveDrillOld
    interval: 4m
    input_series:
      - {series: 'archive_drill_timestamp_seconds{job="zookeeper-members", name="good"}', values: '0x360 86400x400'}
      - {series: 'archive_drill_timestamp_seconds{job="zookeeper-members", name="bad"}', values: '0x760'}
    promql_expr_test:
      - expr: count by (alertname, name, severity) (ALERTS{alertname="ZooKeeperArchiveDrillOld", alertstate="firing"})
        eval_time: 50h
        exp_samples:
          - {labels: '{alertname="ZooKeeperArchiveDrillOld", name="bad", severity="warning"}', value: 1}
