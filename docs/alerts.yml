# Alert rules for Prometheus; see monitoring.md. Members with the same labels `job` and `cluster`
# count as one cluster.
groups:
  - name: pintle
    rules:
      - alert: PintleMemberDown
        expr: up{job="pintle"} == 0
        for: 3m
        labels: {severity: critical}
        annotations: {summary: "Member {{ $labels.instance }} is down."}
      - alert: PintleNoLeader
        expr: etcd_server_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "Member {{ $labels.instance }} has no leader."}
      # Without the label, a change of cause does not restart the two minutes.
      - alert: PintleMemberUnfit
        expr: max without (cause) (pintle_member_unfit) == 1
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "Member {{ $labels.instance }} is unfit."}
      - alert: PintleAlarm
        expr: etcd_debugging_server_alarms > 0
        labels: {severity: critical}
        annotations: {summary: "Member {{ $labels.instance }} reports the alarm {{ $labels.alarm_type }}."}
      - alert: PintleRepairStuck
        expr: pintle_repair_active == 1
        for: 10m
        labels: {severity: critical}
        annotations: {summary: "Member {{ $labels.instance }} does not finish its repair."}
      - alert: PintleLeaseStuck
        expr: pintle_stuck_leases > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "Member {{ $labels.instance }} has no room to revoke an expired lease."}
      - alert: PintleOtherCluster
        expr: pintle_other_cluster == 1
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "Member {{ $labels.instance }} holds the data of another cluster than its peers."}
      - alert: PintleUpFault
        expr: max without (title, fix) (pintle_up_fault{fault!="application-certificate"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} reports the fault {{ $labels.fault }}, and `pintlectl status` has its fix."}
      # Shorten both spans if your certificates are meant to last less than two months.
      - alert: PintleCertificateExpires
        expr: pintle_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} has less than 30 days left in {{ $labels.file }}."}
      - alert: PintleCertificateCritical
        expr: pintle_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        labels: {severity: critical}
        annotations: {summary: "Member {{ $labels.instance }} has less than 3 days left in {{ $labels.file }}."}
      - alert: PintleApplicationCertificateExpires
        expr: min without (instance) (pintle_application_certificate_expiry_timestamp_seconds > 0) - time() < 30 * 86400
        labels: {severity: warning}
        annotations: {summary: "The newest certificate of the application {{ $labels.application }} has less than 30 days left."}
      - alert: PintleApplicationCertificateUnknown
        expr: max without (instance) (pintle_application_certificate_unknown) > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "The cluster does not know when the certificate of the application {{ $labels.application }} expires. Invite it again."}
      - alert: PintleNearQuota
        expr: etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes > 0.8
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} is near its quota."}
      - alert: PintleFrequentElections
        expr: increase(etcd_server_leader_changes_seen_total[15m]) > 3
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} sees frequent elections."}
      - alert: PintleFailedProposals
        expr: increase(etcd_server_proposals_failed_total[15m]) > 5
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} has failed proposals."}
      - alert: PintleApplyLag
        expr: etcd_server_proposals_committed_total - etcd_server_proposals_applied_total > 1000
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} is slow to apply its log."}
      - alert: PintleSlowLog
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} is slow to sync its log."}
      - alert: PintleSlowStore
        expr: histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} is slow to commit its store."}
      - alert: PintleSlowNetwork
        expr: histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} has a slow link to a peer."}
      - alert: PintleFewDescriptors
        expr: process_open_fds{job="pintle"} / process_max_fds > 0.8
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} has few file descriptors left."}
      # A series appears with its first step, which `increase` would miss.
      - alert: PintleRepairRan
        expr: pintle_repair_steps_total unless pintle_repair_steps_total == pintle_repair_steps_total offset 1h
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} has repaired itself, so check its hardware."}
      - alert: PintleNoScrub
        expr: increase(pintle_scrub_passes_total[6h]) == 0
        for: 6h
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} finishes no scrub."}
      - alert: PintleBackupFailed
        expr: increase(pintle_backup_failures_total[15m]) > 0
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} has a backup that failed, hangs or is unconfirmed."}
      - alert: PintleNoUsableBackup
        expr: pintle_backup_local_none_usable == 1
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} has no usable backup, and cannot make one."}
      - alert: PintleBackupSpace
        expr: pintle_backup_local_missing_bytes > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} lacks {{ $value | humanize }}B of disk space for its backups."}
      # Put your --snapshot-schedule into both places.
      - alert: PintleNoBackup
        expr: time() - pintle_backup_last_success_timestamp_seconds > 6 * 3600
        for: 6h
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} has missed its scheduled backups."}

  # A member that cannot list the bucket misses what the others upload, and one without a leader
  # misses writes. So a fault of the bucket counts only if all of the best informed members have it.
  - name: pintle-bucket
    rules:
      # 2 for a member that lists the bucket, and 1 for one that does not. Having a leader adds 2.
      - record: pintle:bucket_rank
        expr: |
          2 * etcd_server_has_leader + (
            (2 * (pintle_backup_offsite_known == 1) unless ignoring (fault) pintle_backup_offsite_fault{fault="list"} == 1)
            or 0 * pintle_backup_offsite_known + 1)
      - record: pintle:bucket_best_informed
        expr: pintle:bucket_rank == on (job, cluster) group_left max by (job, cluster) (pintle:bucket_rank)
      - alert: PintleBucketLags
        expr: |
          min by (job, cluster) (
            pintle_backup_offsite_fault{fault="lag"} and ignoring (fault) pintle:bucket_best_informed) == 1
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "No member sees the latest writes in the bucket."}
      - alert: PintleBucketBackupMissed
        expr: |
          min by (job, cluster) (
            pintle_backup_offsite_fault{fault="snapshot-overdue"} and ignoring (fault) pintle:bucket_best_informed) == 1
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "A scheduled backup has not reached the bucket."}
      - alert: PintleBucketUnknown
        expr: max by (job, cluster) (pintle_backup_offsite_known) == 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "No member knows what the bucket holds."}
      - alert: PintleBucketFails
        expr: pintle_backup_offsite_fault{fault!="lag", fault!="snapshot-overdue", fault!="unencrypted"} == 1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} cannot use the bucket."}
      - alert: PintleBucketUnencrypted
        expr: pintle_backup_offsite_fault{fault="unencrypted"} == 1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Member {{ $labels.instance }} uploads backups in the clear, and nobody has chosen that."}
      - alert: PintleBucketHoles
        expr: min by (job, cluster) (pintle_backup_offsite_holes and pintle:bucket_best_informed) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The log in the bucket has holes."}
