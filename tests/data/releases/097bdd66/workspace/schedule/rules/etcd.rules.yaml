---
# Alert rules for Prometheus, in two groups:
#
# etcd        uses etcd's own /metrics. The scrape job must have etcd in its name. Names, thresholds and times are those of
#             etcd's mixin (https://github.com/etcd-io/etcd/tree/main/contrib/mixin, alerts/alerts.libsonnet). Remove this
#             group if you load the mixin, as kube-prometheus does. The mixin's etcdGRPCRequestsSlow is missing here,
#             because it needs etcd's --metrics=extensive.
# nornir-etcd uses the output of an hourly `nornir-etcd verify --output etcd.prom`, and covers what the mixin does not.
#
# All series of a cluster need the label cluster. For etcd's own metrics, set it in your scrape configuration.
# Tests: promtool test rules etcd.rules.test.yaml
groups:
  - name: etcd
    rules:
      - alert: etcdMembersDown
        expr: |
          max by (job, cluster) (
              count by (job, cluster) (up{job=~".*etcd.*"} == 0)
            or
              count by (job, cluster) (
                sum by (job, cluster, To) (rate(etcd_network_peer_sent_failures_total{job=~".*etcd.*"}[2m])) > 0.01
              )
          )
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: Members of an etcd cluster are down.
          description: >-
            etcd cluster {{ $labels.cluster }}: members that Prometheus or their peers cannot reach: {{ $value }}.
          runbook: Run nornir-etcd verify to see whether host, container, port or certificate is the cause.

      - alert: etcdInsufficientMembers
        expr: |
          sum by (job, cluster) (up{job=~".*etcd.*"})
            < (count by (job, cluster) (up{job=~".*etcd.*"}) + 1) / 2
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: An etcd cluster has too few members for a quorum.
          description: >-
            etcd cluster {{ $labels.cluster }}: members that answer the scrape: {{ $value }}, fewer than a quorum.
          runbook: Bring the members back first. nornir-etcd verify shows why each of them is down.

      - alert: etcdNoLeader
        expr: etcd_server_has_leader{job=~".*etcd.*"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: An etcd member has no leader.
          description: "etcd cluster {{ $labels.cluster }}: member {{ $labels.instance }} has no leader."
          runbook: Check the quorum and the connections between members with nornir-etcd verify.

      - alert: etcdHighNumberOfLeaderChanges
        expr: |
          max by (job, cluster) (increase(etcd_server_leader_changes_seen_total{job=~".*etcd.*"}[15m])) >= 4
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: An etcd cluster changes its leader too often.
          description: >-
            etcd cluster {{ $labels.cluster }}: {{ $value | humanize }} leader changes within 15 minutes.
          runbook: Run nornir-etcd diagnose --since 1h to find the cause of the elections.

      - alert: etcdHighNumberOfFailedGRPCRequests
        expr: |
          100
            * sum by (job, cluster, instance, grpc_service, grpc_method) (
                rate(grpc_server_handled_total{job=~".*etcd.*", grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m])
              )
            / sum by (job, cluster, instance, grpc_service, grpc_method) (
                rate(grpc_server_handled_total{job=~".*etcd.*"}[5m])
              )
            > 1
        for: 10m
        labels:
          severity: warning
        annotations: &failed-requests
          summary: Requests to an etcd member fail.
          description: >-
            etcd cluster {{ $labels.cluster }}: {{ $value | humanize }} % of {{ $labels.grpc_method }} requests to
            {{ $labels.instance }} fail.
          runbook: >-
            The member's log shows the errors. nornir-etcd verify shows whether the member is healthy and has a quorum.

      - alert: etcdHighNumberOfFailedGRPCRequests
        expr: |
          100
            * sum by (job, cluster, instance, grpc_service, grpc_method) (
                rate(grpc_server_handled_total{job=~".*etcd.*", grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m])
              )
            / sum by (job, cluster, instance, grpc_service, grpc_method) (
                rate(grpc_server_handled_total{job=~".*etcd.*"}[5m])
              )
            > 5
        for: 5m
        labels:
          severity: critical
        annotations: *failed-requests

      - alert: etcdMemberCommunicationSlow
        expr: |
          histogram_quantile(
            0.99,
            sum by (job, cluster, instance, To, le) (
              rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~".*etcd.*"}[5m])
            )
          ) > 0.15
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The connection between two etcd members is slow.
          description: >-
            etcd cluster {{ $labels.cluster }}: 99 % of round trips from {{ $labels.instance }} to {{ $labels.To }} take
            up to {{ $value | humanizeDuration }}.
          runbook: Run nornir-etcd diagnose. For distant members, see https://etcd.io/docs/v3.5/tuning/.

      - alert: etcdHighNumberOfFailedProposals
        expr: rate(etcd_server_proposals_failed_total{job=~".*etcd.*"}[15m]) > 5
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Proposals to an etcd cluster fail.
          description: >-
            etcd cluster {{ $labels.cluster }}: {{ $value | humanize }} proposals a second fail on
            {{ $labels.instance }}.
          runbook: Elections or a lost quorum cause this. Run nornir-etcd verify, then nornir-etcd diagnose.

      - alert: etcdHighFsyncDurations
        expr: |
          histogram_quantile(
            0.99,
            sum by (job, cluster, instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*etcd.*"}[5m]))
          ) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations: &slow-fsync
          summary: The disk of an etcd member writes the WAL slowly.
          description: >-
            etcd cluster {{ $labels.cluster }}: the 99th percentile of the WAL's fsync on {{ $labels.instance }} is
            {{ $value | humanizeDuration }}.
          runbook: >-
            Run nornir-etcd diagnose to see whether the disk is slow or busy. At most 10 ms is recommended. See
            https://etcd.io/docs/v3.5/op-guide/hardware/#disks.

      - alert: etcdHighFsyncDurations
        expr: |
          histogram_quantile(
            0.99,
            sum by (job, cluster, instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*etcd.*"}[5m]))
          ) > 1
        for: 10m
        labels:
          severity: critical
        annotations: *slow-fsync

      - alert: etcdHighCommitDurations
        expr: |
          histogram_quantile(
            0.99,
            sum by (job, cluster, instance, le) (
              rate(etcd_disk_backend_commit_duration_seconds_bucket{job=~".*etcd.*"}[5m])
            )
          ) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The disk of an etcd member commits slowly.
          description: >-
            etcd cluster {{ $labels.cluster }}: the 99th percentile of the backend's commits on {{ $labels.instance }}
            is {{ $value | humanizeDuration }}.
          runbook: >-
            Run nornir-etcd diagnose to see whether the disk is slow or busy. At most 25 ms is recommended. See
            https://etcd.io/docs/v3.5/op-guide/hardware/#disks.

      - alert: etcdDatabaseQuotaLowSpace
        expr: |
          100
            * last_over_time(etcd_mvcc_db_total_size_in_bytes{job=~".*etcd.*"}[5m])
            / last_over_time(etcd_server_quota_backend_bytes{job=~".*etcd.*"}[5m])
            > 95
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: The database of an etcd member is nearly full.
          description: >-
            etcd cluster {{ $labels.cluster }}: the database of {{ $labels.instance }} fills {{ $value | humanize }} %
            of its quota. When it is full, etcd rejects writes.
          runbook: Run nornir-etcd maintain, or raise etcd_quota_backend_bytes and deploy.

      - alert: etcdExcessiveDatabaseGrowth
        expr: |
          predict_linear(etcd_mvcc_db_total_size_in_bytes{job=~".*etcd.*"}[4h], 4 * 60 * 60)
            > etcd_server_quota_backend_bytes{job=~".*etcd.*"}
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The database of an etcd member will be full within four hours.
          description: >-
            etcd cluster {{ $labels.cluster }}: if it keeps growing as in the last four hours, the database of
            {{ $labels.instance }} exceeds its quota within four hours.
          runbook: Run nornir-etcd usage to see what writes so much, and check whether compaction still runs.

      - alert: etcdDatabaseHighFragmentationRatio
        expr: |
          last_over_time(etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*etcd.*"}[5m])
            / last_over_time(etcd_mvcc_db_total_size_in_bytes{job=~".*etcd.*"}[5m])
            < 0.5
          and
          etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*etcd.*"} > 104857600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: More than half of the database of an etcd member is free space.
          description: >-
            etcd cluster {{ $labels.cluster }}: {{ $value | humanizePercentage }} of the database of
            {{ $labels.instance }} is in use.
          runbook: >-
            Run nornir-etcd maintain, which defragments one member at a time. See
            https://etcd.io/docs/v3.5/op-guide/maintenance/#defragmentation.

  - name: nornir-etcd
    rules:
      # A command's .prom file stays until the command runs again. A later verification supersedes its findings.
      # The series of a verification have no label runbook, unless verify and nightly write to different files.
      # In a shared file, each job keeps the result of the other one, with that label.
      - record: nornir_etcd:outdated_run
        expr: |
          nornir_etcd_run_timestamp_seconds
            < on (instance, cluster) group_left
          max by (instance, cluster) (nornir_etcd_run_timestamp_seconds{runbook=~"|verify|nightly"})

      # The last run of nightly. Its series get their label runbook when the hourly job replaces the file.
      - record: nornir_etcd:nightly_run
        expr: |
          nornir_etcd_run_timestamp_seconds{runbook="nightly"}
          or on (instance, cluster) (
            nornir_etcd_run_timestamp_seconds{runbook=""} and on (instance, cluster) nornir_etcd_run_info{runbook="nightly"}
          )

      - alert: nornirEtcdCertificateExpiring
        expr: |
          min by (cluster, member) (
            x509_cert_not_after{member!="", is_ca="false"}
            unless on (instance, cluster, runbook) nornir_etcd:outdated_run
          ) - time() < 30 * 86400
        labels:
          severity: warning
        annotations:
          summary: A certificate of an etcd member expires within 30 days.
          description: >-
            etcd cluster {{ $labels.cluster }}: a certificate of {{ $labels.member }} expires in
            {{ $value | humanizeDuration }}.
          runbook: &renew >-
            Run nornir-etcd certs renew, which restarts no member. nornir-etcd certs status shows all certificates.

      - alert: nornirEtcdCertificateExpiring
        expr: |
          min by (cluster, member) (
            x509_cert_not_after{member!="", is_ca="false"}
            unless on (instance, cluster, runbook) nornir_etcd:outdated_run
          ) - time() < 7 * 86400
        labels:
          severity: critical
        annotations:
          summary: A certificate of an etcd member expires within 7 days.
          description: >-
            etcd cluster {{ $labels.cluster }}: a certificate of {{ $labels.member }} expires in
            {{ $value | humanizeDuration }}. Then clients and peers can no longer connect.
          runbook: *renew

      - alert: nornirEtcdCaExpiring
        expr: |
          min by (cluster) (
            x509_cert_not_after{member!="", is_ca="true"}
            unless on (instance, cluster, runbook) nornir_etcd:outdated_run
          ) - time() < 365 * 86400
        labels:
          severity: warning
        annotations: &ca
          summary: The CA of an etcd cluster expires soon.
          description: >-
            etcd cluster {{ $labels.cluster }}: a CA on its members expires in {{ $value | humanizeDuration }}. Its
            certificates become invalid at the same time.
          runbook: >-
            Plan to replace it with nornir-etcd certs rotate-ca, which restarts one member at a time.
            nornir-etcd verify --check ca shows which CA it is.

      - alert: nornirEtcdCaExpiring
        expr: |
          min by (cluster) (
            x509_cert_not_after{member!="", is_ca="true"}
            unless on (instance, cluster, runbook) nornir_etcd:outdated_run
          ) - time() < 30 * 86400
        labels:
          severity: critical
        annotations: *ca

      - alert: nornirEtcdAlarmNoSpace
        expr: |
          max without (runbook) (
            nornir_etcd_member_alarm{alarm="NOSPACE"} == 1
            unless on (instance, cluster, runbook) nornir_etcd:outdated_run
          )
        labels:
          severity: critical
        annotations:
          summary: An etcd cluster rejects writes because its database is full.
          description: "etcd cluster {{ $labels.cluster }}: {{ $labels.member }} raised the alarm NOSPACE."
          runbook: >-
            Run nornir-etcd maintain, which compacts, defragments and disarms the alarm. See
            https://etcd.io/docs/v3.5/op-guide/maintenance/#space-quota.

      - alert: nornirEtcdAlarmCorrupt
        expr: |
          max without (runbook) (
            nornir_etcd_member_alarm{alarm="CORRUPT"} == 1
            unless on (instance, cluster, runbook) nornir_etcd:outdated_run
          )
        labels:
          severity: critical
        annotations:
          summary: The data of an etcd member is corrupt.
          description: "etcd cluster {{ $labels.cluster }}: {{ $labels.member }} raised the alarm CORRUPT."
          runbook: >-
            Stop this member and replace it. Keep a copy of its data. See
            https://etcd.io/docs/v3.5/op-guide/data_corruption/.

      - alert: nornirEtcdHashMismatch
        expr: |
          max without (runbook) (
            nornir_etcd_finding{code="cluster.hash"} == 2
            unless on (instance, cluster, runbook) nornir_etcd:outdated_run
          )
        labels:
          severity: critical
        annotations:
          summary: The members of an etcd cluster have different data.
          description: >-
            etcd cluster {{ $labels.cluster }}: the members have different hashes (HashKV) at the same revision.
          runbook: >-
            nornir-etcd verify --check cluster.hash shows which member differs. Replace this member. See
            https://etcd.io/docs/v3.5/op-guide/data_corruption/.

      - alert: nornirEtcdCriticalFinding
        # The excluded codes have their own alerts above.
        expr: |
          max without (runbook) (
            nornir_etcd_finding{code!~"cluster[.]hash|cluster[.]alarm|cert[.]expiring|ca[.]expiring"} == 2
            unless on (instance, cluster, runbook) nornir_etcd:outdated_run
          )
        labels:
          severity: critical
        annotations:
          summary: An etcd cluster has a critical finding.
          description: "etcd cluster {{ $labels.cluster }}: {{ $labels.code }} of {{ $labels.subject }} is critical."
          runbook: The report (report.json, or nornir-etcd verify) shows evidence and remedy.

      - alert: nornirEtcdVersionSkew
        # An upgrade that takes longer than two hours was probably interrupted.
        expr: |
          count by (cluster) (
            count by (cluster, version) (
              nornir_etcd_member_info{version!=""}
              unless on (instance, cluster, runbook) nornir_etcd:outdated_run
            )
          ) > 1
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: The members of an etcd cluster have run different versions for two hours.
          description: "etcd cluster {{ $labels.cluster }}: number of versions in use: {{ $value }}."
          runbook: >-
            An upgrade is running or was interrupted. To continue it, run the same nornir-etcd upgrade command again.

      - alert: nornirEtcdBackupOld
        # Without any backup there is no such metric. After a run of nightly, that is a critical finding.
        expr: time() - max without (runbook) (nornir_etcd_backup_timestamp_seconds) > 26 * 3600
        labels:
          severity: warning
        annotations:
          summary: The last backup of an etcd cluster is more than a day old.
          description: >-
            etcd cluster {{ $labels.cluster }}: the last backup was {{ $value | humanizeDuration }} ago.
          runbook: Check the log of the scheduled backup. The alert fires when the last one is 26 hours old.

      - alert: nornirEtcdBackupNotProven
        # Only a successful test restore writes this metric. Without it there is no alert.
        expr: time() - max without (runbook) (nornir_etcd_backup_proven_timestamp_seconds) > 35 * 86400
        labels:
          severity: warning
        annotations:
          summary: No backup of an etcd cluster was restored successfully for five weeks.
          description: >-
            etcd cluster {{ $labels.cluster }}: the last successful test restore was {{ $value | humanizeDuration }} ago.
          runbook: Run nornir-etcd backup check --rehearse at least once a month.

      - alert: nornirEtcdNightlyFailed
        expr: |
          max without (runbook) (nornir_etcd_run_success == 0 and on (instance, cluster, runbook) nornir_etcd:nightly_run)
        labels:
          severity: critical
        annotations:
          summary: The nightly job of an etcd cluster has failed.
          description: >-
            etcd cluster {{ $labels.cluster }}: the backup, its test restore, the maintenance or a renewal has failed.
          runbook: nornir-etcd report show last-nightly.json has the error. Remove its cause, and start the job again.

      - alert: nornirEtcdNightlyMissing
        expr: time() - max without (runbook) (nornir_etcd:nightly_run) > 26 * 3600
        labels:
          severity: warning
        annotations:
          summary: The nightly job of an etcd cluster has not run for more than a day.
          description: "etcd cluster {{ $labels.cluster }}: its last run ended {{ $value | humanizeDuration }} ago."
          runbook: >-
            Check journalctl -u nornir-etcd-nightly and systemctl list-timers. If you have removed the job, delete its
            .prom file.

      - alert: nornirEtcdNotVerified
        # Three hourly runs are missing. The file and its metrics stay as they were after the last run.
        expr: |
          time() - max without (runbook) (nornir_etcd_run_timestamp_seconds{runbook=~"|verify|nightly"}) > 3 * 3600
        labels:
          severity: warning
        annotations:
          summary: An etcd cluster has not been verified for three hours.
          description: >-
            etcd cluster {{ $labels.cluster }}: its last verification ended {{ $value | humanizeDuration }} ago. All its
            other metrics are as old.
          runbook: Check journalctl -u nornir-etcd-verify and systemctl list-timers.

      - alert: nornirEtcdNeverVerified
        expr: absent(nornir_etcd_run_timestamp_seconds{runbook=~"|verify|nightly"})
        for: 3h
        labels:
          severity: warning
        annotations:
          summary: No etcd cluster has been verified.
          description: No verification has written metrics for three hours.
          runbook: Check nornir-etcd-verify.timer, and --collector.textfile.directory of the node exporter.

      - alert: nornirEtcdVerificationFailed
        # This period covers two hourly runs.
        expr: |
          max without (runbook) (
            nornir_etcd_run_success{runbook=~"|verify|nightly"} == 0
            unless on (instance, cluster, runbook) nornir_etcd:outdated_run
            unless on (instance, cluster, runbook) nornir_etcd:nightly_run
          )
        for: 75m
        labels:
          severity: critical
        annotations:
          summary: The verification of an etcd cluster failed.
          description: "etcd cluster {{ $labels.cluster }}: the verification did not finish."
          runbook: Run nornir-etcd verify. Its report shows why the cluster could not be checked.

      - alert: nornirEtcdRunAborted
        expr: nornir_etcd_run_aborted == 1
        labels:
          severity: warning
        annotations:
          summary: A run of nornir-etcd was aborted, for example by a wrong password or a broken inventory.
          description: "etcd cluster {{ $labels.cluster }}: {{ $labels.runbook }} was aborted; it writes {{ $labels.file }}."
          runbook: The job's last report has the error, as in nornir-etcd report show last-nightly.json.

      - alert: nornirEtcdChecksUnknown
        expr: |
          max without (runbook) (
            nornir_etcd_findings{severity="unknown"} > 0
            unless on (instance, cluster, runbook) nornir_etcd:outdated_run
          )
        for: 75m
        labels:
          severity: warning
        annotations:
          summary: Some checks of an etcd cluster could not run.
          description: "etcd cluster {{ $labels.cluster }}: checks that could not run: {{ $value }}."
          runbook: nornir-etcd verify shows what could not be read and why. Most often a host does not answer over SSH.
