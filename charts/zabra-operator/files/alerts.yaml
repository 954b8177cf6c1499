# Only ZooKeeperQuorumLost pages. Warnings that follow from a lost quorum stay silent meanwhile.
groups:
  - name: zabra-operator
    rules:
      - alert: ZooKeeperQuorumLost
        # The members' own state counts while the operator reports nothing.
        expr: |-
          (
            max by (namespace, name) (zookeeper_operator_cluster_quorum_available)
            or max by (namespace, name) (member_state{job="zookeeper-members", state!~"not-serving|read-only"})
            or 0 * max by (namespace, name) (up{job="zookeeper-members"})
          ) == 0
          unless on (namespace, name) zookeeper_operator_cluster_restoring == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.name }} has had no quorum for a minute and does not serve clients"
          description: "Run `kubectl -n {{ $labels.namespace }} describe zk {{ $labels.name }}`. The conditions name the missing members and explain how to recover."
      - alert: ZooKeeperMemberMissing
        expr: |-
          zookeeper_operator_cluster_members_serving < zookeeper_operator_cluster_members_wanted
          unless zookeeper_operator_cluster_quorum_available == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.name }} has had missing members for 10 minutes"
          description: "Run `kubectl -n {{ $labels.namespace }} describe zk {{ $labels.name }}`. The conditions name the members and the reasons."
      - alert: ZooKeeperClusterDegraded
        expr: |-
          zookeeper_operator_cluster_degraded == 1
          unless (zookeeper_operator_cluster_quorum_available == 0 unless zookeeper_operator_cluster_restoring == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.name }} is degraded and needs manual intervention"
          description: "Run `kubectl -n {{ $labels.namespace }} describe zk {{ $labels.name }}`. The condition Degraded explains the problem and what to do."
      - alert: ZooKeeperClusterWithoutOperator
        expr: zookeeper_operator_cluster_left_alone == 1 unless on (namespace, name) zookeeper_operator_cluster_degraded
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The operator that is responsible for {{ $labels.namespace }}/{{ $labels.name }} does not report metrics about it"
          description: "The namespace of that operator is in status.operator or in the annotation zookeeper.ensemble.dev/operator. If the operator no longer exists, let another one take over: `kubectl -n {{ $labels.namespace }} annotate --overwrite zk {{ $labels.name }} zookeeper.ensemble.dev/operator=NAMESPACE` with the namespace of the other operator."
      - alert: ZooKeeperOperatorReconcileErrors
        expr: sum(rate(zookeeper_operator_reconciles_total{outcome="error"}[10m])) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The Zabra operator has failed to reconcile ensembles for 10 minutes"
          description: "The operator's log and the ensembles' condition Degraded (reason ReconcileFailed) contain the error."
      - alert: ZooKeeperOperatorDown
        expr: absent(zookeeper_operator_reconciles_total)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "No Zabra operator reports metrics"
          description: "The ensembles keep serving clients. Their configuration and status do not change until the operator runs again."
      - alert: ZooKeeperDiskFillingUp
        expr: |-
          min by (namespace, name, pod) (
            disk_free_bytes{job="zookeeper-members"} / disk_size_bytes < 0.1
            or (disk_free_bytes{job="zookeeper-members"} / disk_size_bytes and on (namespace, name, pod) disk_full_in_seconds < 6 * 3600)
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} has {{ $value | humanizePercentage }} of its disk space left"
          description: "A member with a full disk stops serving. Increase the size in spec.storage."
      - alert: ZooKeeperMemoryFillingUp
        # Writes are refused from about 75 %.
        expr: max by (namespace, name, pod) (memory_used_bytes{job="zookeeper-members"} / memory_limit_bytes) > 0.65
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} uses {{ $value | humanizePercentage }} of its memory limit"
          description: "Near the limit, writes that add data are refused. `kubectl zk doctor -n {{ $labels.namespace }} {{ $labels.name }}` says which nodes fill it, and who writes them."
      - alert: ZooKeeperMemoryGrowing
        # A member that has just started is still filling its buffers.
        expr: |-
          max by (namespace, name) (
            predict_linear(memory_used_bytes{job="zookeeper-members"}[30m], 4 * 3600) / memory_limit_bytes > 0.75
            and memory_used_bytes / memory_limit_bytes > 0.25
            and delta(memory_used_bytes[5m]) > 0
            and uptime > 30 * 60 * 1000
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "At its present growth, {{ $labels.namespace }}/{{ $labels.name }} will refuse writes within 4 hours"
          description: "`kubectl zk doctor -n {{ $labels.namespace }} {{ $labels.name }}` says which nodes grow, and who writes them."
      - alert: ZooKeeperWritesRefused
        # Near a limit, short refusals alternate with short pauses.
        expr: |-
          max by (namespace, name) (
            max_over_time(disk_refusing_writes{job="zookeeper-members"}[5m]) == 1
            or max_over_time(memory_refusing_writes{job="zookeeper-members"}[5m]) == 1
          )
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.name }} refuses writes, because its disks or its memory are nearly full"
          description: "Run `kubectl zk doctor -n {{ $labels.namespace }} {{ $labels.name }}`. Then increase the size in spec.storage or the memory limit in spec.pod.resources, or delete the nodes that it names."
      - alert: ZooKeeperUserNearQuota
        expr: max by (namespace, name, user) (zookeeper_operator_user_quota_used_percent) >= 90
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.user }} has used {{ $value }} % of a quota in {{ $labels.namespace }}/{{ $labels.name }}"
          description: "At the quota, its writes fail. The condition Degraded of its ZooKeeperUser names the quota."
      - alert: ZooKeeperFileDamaged
        # increase() misses damage that a member finds before it is first scraped.
        expr: |-
          max by (namespace, name, pod) (
            increase(disk_damaged_files{job="zookeeper-members"}[1h]) > 0
            or disk_damaged_files{job="zookeeper-members"} > 0 and uptime{job="zookeeper-members"} < 3600000
          )
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} found a damaged file"
          description: "Its log names the file. If this happens again, replace the volume."
      - alert: ZooKeeperNoArchiver
        expr: |-
          (
            max by (namespace, name) (archive_active{job="zookeeper-members"}) == 0
            or max by (namespace, name) (zookeeper_operator_cluster_archiver_missing) == 1
          )
          unless on (namespace, name) zookeeper_operator_cluster_quorum_available == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "No member of {{ $labels.namespace }}/{{ $labels.name }} writes the archive"
          description: "Check that the operator runs, and that the ensemble is not paused."
      - alert: ZooKeeperArchiveFailing
        expr: |-
          max by (namespace, name) (archive_failing{job="zookeeper-members"}) == 1
          unless on (namespace, name) zookeeper_operator_cluster_quorum_available == 0
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.name }} cannot write its archive"
          description: "Run `kubectl -n {{ $labels.namespace }} describe zk {{ $labels.name }}`. The condition ContinuousArchiving has the error."
      - alert: ZooKeeperArchiveLagging
        expr: |-
          max by (namespace, name) (archive_lag_seconds{job="zookeeper-members"}) > 30
          unless on (namespace, name) archive_failing == 1
          unless on (namespace, name) zookeeper_operator_cluster_quorum_available == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The archive of {{ $labels.namespace }}/{{ $labels.name }} is {{ $value | humanizeDuration }} behind"
          description: "Check the bandwidth to the storage, and the CPU limit of the member in status.backup.member."
      - alert: ZooKeeperArchiveGap
        expr: |-
          max by (namespace, name) (archive_gaps{job="zookeeper-members"})
          > min by (namespace, name) (min_over_time(archive_gaps{job="zookeeper-members"}[1d]))
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The archive of {{ $labels.namespace }}/{{ $labels.name }} has a new gap"
          description: "Run `kubectl -n {{ $labels.namespace }} describe zk {{ $labels.name }}`. The periods in status.backup.gaps cannot be restored."
      - alert: ZooKeeperArchiveVerificationFailed
        expr: max by (namespace, name) (archive_verification_failed{job="zookeeper-members"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The archive of {{ $labels.namespace }}/{{ $labels.name }} failed its check"
          description: "Run `kubectl -n {{ $labels.namespace }} describe zk {{ $labels.name }}`. The error is in status.backup.verification."
      - alert: ZooKeeperArchiveForked
        expr: max by (namespace, name) (archive_forked{job="zookeeper-members"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Another history is archived beside that of {{ $labels.namespace }}/{{ $labels.name }}"
          description: "Run `kubectl -n {{ $labels.namespace }} describe zk {{ $labels.name }}`. The condition ContinuousArchiving names the branches."
      - alert: ZooKeeperArchiveDrillOld
        expr: time() - max by (namespace, name) (archive_drill_timestamp_seconds{job="zookeeper-members"}) > 86400
        for: 25h
        labels:
          severity: warning
        annotations:
          summary: "The daily restore of the archive of {{ $labels.namespace }}/{{ $labels.name }} does not pass"
          description: "Run `kubectl zk archive drill {{ $labels.name }} -n {{ $labels.namespace }}`, which prints the cause."
      - alert: ZooKeeperSnapshotsFailing
        expr: max by (namespace, name, pod) (increase(snapshot_error_count{job="zookeeper-members"}[1h])) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} could not write a snapshot"
          description: "Without snapshots, its transaction logs grow. Its log has the error."
      - alert: ZooKeeperDiskSlow
        expr: histogram_quantile(0.99, sum by (namespace, name, pod, le) (rate(fsync_duration_seconds_bucket{job="zookeeper-members"}[5m]))) > 0.25
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "fsync takes {{ $value | humanizeDuration }} on {{ $labels.namespace }}/{{ $labels.pod }}"
          description: "Every write waits for fsync on a quorum. Use a faster volume for the transaction log."
      - alert: ZooKeeperWritesSlow
        expr: histogram_quantile(0.99, sum by (namespace, name, le) (rate(proposal_commit_duration_seconds_bucket{job="zookeeper-members"}[5m]))) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Writes take {{ $value | humanizeDuration }} in {{ $labels.namespace }}/{{ $labels.name }}"
          description: "Run `kubectl zk doctor -n {{ $labels.namespace }} {{ $labels.name }}`."
      - alert: ZooKeeperMemberLagging
        expr: max by (namespace, name, learner) (learner_lag_ms{job="zookeeper-members"}) > 2000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "server.{{ $labels.learner }} of {{ $labels.namespace }}/{{ $labels.name }} is more than 2 s behind its leader"
          description: "Its clients read old data. Run `kubectl zk doctor -n {{ $labels.namespace }} {{ $labels.name }}`."
      - alert: ZooKeeperFrequentElections
        expr: max by (namespace, name) (changes(current_epoch{job="zookeeper-members"}[30m])) > 5
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.name }} has elected {{ $value }} leaders in 30 minutes"
          description: "Each election delays writes. The log line `looking for a leader` has the reason."
      - alert: ZooKeeperDataDiffers
        expr: |-
          max by (namespace, name, pod) (digest_mismatches_count{job="zookeeper-members"}) > 0
          or max by (namespace, name, pod) (increase(wrong_trees_replaced{job="zookeeper-members"}[1h])) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The data of {{ $labels.namespace }}/{{ $labels.pod }} differs from its leader's"
          description: "Delete nothing before you have compared the members. If all followers report this, the leader's data is the wrong one."
      - alert: ZooKeeperMemberNearLimit
        expr: |-
          max by (namespace, name, pod) (
            connection_memory_bytes{job="zookeeper-members"} / (connection_memory_limit_bytes > 0) > 0.5
            or watch_memory_bytes{job="zookeeper-members"} / (watch_memory_limit_bytes > 0) > 0.8
            or process_open_fds{job="zookeeper-members"} / process_max_fds > 0.5
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} uses {{ $value | humanizePercentage }} of a limit for connections, watches or open files"
          description: "At the limit, it refuses or disconnects clients. If a member fails, the others get its clients. Run `kubectl zk top -n {{ $labels.namespace }} {{ $labels.name }}`."
      - alert: ZooKeeperClientsOverLimit
        expr: |-
          sum by (namespace, name) (
            increase(connections_over_limit{job="zookeeper-members"}[5m]) + increase(requests_over_limit[5m])
          ) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A limit of {{ $labels.namespace }}/{{ $labels.name }} keeps closing connections or refusing requests"
          description: "The members' logs name the limit and the session. Run `kubectl zk doctor -n {{ $labels.namespace }} {{ $labels.name }}`."
      - alert: ZooKeeperUndoShortened
        expr: min by (namespace, name) (undo_shortened{job="zookeeper-members"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Undo of {{ $labels.namespace }}/{{ $labels.name }} reaches less far than it should"
          description: "All members have deleted logs for space. Enlarge the volumes, or find the writer with `kubectl zk top -n {{ $labels.namespace }} {{ $labels.name }}`."
      - alert: ZooKeeperCertificateExpiring
        expr: |-
          min by (namespace, name, port) (
            certificate_expiry_timestamp_seconds{job="zookeeper-members"} - time()
            < (certificate_expiry_timestamp_seconds - certificate_start_timestamp_seconds) / 6
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.port }} certificate of {{ $labels.namespace }}/{{ $labels.name }} expires in {{ $value | humanizeDuration }}"
          description: "It should have been renewed. Run `kubectl -n {{ $labels.namespace }} describe zk {{ $labels.name }}`."
      - alert: ZooKeeperCertificateNotLoaded
        expr: max by (namespace, name, pod) (certificate_reload_failed{job="zookeeper-members"}) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} cannot use its new certificate"
          description: "It keeps the previous one. Its log has the file and the reason."
      - alert: ZooKeeperAuditLinesDropped
        expr: max by (namespace, name, pod) (increase(audit_lines_dropped{job="zookeeper-members"}[30m])) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The audit log of {{ $labels.namespace }}/{{ $labels.pod }} is incomplete"
          description: "Events arrived faster than the member could write them."
      - alert: ZooKeeperInternalError
        expr: max by (namespace, name, pod) (internal_errors{job="zookeeper-members"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} has had an internal error"
          description: "Background work may have stopped. Save the member's log, then restart it."
      - alert: ZooKeeperMemberNotScraped
        expr: |-
          max by (namespace, name, pod) (up{job="zookeeper-members"}) == 0
          unless on (namespace, name) zookeeper_operator_cluster_members_serving < zookeeper_operator_cluster_members_wanted
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus gets no metrics from {{ $labels.namespace }}/{{ $labels.pod }}"
          description: "Other alerts about this member cannot fire. Check whether a NetworkPolicy closes port 7000."
