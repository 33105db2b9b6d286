# Alert rules for Prometheus. The label "code" is the health code of cv health. prometheus.yml names the jobs that they expect.
groups:
  - name: curvine-health
    rules:
      - alert: CurvineNoLeader
        expr: count by (cluster) (up{job="curvine-master"}) unless on (cluster) curvine_master_leading == 1
        for: 1m
        labels: {severity: critical, code: NO_LEADER}
        annotations:
          summary: nobody leads
          description: Run "cv health" for the action, and "cv health explain NO_LEADER" for the cause.
      - alert: CurvineTwoClusters
        expr: sum by (cluster) (curvine_master_leading) > 1
        for: 2m
        labels: {severity: critical, code: TWO_CLUSTERS}
        annotations:
          summary: two clusters serve
          description: Run "cv health" for the action, and "cv health explain TWO_CLUSTERS" for the cause.
      - alert: CurvineMasterLeftBehind
        expr: curvine_master_incarnation < on (cluster) group_left max by (cluster) (curvine_master_incarnation)
        for: 5m
        labels: {severity: warning, code: MASTER_LEFT_BEHIND}
        annotations:
          summary: a master was left behind by a later incarnation of the cluster
          description: Run "cv health" for the action, and "cv health explain MASTER_LEFT_BEHIND" for the cause.
      - alert: CurvineMasterDown
        expr: up{job="curvine-master"} == 0
        for: 2m
        labels: {severity: warning, code: MASTER_DOWN}
        annotations:
          summary: a master is down
          description: Run "cv health" for the action, and "cv health explain MASTER_DOWN" for the cause.
      - alert: CurvineMasterNoJournal
        expr: sum by (cluster) (up{job="curvine-master"}) > sum by (cluster) (curvine_journal_attached)
        for: 2m
        labels: {severity: warning, code: MASTER_NO_JOURNAL}
        annotations:
          summary: a master has no journal
          description: Run "cv health" for the action, and "cv health explain MASTER_NO_JOURNAL" for the cause.
      - alert: CurvineMasterNotMember
        expr: curvine_journal_warnings % 8 >= 4
        for: 15m
        labels: {severity: warning, code: MASTER_NOT_MEMBER}
        annotations:
          summary: a master's journal is no member
          description: Run "cv health" for the action, and "cv health explain MASTER_NOT_MEMBER" for the cause.
      - alert: CurvineDiskNearlyFull
        expr: curvine_master_disk_low == 1
        for: 1m
        labels: {severity: critical, code: DISK_NEARLY_FULL}
        annotations:
          summary: a disk is nearly full
          description: Run "cv health" for the action, and "cv health explain DISK_NEARLY_FULL" for the cause.
      - alert: CurvineMasterDamaged
        expr: curvine_master_damaged == 1
        labels: {severity: critical, code: MASTER_DAMAGED}
        annotations:
          summary: a master cannot read all of its database
          description: Run "cv health" for the action, and "cv health explain MASTER_DAMAGED" for the cause.
      - alert: CurvineJournalNotVoting
        expr: max by (cluster) (curvine_journal_peers_connected and curvine_journal_role == 4) + 1 < count by (cluster) (curvine_journal_role)
        for: 5m
        labels: {severity: warning, code: JOURNAL_NOT_VOTING}
        annotations:
          summary: a journal does not vote
          description: Run "cv health" for the action, and "cv health explain JOURNAL_NOT_VOTING" for the cause.
      - alert: CurvineMasterDiskSlow
        expr: curvine_master_disk_wait_seconds >= 2
        for: 1m
        labels: {severity: warning, code: MASTER_DISK_SLOW}
        annotations:
          summary: a master's disk is slow or hangs
          description: Run "cv health" for the action, and "cv health explain MASTER_DISK_SLOW" for the cause.
      - alert: CurvineJournalDiskSlow
        expr: curvine_journal_disk_wait_seconds >= 2
        for: 1m
        labels: {severity: warning, code: JOURNAL_DISK_SLOW}
        annotations:
          summary: a journal's disk is slow or hangs
          description: Run "cv health" for the action, and "cv health explain JOURNAL_DISK_SLOW" for the cause.
      - alert: CurvineJournalDown
        expr: up{job="curvine-journal"} == 0
        for: 2m
        labels: {severity: warning, code: JOURNAL_DOWN}
        annotations:
          summary: a journal is down
          description: Run "cv health" for the action, and "cv health explain JOURNAL_DOWN" for the cause.
      - alert: CurvineWorkerOut
        expr: max by (cluster) (curvine_master_workers_out and curvine_master_leading == 1) > 0
        for: 1m
        labels: {severity: warning, code: WORKER_OUT}
        annotations:
          summary: a worker is out, others have its share
          description: Run "cv health" for the action, and "cv health explain WORKER_OUT" for the cause.
      - alert: CurvineWorkerDown
        expr: max by (cluster) (curvine_master_workers_down and curvine_master_leading == 1) > 0
        for: 2m
        labels: {severity: warning, code: WORKER_DOWN}
        annotations:
          summary: a worker is down
          description: Run "cv health" for the action, and "cv health explain WORKER_DOWN" for the cause.
      - alert: CurvineWorkerFailing
        expr: max by (cluster) (curvine_master_workers_failing and curvine_master_leading == 1) > 0
        for: 1m
        labels: {severity: warning, code: WORKER_FAILING}
        annotations:
          summary: a worker runs, but its clients fail
          description: Run "cv health" for the action, and "cv health explain WORKER_FAILING" for the cause.
      - alert: CurvineWorkerSlow
        expr: max by (cluster) (curvine_master_workers_slow and curvine_master_leading == 1) > 0
        for: 2m
        labels: {severity: warning, code: WORKER_SLOW}
        annotations:
          summary: a worker is much slower than the others
          description: Run "cv health" for the action, and "cv health explain WORKER_SLOW" for the cause.
      - alert: CurvineLinkTrouble
        expr: max by (cluster) (curvine_master_workers_link_trouble and curvine_master_leading == 1) > 0
        for: 5m
        labels: {severity: warning, code: LINK_TROUBLE}
        annotations:
          summary: a worker fails or is slow for some clients
          description: Run "cv health" for the action, and "cv health explain LINK_TROUBLE" for the cause.
      - alert: CurvineWorkerNoBucket
        expr: max by (cluster) (curvine_master_workers_bucket_trouble and curvine_master_leading == 1) > 0
        for: 2m
        labels: {severity: warning, code: WORKER_NO_BUCKET}
        annotations:
          summary: one worker cannot read from a bucket
          description: Run "cv health" for the action, and "cv health explain WORKER_NO_BUCKET" for the cause.
      - alert: CurvineDataLost
        expr: max by (cluster) (curvine_master_lost_files and curvine_master_leading == 1) > 0
        labels: {severity: critical, code: DATA_LOST}
        annotations:
          summary: a file has lost data
          description: Run "cv health" for the action, and "cv health explain DATA_LOST" for the cause.
      - alert: CurvineDataUnreachable
        expr: max by (cluster) (curvine_master_worker_unreachable_bytes and curvine_master_leading == 1) > 0
        for: 2m
        labels: {severity: critical, code: DATA_UNREACHABLE}
        annotations:
          summary: unsaved data is on a worker that is down
          description: Run "cv health" for the action, and "cv health explain DATA_UNREACHABLE" for the cause.
      - alert: CurvineReplicasMissing
        expr: max by (cluster) (curvine_master_repair_short_blocks and curvine_master_leading == 1) > 0
        for: 10m
        labels: {severity: warning, code: REPLICAS_MISSING}
        annotations:
          summary: written data has too few replicas
          description: Run "cv health" for the action, and "cv health explain REPLICAS_MISSING" for the cause.
      - alert: CurvineTooFewHosts
        expr: max by (cluster) (curvine_master_replicas_wanted > (curvine_master_replica_hosts > 0) and curvine_master_leading == 1)
        for: 10m
        labels: {severity: warning, code: TOO_FEW_HOSTS}
        annotations:
          summary: there are fewer hosts than replicas
          description: Run "cv health" for the action, and "cv health explain TOO_FEW_HOSTS" for the cause.
      - alert: CurvineWorkerTrouble
        expr: max by (cluster) (curvine_master_workers_trouble and curvine_master_leading == 1) > 0
        for: 2m
        labels: {severity: warning, code: WORKER_TROUBLE}
        annotations:
          summary: a worker has trouble
          description: Run "cv health" for the action, and "cv health explain WORKER_TROUBLE" for the cause.
      - alert: CurvineDiskErrors
        expr: max by (cluster) (curvine_master_workers_disk_errors and curvine_master_leading == 1) > 0
        labels: {severity: warning, code: DISK_ERRORS}
        annotations:
          summary: a worker's disk returns damaged data
          description: Run "cv health" for the action, and "cv health explain DISK_ERRORS" for the cause.
      - alert: CurvineDataInMemory
        expr: max by (cluster) (curvine_master_worker_misplaced_bytes and curvine_master_leading == 1) > 0
        for: 1m
        labels: {severity: warning, code: DATA_IN_MEMORY}
        annotations:
          summary: written data is in memory instead of on a disk
          description: Run "cv health" for the action, and "cv health explain DATA_IN_MEMORY" for the cause.
      - alert: CurvineWorkerNearlyFull
        expr: max by (cluster) (curvine_master_workers_nearly_full and curvine_master_leading == 1) > 0
        for: 5m
        labels: {severity: warning, code: WORKER_NEARLY_FULL}
        annotations:
          summary: a worker is nearly full of unsaved data
          description: Run "cv health" for the action, and "cv health explain WORKER_NEARLY_FULL" for the cause.
      - alert: CurvineUnsavedBlocked
        expr: max by (cluster) (curvine_master_unsaved_blocked and curvine_master_leading == 1) > 0
        for: 5m
        labels: {severity: critical, code: UNSAVED_BLOCKED}
        annotations:
          summary: changes cannot be saved to their bucket
          description: Run "cv health" for the action, and "cv health explain UNSAVED_BLOCKED" for the cause.
      - alert: CurvineWriteConflict
        expr: max by (cluster) (curvine_master_write_conflicts and curvine_master_leading == 1) > 0
        for: 5m
        labels: {severity: warning, code: WRITE_CONFLICT}
        annotations:
          summary: a written file has lost a conflict
          description: Run "cv health" for the action, and "cv health explain WRITE_CONFLICT" for the cause.
      - alert: CurvineUnsavedPaused
        expr: max by (cluster) (curvine_master_unsaved_paused and curvine_master_leading == 1) > 0
        for: 5m
        labels: {severity: warning, code: UNSAVED_PAUSED}
        annotations:
          summary: write-back is paused while changes wait
          description: Run "cv health" for the action, and "cv health explain UNSAVED_PAUSED" for the cause.
      - alert: CurvineUnsavedOld
        expr: max by (cluster) (curvine_master_unsaved_old and curvine_master_leading == 1) > 0
        for: 5m
        labels: {severity: warning, code: UNSAVED_OLD}
        annotations:
          summary: changes have waited too long for their bucket
          description: Run "cv health" for the action, and "cv health explain UNSAVED_OLD" for the cause.
      - alert: CurvineBucketSilent
        expr: max by (cluster) (curvine_master_mounts_failing and curvine_master_leading == 1) > 0
        for: 2m
        labels: {severity: warning, code: BUCKET_SILENT}
        annotations:
          summary: a bucket does not respond
          description: Run "cv health" for the action, and "cv health explain BUCKET_SILENT" for the cause.
      - alert: CurvineBucketReadsFail
        expr: max by (cluster) (curvine_master_workers_reads_fail and curvine_master_leading == 1) > 0
        for: 1m
        labels: {severity: critical, code: BUCKET_READS_FAIL}
        annotations:
          summary: workers cannot read from a bucket
          description: Run "cv health" for the action, and "cv health explain BUCKET_READS_FAIL" for the cause.
      - alert: CurvineMasterBehind
        expr: curvine_master_committed_index - curvine_master_applied_index > 10000
        for: 5m
        labels: {severity: warning, code: MASTER_BEHIND}
        annotations:
          summary: a master applies more slowly than the journal commits
          description: Run "cv health" for the action, and "cv health explain MASTER_BEHIND" for the cause.
      - alert: CurvineJournalBehind
        expr: max by (cluster) (curvine_journal_lag_entries) > 10000
        for: 5m
        labels: {severity: warning, code: JOURNAL_BEHIND}
        annotations:
          summary: a voter lags behind the leader
          description: Run "cv health" for the action, and "cv health explain JOURNAL_BEHIND" for the cause.
      - alert: CurvineOverBudget
        expr: max by (cluster) (curvine_master_mounts_over_budget and curvine_master_leading == 1) > 0
        labels: {severity: warning, code: OVER_BUDGET}
        annotations:
          summary: an attachment has cost more than its budget
          description: Run "cv health" for the action, and "cv health explain OVER_BUDGET" for the cause.
      - alert: CurvineClockSkew
        expr: max by (cluster) ((curvine_master_workers_clock_skewed > 0 or curvine_master_clock_skewed) and curvine_master_leading == 1) > 0
        for: 10m
        labels: {severity: warning, code: CLOCK_SKEW}
        annotations:
          summary: the clocks of two hosts differ
          description: Run "cv health" for the action, and "cv health explain CLOCK_SKEW" for the cause.
      - alert: CurvineCertificateExpires
        expr: max by (cluster) (curvine_master_certificates_expiring and curvine_master_leading == 1) > 0
        for: 5m
        labels: {severity: warning, code: CERTIFICATE_EXPIRES}
        annotations:
          summary: a certificate is about to expire
          description: Run "cv health" for the action, and "cv health explain CERTIFICATE_EXPIRES" for the cause.
      - alert: CurvineMasterAddressWrong
        expr: curvine_master_workers_up == 0 and curvine_master_leading == 1 and on (cluster) up{job="curvine-worker"} == 1
        for: 5m
        labels: {severity: critical, code: MASTER_ADDRESS_WRONG}
        annotations:
          summary: workers run, and none of them finds the leader
          description: Run "cv health" for the action, and "cv health explain MASTER_ADDRESS_WRONG" for the cause.
      - alert: CurvineCertificateExpired
        expr: max by (cluster) (curvine_master_certificates_expired and curvine_master_leading == 1) > 0
        for: 1m
        labels: {severity: critical, code: CERTIFICATE_EXPIRED}
        annotations:
          summary: a certificate has expired
          description: Run "cv health" for the action, and "cv health explain CERTIFICATE_EXPIRED" for the cause.
      - alert: CurvineWorkerCloned
        expr: max by (cluster) (curvine_master_workers_cloned and curvine_master_leading == 1) > 0
        for: 1m
        labels: {severity: warning, code: WORKER_CLONED}
        annotations:
          summary: two workers have the same id
          description: Run "cv health" for the action, and "cv health explain WORKER_CLONED" for the cause.
      - alert: CurvineGatewayDown
        expr: max by (cluster) (curvine_master_gateways_down and curvine_master_leading == 1) > 0
        for: 2m
        labels: {severity: warning, code: GATEWAY_DOWN}
        annotations:
          summary: a gateway is down
          description: Run "cv health" for the action, and "cv health explain GATEWAY_DOWN" for the cause.
      - alert: CurvineBackupOverdue
        expr: max by (cluster) (curvine_master_backup_overdue and curvine_master_leading == 1) > 0
        for: 15m
        labels: {severity: warning, code: BACKUP_OVERDUE}
        annotations:
          summary: a backup is overdue
          description: Run "cv health" for the action, and "cv health explain BACKUP_OVERDUE" for the cause.
      - alert: CurvineDrillFailed
        expr: max by (cluster) (curvine_master_drill_failed and curvine_master_leading == 1) > 0
        for: 15m
        labels: {severity: warning, code: DRILL_FAILED}
        annotations:
          summary: a backup could not be restored
          description: Run "cv health" for the action, and "cv health explain DRILL_FAILED" for the cause.
      - alert: CurvineStrayKeys
        expr: max by (cluster) (curvine_master_stray_keys and curvine_master_leading == 1) > 0
        for: 1h
        labels: {severity: info, code: STRAY_KEYS}
        annotations:
          summary: a bucket has staging keys that no file owns
          description: Run "cv health" for the action, and "cv health explain STRAY_KEYS" for the cause.
      - alert: CurvineInMaintenance
        expr: max by (cluster) (curvine_master_nodes_in_maintenance and curvine_master_leading == 1) > 0
        for: 12h
        labels: {severity: info, code: IN_MAINTENANCE}
        annotations:
          summary: a host is in maintenance
          description: Run "cv health" for the action, and "cv health explain IN_MAINTENANCE" for the cause.
      - alert: CurvineReplicasDown
        expr: max by (cluster) (curvine_master_down_blocks and curvine_master_leading == 1) > 0
        for: 5m
        labels: {severity: info, code: REPLICAS_DOWN}
        annotations:
          summary: written data has replicas on a worker that is down
          description: Run "cv health" for the action, and "cv health explain REPLICAS_DOWN" for the cause.
      - alert: CurvineKeyUnusable
        expr: max by (cluster) (curvine_master_keys_unusable and curvine_master_leading == 1) > 0
        for: 5m
        labels: {severity: warning, code: KEY_UNUSABLE}
        annotations:
          summary: a key no longer works
          description: Run "cv health" for the action, and "cv health explain KEY_UNUSABLE" for the cause.
      - alert: CurvineKeyExpires
        expr: max by (cluster) (curvine_master_keys_expiring and curvine_master_leading == 1) > 0
        for: 5m
        labels: {severity: warning, code: KEY_EXPIRES}
        annotations:
          summary: a key is about to expire
          description: Run "cv health" for the action, and "cv health explain KEY_EXPIRES" for the cause.
      - alert: CurvineQuotaFull
        expr: max by (cluster) (curvine_master_quotas_full and curvine_master_leading == 1) > 0
        for: 5m
        labels: {severity: warning, code: QUOTA_FULL}
        annotations:
          summary: a quota is full
          description: Run "cv health" for the action, and "cv health explain QUOTA_FULL" for the cause.
      - alert: CurvineListingSlow
        expr: max by (cluster) (curvine_master_ufs_slow_listings and curvine_master_leading == 1) > 0
        for: 15m
        labels: {severity: info, code: LISTING_SLOW}
        annotations:
          summary: names are not renewed within max_staleness
          description: Run "cv health" for the action, and "cv health explain LISTING_SLOW" for the cause.
      - alert: CurvineQuotaNearlyFull
        expr: max by (cluster) (curvine_master_quotas_nearly_full and curvine_master_leading == 1) > 0
        for: 15m
        labels: {severity: info, code: QUOTA_NEARLY_FULL}
        annotations:
          summary: a quota is nearly full
          description: Run "cv health" for the action, and "cv health explain QUOTA_NEARLY_FULL" for the cause.
      - alert: CurvineTableNearlyFull
        expr: max by (cluster) (curvine_master_tables_nearly_full and curvine_master_leading == 1) > 0
        for: 5m
        labels: {severity: warning, code: TABLE_NEARLY_FULL}
        annotations:
          summary: a table of the masters is nearly full
          description: Run "cv health" for the action, and "cv health explain TABLE_NEARLY_FULL" for the cause.
      - alert: CurvineOpenToNetwork
        expr: max by (cluster) (curvine_master_open_to_network and curvine_master_leading == 1) > 0
        for: 5m
        labels: {severity: warning, code: OPEN_TO_NETWORK}
        annotations:
          summary: the cluster is open to other hosts
          description: Run "cv health" for the action, and "cv health explain OPEN_TO_NETWORK" for the cause.
      - alert: CurvineTwoVoters
        expr: count by (cluster) (up{job="curvine-journal"}) == 2
        for: 1h
        labels: {severity: warning, code: TWO_VOTERS}
        annotations:
          summary: two voters, the loss of either stops all changes
          description: Run "cv health" for the action, and "cv health explain TWO_VOTERS" for the cause.
      - alert: CurvineClientSilent
        expr: max by (cluster) (curvine_master_sessions_silent and curvine_master_leading == 1) > 0
        for: 2m
        labels: {severity: info, code: CLIENT_SILENT}
        annotations:
          summary: a client has not reached the new leader
          description: Run "cv health" for the action, and "cv health explain CLIENT_SILENT" for the cause.
      - alert: CurvineVersionsDiffer
        expr: count by (cluster) (count by (cluster, version) (curvine_build_info{job!="curvine-fuse"})) > 1
        for: 1d
        labels: {severity: info, code: VERSIONS_DIFFER}
        annotations:
          summary: daemons run different versions
          description: Run "cv health" for the action, and "cv health explain VERSIONS_DIFFER" for the cause.
      - alert: CurvineUpgradeUnfinished
        expr: min by (cluster) (curvine_master_feature_level_max) > max by (cluster) (curvine_master_feature_level)
        for: 7d
        labels: {severity: info, code: UPGRADE_UNFINISHED}
        annotations:
          summary: an upgrade is not finished
          description: Run "cv health" for the action, and "cv health explain UPGRADE_UNFINISHED" for the cause.

  # Events, and mounts: cv health does not show these.
  - name: curvine-events
    rules:
      - alert: CurvineAcknowledgedChangesLost
        expr: increase(curvine_master_lost_acked_ops_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: a failover lost changes that were acknowledged early (ack mode local or applied)
          description: The log of this master lists each of them.
      - alert: CurvineLeaderFlapping
        expr: sum by (cluster) (increase(curvine_master_leaderships_total[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: the leader changes again and again
          description: Run "cv doctor" on the hosts of the masters.
      - alert: CurvineMountDown
        expr: up{job="curvine-fuse"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: a mount does not respond
          description: Run "cv mount" on its host.
      - alert: CurvineMountTimeouts
        expr: increase(curvine_fuse_deadlines_missed_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: programs get errors because requests of a mount time out
          description: Run "cv health", then "cv doctor" on its host.
