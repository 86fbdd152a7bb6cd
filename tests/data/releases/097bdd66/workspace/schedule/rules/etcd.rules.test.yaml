---
# Unit tests of etcd.rules.yaml: promtool test rules etcd.rules.test.yaml
# The alert must fire for blue, red and white, and not for green and pink. Time starts at 0, which is 1970.
rule_files: [etcd.rules.yaml]
evaluation_interval: 1m
tests:
  - name: 'members down: a stopped one, and one that its peers cannot reach'
    interval: 1m
    input_series:
      - series: 'up{job="etcd",cluster="blue",instance="blue-1"}'
        values: '1x30'
      - series: 'up{job="etcd",cluster="blue",instance="blue-2"}'
        values: '1x9 0x20'
      - series: 'up{job="etcd",cluster="blue",instance="blue-3"}'
        values: '1x30'
      - series: 'up{job="etcd",cluster="green",instance="green-1"}'
        values: '1x30'
      - series: 'up{job="etcd",cluster="green",instance="green-2"}'
        values: '1x30'
      - series: 'up{job="etcd",cluster="green",instance="green-3"}'
        values: '1x30'
      - series: 'up{job="etcd",cluster="red",instance="red-1"}'
        values: '1x30'
      - series: 'etcd_network_peer_sent_failures_total{job="etcd",cluster="red",instance="red-1",To="2"}'
        values: '0+1x30'
      - series: 'etcd_network_peer_sent_failures_total{job="etcd",cluster="green",instance="green-1",To="2"}'
        values: '0+0.5x30'
      - series: 'up{job="kubelet",cluster="pink",instance="pink-1"}'
        values: '1x30'
      - series: 'up{job="kubelet",cluster="pink",instance="pink-2"}'
        values: '1x9 0x20'
      - series: 'up{job="kubelet",cluster="pink",instance="pink-3"}'
        values: '1x30'
    alert_rule_test:
      - eval_time: 9m
        alertname: etcdMembersDown
        exp_alerts: []
      - eval_time: 25m
        alertname: etcdMembersDown
        exp_alerts:
          - exp_labels: {job: etcd, cluster: blue, severity: critical}
            exp_annotations:
              summary: Members of an etcd cluster are down.
              description: 'etcd cluster blue: members that Prometheus or their peers cannot reach: 1.'
              runbook: Run nornir-etcd verify to see whether host, container, port or certificate is the cause.
          - exp_labels: {job: etcd, cluster: red, severity: critical}
            exp_annotations:
              summary: Members of an etcd cluster are down.
              description: 'etcd cluster red: members that Prometheus or their peers cannot reach: 1.'
              runbook: Run nornir-etcd verify to see whether host, container, port or certificate is the cause.

  - name: a quorum is lost with two members of three, not with one
    interval: 1m
    input_series:
      - series: 'up{job="etcd",cluster="blue",instance="blue-1"}'
        values: '1x30'
      - series: 'up{job="etcd",cluster="blue",instance="blue-2"}'
        values: '1x9 0x20'
      - series: 'up{job="etcd",cluster="blue",instance="blue-3"}'
        values: '1x9 0x20'
      - series: 'up{job="etcd",cluster="green",instance="green-1"}'
        values: '1x30'
      - series: 'up{job="etcd",cluster="green",instance="green-2"}'
        values: '1x30'
      - series: 'up{job="etcd",cluster="green",instance="green-3"}'
        values: '0x30'
      - series: 'up{job="kubelet",cluster="pink",instance="pink-1"}'
        values: '1x30'
      - series: 'up{job="kubelet",cluster="pink",instance="pink-2"}'
        values: '1x9 0x20'
      - series: 'up{job="kubelet",cluster="pink",instance="pink-3"}'
        values: '1x9 0x20'
    alert_rule_test:
      - eval_time: 11m
        alertname: etcdInsufficientMembers
        exp_alerts: []
      - eval_time: 15m
        alertname: etcdInsufficientMembers
        exp_alerts:
          - exp_labels: {job: etcd, cluster: blue, severity: critical}
            exp_annotations:
              summary: An etcd cluster has too few members for a quorum.
              description: 'etcd cluster blue: members that answer the scrape: 1, fewer than a quorum.'
              runbook: Bring the members back first. nornir-etcd verify shows why each of them is down.

  - name: no member answers at all
    interval: 1m
    input_series:
      - series: 'up{job="etcd",cluster="blue",instance="blue-1"}'
        values: '0x30'
      - series: 'up{job="etcd",cluster="blue",instance="blue-2"}'
        values: '0x30'
      - series: 'up{job="etcd",cluster="blue",instance="blue-3"}'
        values: '0x30'
      - series: 'up{job="kubelet",cluster="pink",instance="pink-1"}'
        values: '0x30'
      - series: 'up{job="kubelet",cluster="pink",instance="pink-2"}'
        values: '0x30'
      - series: 'up{job="kubelet",cluster="pink",instance="pink-3"}'
        values: '0x30'
    alert_rule_test:
      - eval_time: 2m
        alertname: etcdInsufficientMembers
        exp_alerts: []
      - eval_time: 5m
        alertname: etcdInsufficientMembers
        exp_alerts:
          - exp_labels: {job: etcd, cluster: blue, severity: critical}
            exp_annotations:
              summary: An etcd cluster has too few members for a quorum.
              description: 'etcd cluster blue: members that answer the scrape: 0, fewer than a quorum.'
              runbook: Bring the members back first. nornir-etcd verify shows why each of them is down.

  - name: no leader
    interval: 1m
    input_series:
      - series: 'etcd_server_has_leader{job="etcd",cluster="blue",instance="blue-1"}'
        values: '1x4 0x10'
      - series: 'etcd_server_has_leader{job="etcd",cluster="green",instance="green-1"}'
        values: '1x4 0 1x9'
      - series: 'etcd_server_has_leader{job="kubelet",cluster="pink",instance="pink-1"}'
        values: '1x4 0x10'
    alert_rule_test:
      - eval_time: 5m
        alertname: etcdNoLeader
        exp_alerts: []
      - eval_time: 8m
        alertname: etcdNoLeader
        exp_alerts:
          - exp_labels: {job: etcd, cluster: blue, instance: blue-1, severity: critical}
            exp_annotations:
              summary: An etcd member has no leader.
              description: 'etcd cluster blue: member blue-1 has no leader.'
              runbook: Check the quorum and the connections between members with nornir-etcd verify.

  - name: leader changes
    interval: 1m
    input_series:
      - series: 'etcd_server_leader_changes_seen_total{job="etcd",cluster="blue",instance="blue-1"}'
        values: '1x9 2 3 4 5 6x20'
      - series: 'etcd_server_leader_changes_seen_total{job="etcd",cluster="green",instance="green-1"}'
        values: '1x9 2 3 4x20'
      - series: 'etcd_server_leader_changes_seen_total{job="kubelet",cluster="pink",instance="pink-1"}'
        values: '1x9 2 3 4 5 6x20'
    alert_rule_test:
      - eval_time: 15m
        alertname: etcdHighNumberOfLeaderChanges
        exp_alerts: []
      - eval_time: 20m
        alertname: etcdHighNumberOfLeaderChanges
        exp_alerts:
          - exp_labels: {job: etcd, cluster: blue, severity: warning}
            exp_annotations:
              summary: An etcd cluster changes its leader too often.
              description: 'etcd cluster blue: 5 leader changes within 15 minutes.'
              runbook: Run nornir-etcd diagnose --since 1h to find the cause of the elections.

  - name: 'requests that fail: 1.3 %, 4 %, 6 %, and 0.8 %; a missing key is no failure'
    interval: 1m
    input_series:
      - series: 'grpc_server_handled_total{job="etcd",cluster="blue",instance="blue-1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",grpc_code="OK"}'
        values: '0+987x30'
      - series: 'grpc_server_handled_total{job="etcd",cluster="blue",instance="blue-1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",grpc_code="Unavailable"}'
        values: '0+13x30'
      - series: 'grpc_server_handled_total{job="etcd",cluster="white",instance="white-1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",grpc_code="OK"}'
        values: '0+96x30'
      - series: 'grpc_server_handled_total{job="etcd",cluster="white",instance="white-1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",grpc_code="Unavailable"}'
        values: '0+4x30'
      - series: 'grpc_server_handled_total{job="etcd",cluster="red",instance="red-1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",grpc_code="OK"}'
        values: '0+94x30'
      - series: 'grpc_server_handled_total{job="etcd",cluster="red",instance="red-1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",grpc_code="Unavailable"}'
        values: '0+6x30'
      - series: 'grpc_server_handled_total{job="etcd",cluster="green",instance="green-1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",grpc_code="OK"}'
        values: '0+992x30'
      - series: 'grpc_server_handled_total{job="etcd",cluster="green",instance="green-1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",grpc_code="Unavailable"}'
        values: '0+8x30'
      - series: 'grpc_server_handled_total{job="etcd",cluster="pink",instance="pink-1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_code="OK"}'
        values: '0+50x30'
      - series: 'grpc_server_handled_total{job="etcd",cluster="pink",instance="pink-1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_code="NotFound"}'
        values: '0+50x30'
      - series: 'grpc_server_handled_total{job="kubelet",cluster="pink",instance="pink-1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",grpc_code="OK"}'
        values: '0+987x30'
      - series: 'grpc_server_handled_total{job="kubelet",cluster="pink",instance="pink-1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",grpc_code="Unavailable"}'
        values: '0+13x30'
    alert_rule_test:
      - eval_time: 4m
        alertname: etcdHighNumberOfFailedGRPCRequests
        exp_alerts: []
      - eval_time: 20m
        alertname: etcdHighNumberOfFailedGRPCRequests
        exp_alerts:
          - exp_labels: {job: etcd, cluster: blue, instance: blue-1, grpc_service: etcdserverpb.KV, grpc_method: Put, severity: warning}
            exp_annotations:
              summary: Requests to an etcd member fail.
              description: 'etcd cluster blue: 1.3 % of Put requests to blue-1 fail.'
              runbook: >-
                The member's log shows the errors. nornir-etcd verify shows whether the member is healthy and has a
                quorum.
          - exp_labels: {job: etcd, cluster: white, instance: white-1, grpc_service: etcdserverpb.KV, grpc_method: Put, severity: warning}
            exp_annotations:
              summary: Requests to an etcd member fail.
              description: 'etcd cluster white: 4 % of Put requests to white-1 fail.'
              runbook: >-
                The member's log shows the errors. nornir-etcd verify shows whether the member is healthy and has a
                quorum.
          - exp_labels: {job: etcd, cluster: red, instance: red-1, grpc_service: etcdserverpb.KV, grpc_method: Put, severity: warning}
            exp_annotations:
              summary: Requests to an etcd member fail.
              description: 'etcd cluster red: 6 % of Put requests to red-1 fail.'
              runbook: >-
                The member's log shows the errors. nornir-etcd verify shows whether the member is healthy and has a
                quorum.
          - exp_labels: {job: etcd, cluster: red, instance: red-1, grpc_service: etcdserverpb.KV, grpc_method: Put, severity: critical}
            exp_annotations:
              summary: Requests to an etcd member fail.
              description: 'etcd cluster red: 6 % of Put requests to red-1 fail.'
              runbook: >-
                The member's log shows the errors. nornir-etcd verify shows whether the member is healthy and has a
                quorum.

  - name: round trips above 150 ms
    interval: 1m
    input_series:
      - series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd",cluster="blue",instance="blue-1",To="2",le="0.1"}'
        values: '0x30'
      - series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd",cluster="blue",instance="blue-1",To="2",le="0.2"}'
        values: '0+60x30'
      - series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd",cluster="blue",instance="blue-1",To="2",le="+Inf"}'
        values: '0+60x30'
      - series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd",cluster="green",instance="green-1",To="2",le="0.064"}'
        values: '0x30'
      - series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd",cluster="green",instance="green-1",To="2",le="0.128"}'
        values: '0+60x30'
      - series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd",cluster="green",instance="green-1",To="2",le="+Inf"}'
        values: '0+60x30'
      - series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="kubelet",cluster="pink",instance="pink-1",To="2",le="0.1"}'
        values: '0x30'
      - series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="kubelet",cluster="pink",instance="pink-1",To="2",le="0.2"}'
        values: '0+60x30'
      - series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="kubelet",cluster="pink",instance="pink-1",To="2",le="+Inf"}'
        values: '0+60x30'
    alert_rule_test:
      - eval_time: 10m
        alertname: etcdMemberCommunicationSlow
        exp_alerts: []
      - eval_time: 20m
        alertname: etcdMemberCommunicationSlow
        exp_alerts:
          - exp_labels: {job: etcd, cluster: blue, instance: blue-1, To: '2', severity: warning}
            exp_annotations:
              summary: The connection between two etcd members is slow.
              description: 'etcd cluster blue: 99 % of round trips from blue-1 to 2 take up to 199ms.'
              runbook: Run nornir-etcd diagnose. For distant members, see https://etcd.io/docs/v3.5/tuning/.

  - name: proposals that fail
    interval: 1m
    input_series:
      - series: 'etcd_server_proposals_failed_total{job="etcd",cluster="blue",instance="blue-1"}'
        values: '0+360x60'
      - series: 'etcd_server_proposals_failed_total{job="etcd",cluster="green",instance="green-1"}'
        values: '0+240x60'
      - series: 'etcd_server_proposals_failed_total{job="kubelet",cluster="pink",instance="pink-1"}'
        values: '0+360x60'
    alert_rule_test:
      - eval_time: 14m
        alertname: etcdHighNumberOfFailedProposals
        exp_alerts: []
      - eval_time: 40m
        alertname: etcdHighNumberOfFailedProposals
        exp_alerts:
          - exp_labels: {job: etcd, cluster: blue, instance: blue-1, severity: warning}
            exp_annotations:
              summary: Proposals to an etcd cluster fail.
              description: 'etcd cluster blue: 6 proposals a second fail on blue-1.'
              runbook: Elections or a lost quorum cause this. Run nornir-etcd verify, then nornir-etcd diagnose.

  - name: fsync of 0.6 s, 0.8 s, 1.3 s, and 0.4 s
    interval: 1m
    input_series:
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",cluster="blue",instance="blue-1",le="0.256"}'
        values: '0x30'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",cluster="blue",instance="blue-1",le="0.6"}'
        values: '0+60x30'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",cluster="blue",instance="blue-1",le="+Inf"}'
        values: '0+60x30'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",cluster="green",instance="green-1",le="0.128"}'
        values: '0x30'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",cluster="green",instance="green-1",le="0.4"}'
        values: '0+60x30'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",cluster="green",instance="green-1",le="+Inf"}'
        values: '0+60x30'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",cluster="red",instance="red-1",le="1"}'
        values: '0x30'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",cluster="red",instance="red-1",le="1.3"}'
        values: '0+60x30'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",cluster="red",instance="red-1",le="+Inf"}'
        values: '0+60x30'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",cluster="white",instance="white-1",le="0.6"}'
        values: '0x30'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",cluster="white",instance="white-1",le="0.8"}'
        values: '0+60x30'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd",cluster="white",instance="white-1",le="+Inf"}'
        values: '0+60x30'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kubelet",cluster="pink",instance="pink-1",le="0.256"}'
        values: '0x30'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kubelet",cluster="pink",instance="pink-1",le="0.6"}'
        values: '0+60x30'
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kubelet",cluster="pink",instance="pink-1",le="+Inf"}'
        values: '0+60x30'
    alert_rule_test:
      - eval_time: 10m
        alertname: etcdHighFsyncDurations
        exp_alerts: []
      - eval_time: 20m
        alertname: etcdHighFsyncDurations
        exp_alerts:
          - exp_labels: {job: etcd, cluster: blue, instance: blue-1, severity: warning}
            exp_annotations:
              summary: The disk of an etcd member writes the WAL slowly.
              description: 'etcd cluster blue: the 99th percentile of the WAL''s fsync on blue-1 is 596.6ms.'
              runbook: >-
                Run nornir-etcd diagnose to see whether the disk is slow or busy. At most 10 ms is recommended. See
                https://etcd.io/docs/v3.5/op-guide/hardware/#disks.
          - exp_labels: {job: etcd, cluster: white, instance: white-1, severity: warning}
            exp_annotations:
              summary: The disk of an etcd member writes the WAL slowly.
              description: 'etcd cluster white: the 99th percentile of the WAL''s fsync on white-1 is 798ms.'
              runbook: >-
                Run nornir-etcd diagnose to see whether the disk is slow or busy. At most 10 ms is recommended. See
                https://etcd.io/docs/v3.5/op-guide/hardware/#disks.
          - exp_labels: {job: etcd, cluster: red, instance: red-1, severity: warning}
            exp_annotations:
              summary: The disk of an etcd member writes the WAL slowly.
              description: 'etcd cluster red: the 99th percentile of the WAL''s fsync on red-1 is 1.297s.'
              runbook: >-
                Run nornir-etcd diagnose to see whether the disk is slow or busy. At most 10 ms is recommended. See
                https://etcd.io/docs/v3.5/op-guide/hardware/#disks.
          - exp_labels: {job: etcd, cluster: red, instance: red-1, severity: critical}
            exp_annotations:
              summary: The disk of an etcd member writes the WAL slowly.
              description: 'etcd cluster red: the 99th percentile of the WAL''s fsync on red-1 is 1.297s.'
              runbook: >-
                Run nornir-etcd diagnose to see whether the disk is slow or busy. At most 10 ms is recommended. See
                https://etcd.io/docs/v3.5/op-guide/hardware/#disks.

  - name: commits above 250 ms
    interval: 1m
    input_series:
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd",cluster="blue",instance="blue-1",le="0.128"}'
        values: '0x30'
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd",cluster="blue",instance="blue-1",le="0.3"}'
        values: '0+60x30'
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd",cluster="blue",instance="blue-1",le="+Inf"}'
        values: '0+60x30'
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd",cluster="green",instance="green-1",le="0.128"}'
        values: '0x30'
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd",cluster="green",instance="green-1",le="0.24"}'
        values: '0+60x30'
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd",cluster="green",instance="green-1",le="+Inf"}'
        values: '0+60x30'
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="kubelet",cluster="pink",instance="pink-1",le="0.128"}'
        values: '0x30'
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="kubelet",cluster="pink",instance="pink-1",le="0.3"}'
        values: '0+60x30'
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="kubelet",cluster="pink",instance="pink-1",le="+Inf"}'
        values: '0+60x30'
    alert_rule_test:
      - eval_time: 10m
        alertname: etcdHighCommitDurations
        exp_alerts: []
      - eval_time: 20m
        alertname: etcdHighCommitDurations
        exp_alerts:
          - exp_labels: {job: etcd, cluster: blue, instance: blue-1, severity: warning}
            exp_annotations:
              summary: The disk of an etcd member commits slowly.
              description: 'etcd cluster blue: the 99th percentile of the backend''s commits on blue-1 is 298.3ms.'
              runbook: >-
                Run nornir-etcd diagnose to see whether the disk is slow or busy. At most 25 ms is recommended. See
                https://etcd.io/docs/v3.5/op-guide/hardware/#disks.

  - name: 96 % of the quota, and 94 %
    interval: 1m
    input_series:
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd",cluster="blue",instance="blue-1"}'
        values: '96000x30'
      - series: 'etcd_server_quota_backend_bytes{job="etcd",cluster="blue",instance="blue-1"}'
        values: '100000x30'
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd",cluster="green",instance="green-1"}'
        values: '94000x30'
      - series: 'etcd_server_quota_backend_bytes{job="etcd",cluster="green",instance="green-1"}'
        values: '100000x30'
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="kubelet",cluster="pink",instance="pink-1"}'
        values: '96000x30'
      - series: 'etcd_server_quota_backend_bytes{job="kubelet",cluster="pink",instance="pink-1"}'
        values: '100000x30'
    alert_rule_test:
      - eval_time: 9m
        alertname: etcdDatabaseQuotaLowSpace
        exp_alerts: []
      - eval_time: 15m
        alertname: etcdDatabaseQuotaLowSpace
        exp_alerts:
          - exp_labels: {job: etcd, cluster: blue, instance: blue-1, severity: critical}
            exp_annotations:
              summary: The database of an etcd member is nearly full.
              description: >-
                etcd cluster blue: the database of blue-1 fills 96 % of its quota. When it is full, etcd rejects
                writes.
              runbook: Run nornir-etcd maintain, or raise etcd_quota_backend_bytes and deploy.

  - name: full within four hours, and within eight
    interval: 1m
    input_series:
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd",cluster="blue",instance="blue-1"}'
        values: '0+100x60'
      - series: 'etcd_server_quota_backend_bytes{job="etcd",cluster="blue",instance="blue-1"}'
        values: '26000x60'
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd",cluster="green",instance="green-1"}'
        values: '0+50x60'
      - series: 'etcd_server_quota_backend_bytes{job="etcd",cluster="green",instance="green-1"}'
        values: '26000x60'
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="kubelet",cluster="pink",instance="pink-1"}'
        values: '0+100x60'
      - series: 'etcd_server_quota_backend_bytes{job="kubelet",cluster="pink",instance="pink-1"}'
        values: '26000x60'
    alert_rule_test:
      - eval_time: 25m
        alertname: etcdExcessiveDatabaseGrowth
        exp_alerts: []
      - eval_time: 40m
        alertname: etcdExcessiveDatabaseGrowth
        exp_alerts:
          - exp_labels: {job: etcd, cluster: blue, instance: blue-1, severity: warning}
            exp_annotations:
              summary: The database of an etcd member will be full within four hours.
              description: >-
                etcd cluster blue: if it keeps growing as in the last four hours, the database of blue-1 exceeds its
                quota within four hours.
              runbook: >-
                Run nornir-etcd usage to see what writes so much, and check whether compaction still runs.

  - name: 40 % of a large database in use, 60 %, and 40 % of a small one
    interval: 1m
    input_series:
      - series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd",cluster="blue",instance="blue-1"}'
        values: '120000000x30'
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd",cluster="blue",instance="blue-1"}'
        values: '300000000x30'
      - series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd",cluster="green",instance="green-1"}'
        values: '600000000x30'
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd",cluster="green",instance="green-1"}'
        values: '1000000000x30'
      - series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd",cluster="pink",instance="pink-1"}'
        values: '90000000x30'
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd",cluster="pink",instance="pink-1"}'
        values: '225000000x30'
      - series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="kubelet",cluster="pink",instance="pink-1"}'
        values: '120000000x30'
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="kubelet",cluster="pink",instance="pink-1"}'
        values: '300000000x30'
    alert_rule_test:
      - eval_time: 9m
        alertname: etcdDatabaseHighFragmentationRatio
        exp_alerts: []
      - eval_time: 15m
        alertname: etcdDatabaseHighFragmentationRatio
        exp_alerts:
          - exp_labels: {job: etcd, cluster: blue, instance: blue-1, severity: warning}
            exp_annotations:
              summary: More than half of the database of an etcd member is free space.
              description: 'etcd cluster blue: 40% of the database of blue-1 is in use.'
              runbook: >-
                Run nornir-etcd maintain, which defragments one member at a time. See
                https://etcd.io/docs/v3.5/op-guide/maintenance/#defragmentation.

  - name: leaves of 40 (served) and 29 (on disk), of 8, 6 and 31 days; a CA and another exporter's certificate do not count
    interval: 1m
    input_series:
      - series: 'x509_cert_not_after{cluster="blue",member="blue-1",is_ca="false",place="client"}'
        values: '3456000x60'
      - series: 'x509_cert_not_after{cluster="blue",member="blue-1",is_ca="false",place="file"}'
        values: '2505600x60'
      - series: 'x509_cert_not_after{cluster="white",member="white-1",is_ca="false",place="peer"}'
        values: '691200x60'
      - series: 'x509_cert_not_after{cluster="red",member="red-1",is_ca="false",place="peer"}'
        values: '518400x60'
      - series: 'x509_cert_not_after{cluster="green",member="green-1",is_ca="false",place="client"}'
        values: '2678400x60'
      - series: 'x509_cert_not_after{cluster="green",member="green-1",is_ca="true",place="file"}'
        values: '86400x60'
      - series: 'x509_cert_not_after{filename="tls.crt",is_ca="false"}'
        values: '0x60'
    alert_rule_test:
      - eval_time: 1m
        alertname: nornirEtcdCertificateExpiring
        exp_alerts:
          - exp_labels: {cluster: blue, member: blue-1, severity: warning}
            exp_annotations:
              summary: A certificate of an etcd member expires within 30 days.
              description: 'etcd cluster blue: a certificate of blue-1 expires in 28d 23h 59m 0s.'
              runbook: >-
                Run nornir-etcd certs renew, which restarts no member. nornir-etcd certs status shows all certificates.
          - exp_labels: {cluster: white, member: white-1, severity: warning}
            exp_annotations:
              summary: A certificate of an etcd member expires within 30 days.
              description: 'etcd cluster white: a certificate of white-1 expires in 7d 23h 59m 0s.'
              runbook: >-
                Run nornir-etcd certs renew, which restarts no member. nornir-etcd certs status shows all certificates.
          - exp_labels: {cluster: red, member: red-1, severity: warning}
            exp_annotations:
              summary: A certificate of an etcd member expires within 30 days.
              description: 'etcd cluster red: a certificate of red-1 expires in 5d 23h 59m 0s.'
              runbook: >-
                Run nornir-etcd certs renew, which restarts no member. nornir-etcd certs status shows all certificates.
          - exp_labels: {cluster: red, member: red-1, severity: critical}
            exp_annotations:
              summary: A certificate of an etcd member expires within 7 days.
              description: >-
                etcd cluster red: a certificate of red-1 expires in 5d 23h 59m 0s. Then clients and peers can no
                longer connect.
              runbook: >-
                Run nornir-etcd certs renew, which restarts no member. nornir-etcd certs status shows all certificates.

  - name: leaves that are valid long enough
    interval: 1m
    input_series:
      - series: 'x509_cert_not_after{cluster="green",member="green-1",is_ca="false",place="client"}'
        values: '2678400x60'
    alert_rule_test:
      - eval_time: 1m
        alertname: nornirEtcdCertificateExpiring
        exp_alerts: []

  - name: CAs of 364, 31, 29 and 366 days; a leaf and another exporter's CA do not count
    interval: 1m
    input_series:
      - series: 'x509_cert_not_after{cluster="blue",member="blue-1",is_ca="true",place="file"}'
        values: '31449600x60'
      - series: 'x509_cert_not_after{cluster="white",member="white-1",is_ca="true",place="file"}'
        values: '2678400x60'
      - series: 'x509_cert_not_after{filename="ca.crt",is_ca="true"}'
        values: '0x60'
      - series: 'x509_cert_not_after{cluster="red",member="red-1",is_ca="true",place="file"}'
        values: '2505600x60'
      - series: 'x509_cert_not_after{cluster="green",member="green-1",is_ca="true",place="file"}'
        values: '31622400x60'
      - series: 'x509_cert_not_after{cluster="green",member="green-1",is_ca="false",place="client"}'
        values: '86400x60'
    alert_rule_test:
      - eval_time: 1m
        alertname: nornirEtcdCaExpiring
        exp_alerts:
          - exp_labels: {cluster: blue, severity: warning}
            exp_annotations:
              summary: The CA of an etcd cluster expires soon.
              description: >-
                etcd cluster blue: a CA on its members expires in 363d 23h 59m 0s. Its certificates become invalid at
                the same time.
              runbook: >-
                Plan to replace it with nornir-etcd certs rotate-ca, which restarts one member at a time.
                nornir-etcd verify --check ca shows which CA it is.
          - exp_labels: {cluster: white, severity: warning}
            exp_annotations:
              summary: The CA of an etcd cluster expires soon.
              description: >-
                etcd cluster white: a CA on its members expires in 30d 23h 59m 0s. Its certificates become invalid at
                the same time.
              runbook: >-
                Plan to replace it with nornir-etcd certs rotate-ca, which restarts one member at a time.
                nornir-etcd verify --check ca shows which CA it is.
          - exp_labels: {cluster: red, severity: warning}
            exp_annotations:
              summary: The CA of an etcd cluster expires soon.
              description: >-
                etcd cluster red: a CA on its members expires in 28d 23h 59m 0s. Its certificates become invalid at
                the same time.
              runbook: >-
                Plan to replace it with nornir-etcd certs rotate-ca, which restarts one member at a time.
                nornir-etcd verify --check ca shows which CA it is.
          - exp_labels: {cluster: red, severity: critical}
            exp_annotations:
              summary: The CA of an etcd cluster expires soon.
              description: >-
                etcd cluster red: a CA on its members expires in 28d 23h 59m 0s. Its certificates become invalid at
                the same time.
              runbook: >-
                Plan to replace it with nornir-etcd certs rotate-ca, which restarts one member at a time.
                nornir-etcd verify --check ca shows which CA it is.

  - name: a CA that is valid long enough
    interval: 1m
    input_series:
      - series: 'x509_cert_not_after{cluster="green",member="green-1",is_ca="true",place="file"}'
        values: '31622400x60'
    alert_rule_test:
      - eval_time: 1m
        alertname: nornirEtcdCaExpiring
        exp_alerts: []

  - name: the alarm NOSPACE, later; another alarm
    interval: 1m
    input_series:
      - series: 'nornir_etcd_member_alarm{cluster="blue",member="blue-1",alarm="NOSPACE"}'
        values: '_x4 1x10'
      - series: 'nornir_etcd_member_alarm{cluster="green",member="green-1",alarm="CORRUPT"}'
        values: '1x20'
      - series: 'nornir_etcd_member_alarm{cluster="green",member="green-2",alarm="NOSPACE"}'
        values: '0x20'
    alert_rule_test:
      - eval_time: 3m
        alertname: nornirEtcdAlarmNoSpace
        exp_alerts: []
      - eval_time: 6m
        alertname: nornirEtcdAlarmNoSpace
        exp_alerts:
          - exp_labels: {cluster: blue, member: blue-1, alarm: NOSPACE, severity: critical}
            exp_annotations:
              summary: An etcd cluster rejects writes because its database is full.
              description: 'etcd cluster blue: blue-1 raised the alarm NOSPACE.'
              runbook: >-
                Run nornir-etcd maintain, which compacts, defragments and disarms the alarm. See
                https://etcd.io/docs/v3.5/op-guide/maintenance/#space-quota.

  - name: the alarm CORRUPT, later; another alarm
    interval: 1m
    input_series:
      - series: 'nornir_etcd_member_alarm{cluster="blue",member="blue-1",alarm="CORRUPT"}'
        values: '_x4 1x10'
      - series: 'nornir_etcd_member_alarm{cluster="green",member="green-1",alarm="NOSPACE"}'
        values: '1x20'
      - series: 'nornir_etcd_member_alarm{cluster="green",member="green-2",alarm="CORRUPT"}'
        values: '0x20'
    alert_rule_test:
      - eval_time: 3m
        alertname: nornirEtcdAlarmCorrupt
        exp_alerts: []
      - eval_time: 6m
        alertname: nornirEtcdAlarmCorrupt
        exp_alerts:
          - exp_labels: {cluster: blue, member: blue-1, alarm: CORRUPT, severity: critical}
            exp_annotations:
              summary: The data of an etcd member is corrupt.
              description: 'etcd cluster blue: blue-1 raised the alarm CORRUPT.'
              runbook: >-
                Stop this member and replace it. Keep a copy of its data. See
                https://etcd.io/docs/v3.5/op-guide/data_corruption/.

  - name: different hashes; not hashes that could not be compared, and not another critical finding
    interval: 1m
    input_series:
      - series: 'nornir_etcd_finding{cluster="blue",code="cluster.hash",subject="blue"}'
        values: '0x4 2x10'
      - series: 'nornir_etcd_finding{cluster="green",code="cluster.hash",subject="green"}'
        values: '3x20'
      - series: 'nornir_etcd_finding{cluster="green",code="member.unhealthy",subject="blue-1"}'
        values: '2x20'
    alert_rule_test:
      - eval_time: 3m
        alertname: nornirEtcdHashMismatch
        exp_alerts: []
      - eval_time: 6m
        alertname: nornirEtcdHashMismatch
        exp_alerts:
          - exp_labels: {cluster: blue, code: cluster.hash, subject: blue, severity: critical}
            exp_annotations:
              summary: The members of an etcd cluster have different data.
              description: 'etcd cluster blue: the members have different hashes (HashKV) at the same revision.'
              runbook: >-
                nornir-etcd verify --check cluster.hash shows which member differs. Replace this member. See
                https://etcd.io/docs/v3.5/op-guide/data_corruption/.

  - name: a critical finding; not warnings, unknown results, and codes with their own alerts
    interval: 1m
    input_series:
      - series: 'nornir_etcd_finding{cluster="blue",code="member.unhealthy",subject="blue-1"}'
        values: '0x4 2x10'
      - series: 'nornir_etcd_finding{cluster="green",code="member.slow",subject="blue-1"}'
        values: '1x20'
      - series: 'nornir_etcd_finding{cluster="green",code="cert.chain",subject="blue-1"}'
        values: '3x20'
      - series: 'nornir_etcd_finding{cluster="green",code="cluster.hash",subject="blue-1"}'
        values: '2x20'
      - series: 'nornir_etcd_finding{cluster="green",code="cluster.alarm",subject="blue-1"}'
        values: '2x20'
      - series: 'nornir_etcd_finding{cluster="green",code="cert.expiring",subject="blue-1"}'
        values: '2x20'
      - series: 'nornir_etcd_finding{cluster="green",code="ca.expiring",subject="blue-1"}'
        values: '2x20'
    alert_rule_test:
      - eval_time: 3m
        alertname: nornirEtcdCriticalFinding
        exp_alerts: []
      - eval_time: 6m
        alertname: nornirEtcdCriticalFinding
        exp_alerts:
          - exp_labels: {cluster: blue, code: member.unhealthy, subject: blue-1, severity: critical}
            exp_annotations:
              summary: An etcd cluster has a critical finding.
              description: 'etcd cluster blue: member.unhealthy of blue-1 is critical.'
              runbook: The report (report.json, or nornir-etcd verify) shows evidence and remedy.

  - name: two versions for more than two hours; an upgrade of one hour; a member with an unknown version
    interval: 1m
    input_series:
      - series: 'nornir_etcd_member_info{cluster="blue",member="blue-1",version="3.5.16"}'
        values: '1x200'
      - series: 'nornir_etcd_member_info{cluster="blue",member="blue-2",version="3.5.33"}'
        values: '1x200'
      - series: 'nornir_etcd_member_info{cluster="green",member="green-1",version="3.5.16"}'
        values: '1x60'
      - series: 'nornir_etcd_member_info{cluster="green",member="green-1",version="3.5.33"}'
        values: '_x60 1x140'
      - series: 'nornir_etcd_member_info{cluster="green",member="green-2",version="3.5.33"}'
        values: '1x200'
      - series: 'nornir_etcd_member_info{cluster="pink",member="pink-1",version="3.5.16"}'
        values: '1x200'
      - series: 'nornir_etcd_member_info{cluster="pink",member="pink-2",version=""}'
        values: '1x200'
    alert_rule_test:
      - eval_time: 119m
        alertname: nornirEtcdVersionSkew
        exp_alerts: []
      - eval_time: 150m
        alertname: nornirEtcdVersionSkew
        exp_alerts:
          - exp_labels: {cluster: blue, severity: warning}
            exp_annotations:
              summary: The members of an etcd cluster have run different versions for two hours.
              description: 'etcd cluster blue: number of versions in use: 2.'
              runbook: >-
                An upgrade is running or was interrupted. To continue it, run the same nornir-etcd upgrade command
                again.

  - name: the last backup 26 hours ago, and 25
    interval: 1m
    input_series:
      - series: 'nornir_etcd_backup_timestamp_seconds{cluster="blue"}'
        values: '-93540x10'
      - series: 'nornir_etcd_backup_timestamp_seconds{cluster="green"}'
        values: '-90000x10'
    alert_rule_test:
      - eval_time: 1m
        alertname: nornirEtcdBackupOld
        exp_alerts: []
      - eval_time: 2m
        alertname: nornirEtcdBackupOld
        exp_alerts:
          - exp_labels: {cluster: blue, severity: warning}
            exp_annotations:
              summary: The last backup of an etcd cluster is more than a day old.
              description: 'etcd cluster blue: the last backup was 1d 2h 1m 0s ago.'
              runbook: Check the log of the scheduled backup. The alert fires when the last one is 26 hours old.

  - name: no alert if there are no backups yet
    interval: 1m
    input_series:
      - series: 'nornir_etcd_run_timestamp_seconds{cluster="blue"}'
        values: '-93540x10'
    alert_rule_test:
      - eval_time: 2m
        alertname: nornirEtcdBackupOld
        exp_alerts: []

  - name: the last successful rehearsal five weeks ago, and four
    interval: 1m
    input_series:
      - series: 'nornir_etcd_backup_proven_timestamp_seconds{cluster="blue"}'
        values: '-3023940x10'
      - series: 'nornir_etcd_backup_proven_timestamp_seconds{cluster="green"}'
        values: '-2419200x10'
    alert_rule_test:
      - eval_time: 1m
        alertname: nornirEtcdBackupNotProven
        exp_alerts: []
      - eval_time: 2m
        alertname: nornirEtcdBackupNotProven
        exp_alerts:
          - exp_labels: {cluster: blue, severity: warning}
            exp_annotations:
              summary: No backup of an etcd cluster was restored successfully for five weeks.
              description: 'etcd cluster blue: the last successful test restore was 35d 0h 1m 0s ago.'
              runbook: Run nornir-etcd backup check --rehearse at least once a month.

  - name: the last run three hours ago, and two
    interval: 1m
    input_series:
      - series: 'nornir_etcd_run_timestamp_seconds{cluster="blue"}'
        values: '-10740x10'
      - series: 'nornir_etcd_run_timestamp_seconds{cluster="green"}'
        values: '-7200x10'
    alert_rule_test:
      - eval_time: 1m
        alertname: nornirEtcdNotVerified
        exp_alerts: []
      - eval_time: 2m
        alertname: nornirEtcdNotVerified
        exp_alerts:
          - exp_labels: {cluster: blue, severity: warning}
            exp_annotations:
              summary: An etcd cluster has not been verified for three hours.
              description: >-
                etcd cluster blue: its last verification ended 3h 1m 0s ago. All its other metrics are as old.
              runbook: Check journalctl -u nornir-etcd-verify and systemctl list-timers.

  - name: no metrics at all
    interval: 1m
    input_series:
      - series: 'up{job="node"}'
        values: '1x300'
    alert_rule_test:
      - eval_time: 170m
        alertname: nornirEtcdNeverVerified
        exp_alerts: []
      - eval_time: 190m
        alertname: nornirEtcdNeverVerified
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: No etcd cluster has been verified.
              description: No verification has written metrics for three hours.
              runbook: Check nornir-etcd-verify.timer, and --collector.textfile.directory of the node exporter.

  - name: metrics are there
    interval: 1m
    input_series:
      - series: 'nornir_etcd_run_timestamp_seconds{cluster="blue"}'
        values: '0x300'
    alert_rule_test:
      - eval_time: 190m
        alertname: nornirEtcdNeverVerified
        exp_alerts: []

  - name: two failed runs; one failed run
    interval: 1m
    input_series:
      - series: 'nornir_etcd_run_success{cluster="blue"}'
        values: '1x9 0x150'
      - series: 'nornir_etcd_run_success{cluster="green"}'
        values: '1x9 0x59 1x90'
    alert_rule_test:
      - eval_time: 80m
        alertname: nornirEtcdVerificationFailed
        exp_alerts: []
      - eval_time: 90m
        alertname: nornirEtcdVerificationFailed
        exp_alerts:
          - exp_labels: {cluster: blue, severity: critical}
            exp_annotations:
              summary: The verification of an etcd cluster failed.
              description: 'etcd cluster blue: the verification did not finish.'
              runbook: Run nornir-etcd verify. Its report shows why the cluster could not be checked.

  - name: an aborted run, and a good one an hour later
    interval: 1m
    input_series:
      - series: 'nornir_etcd_run_aborted{cluster="blue",runbook="nightly",file="etcd.prom"}'
        values: '1x59 stale'
    alert_rule_test:
      - eval_time: 5m
        alertname: nornirEtcdRunAborted
        exp_alerts:
          - exp_labels: {cluster: blue, runbook: nightly, file: etcd.prom, severity: warning}
            exp_annotations:
              summary: A run of nornir-etcd was aborted, for example by a wrong password or a broken inventory.
              description: 'etcd cluster blue: nightly was aborted; it writes etcd.prom.'
              runbook: The job's last report has the error, as in nornir-etcd report show last-nightly.json.
      - eval_time: 65m
        alertname: nornirEtcdRunAborted
        exp_alerts: []

  - name: a failed night, whose result the hourly job keeps; a good night, and no further one
    interval: 1h
    input_series:
      - series: 'nornir_etcd_run_info{cluster="blue",runbook="nightly"}'
        values: '1 stale'
      - series: 'nornir_etcd_run_success{cluster="blue"}'
        values: '0 1x30'
      - series: 'nornir_etcd_run_timestamp_seconds{cluster="blue"}'
        values: '0+3600x30'
      - series: 'nornir_etcd_run_success{cluster="blue",runbook="nightly"}'
        values: '_ 0x22 1x7'
      - series: 'nornir_etcd_run_timestamp_seconds{cluster="blue",runbook="nightly"}'
        values: '_ 0x22 86400x7'
      - series: 'nornir_etcd_run_timestamp_seconds{cluster="green",runbook="nightly"}'
        values: '0x30'
    alert_rule_test:
      - eval_time: 1m
        alertname: nornirEtcdNightlyFailed
        exp_alerts: &failed-night
          - exp_labels: {cluster: blue, severity: critical}
            exp_annotations:
              summary: The nightly job of an etcd cluster has failed.
              description: 'etcd cluster blue: the backup, its test restore, the maintenance or a renewal has failed.'
              runbook: nornir-etcd report show last-nightly.json has the error. Remove its cause, and start the job again.
      - eval_time: 23h
        alertname: nornirEtcdNightlyFailed
        exp_alerts: *failed-night
      - eval_time: 25h
        alertname: nornirEtcdNightlyFailed
        exp_alerts: []
      - eval_time: 25h
        alertname: nornirEtcdNightlyMissing
        exp_alerts: []
      - eval_time: 27h
        alertname: nornirEtcdNightlyMissing
        exp_alerts:
          - exp_labels: {cluster: green, severity: warning}
            exp_annotations:
              summary: The nightly job of an etcd cluster has not run for more than a day.
              description: 'etcd cluster green: its last run ended 1d 3h 0m 0s ago.'
              runbook: >-
                Check journalctl -u nornir-etcd-nightly and systemctl list-timers. If you have removed the job, delete
                its .prom file.

  - name: checks that could not run twice; once; critical findings
    interval: 1m
    input_series:
      - series: 'nornir_etcd_findings{cluster="blue",severity="unknown"}'
        values: '0x9 3x150'
      - series: 'nornir_etcd_findings{cluster="green",severity="unknown"}'
        values: '0x9 3x59 0x90'
      - series: 'nornir_etcd_findings{cluster="green",severity="critical"}'
        values: '3x160'
    alert_rule_test:
      - eval_time: 80m
        alertname: nornirEtcdChecksUnknown
        exp_alerts: []
      - eval_time: 90m
        alertname: nornirEtcdChecksUnknown
        exp_alerts:
          - exp_labels: {cluster: blue, severity: warning}
            exp_annotations:
              summary: Some checks of an etcd cluster could not run.
              description: 'etcd cluster blue: checks that could not run: 3.'
              runbook: >-
                nornir-etcd verify shows what could not be read and why. Most often a host does not answer over SSH.
