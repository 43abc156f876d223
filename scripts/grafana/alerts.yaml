# Prometheus alert rules for Pontoon. The thresholds assume the default configuration, and alerts are labelled by
# cluster. Alerts for a lost cluster keep firing for a day after its last node disappears, so silence them when you
# decommission a cluster.
groups:
  - name: pontoon
    rules:
      - alert: PontoonGone
        expr: |
          (max by (cluster) (last_over_time(pontoon_info[1d])) unless on (cluster) max by (cluster) (pontoon_info))
            or absent(last_over_time(pontoon_info[1d]))
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "No node of cluster {{ $labels.cluster }} can be scraped: all nodes are down, or Prometheus has no valid bearer token"
      - alert: PontoonPartitionWithoutLeader
        expr: |
          max by (cluster) (last_over_time(pontoon_partitions[1d]))
            - (sum by (cluster) (pontoon_partitions_led) or 0 * max by (cluster) (last_over_time(pontoon_partitions[1d])))
            > 0
        for: 10s
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} partitions of cluster {{ $labels.cluster }} have no leader: requests for their keys fail with 503"
      - alert: PontoonNodeDown
        expr: |
          (up == 0) * on (job, instance) group_left (cluster)
            topk by (job, instance) (1, max by (job, instance, cluster) (last_over_time(pontoon_info[1d])))
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is not responding"
      - alert: PontoonNodeUnreachable
        expr: |
          max by (cluster) ((pontoon_members_unreachable - pontoon_members_replaced) or pontoon_members_unreachable) > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} members are unreachable; their replicas will be rebuilt after --dead-after-ms"
      # An isolated node sees the worst, so the best-informed node counts.
      - alert: PontoonNoFailureTolerated
        expr: |
          (max by (cluster, domain) (pontoon_failures_tolerated{domain="node"}) < 1 and on (cluster) pontoon_members >= 3)
            or (max by (cluster, domain) (pontoon_failures_tolerated{domain="zone"}) < 1 and on (cluster) pontoon_zones >= 3)
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Cluster {{ $labels.cluster }} would not survive the loss of one more {{ $labels.domain }}; run kv status"
      - alert: PontoonLinkBroken
        expr: max by (cluster) (pontoon_links_broken) > 0
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} pairs of members have no direct link; kv status names them"
      - alert: PontoonDiskStalled
        expr: max by (cluster) (pontoon_disks_stalled) > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} members cannot complete a sync; kv status names them"
      - alert: PontoonFollowerTooSlow
        expr: max by (cluster) (pontoon_followers_slow) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} members cannot keep up with the writes, so the cluster tolerates fewer failures; kv status names them"
      - alert: PontoonDamaged
        expr: pontoon_damaged_replicas > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has lost acknowledged data; its damaged replicas are waiting to be replaced"
      - alert: PontoonCertificateEnds
        expr: pontoon_certificate_end_seconds - time() < 14 * 86400
        labels: { severity: ticket }
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires within two weeks"
      - alert: PontoonCertificateRejected
        expr: pontoon_certificate_rejected == 1
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has rejected its renewed certificate, and would use it after a restart: see its log"
      - alert: PontoonKeysStayLocked
        expr: max by (cluster) (pontoon_most_locked_seconds) > 10
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "A cross-partition transaction has held locks for over 10 s: one of its participants has probably lost quorum"
      - alert: PontoonDiskLow
        expr: pontoon_disk_low == 1
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is rejecting writes because its disk is almost full"
      - alert: PontoonDiskAlmostFull
        expr: pontoon_disk_fill_ratio > 0.8
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has used over 80% of the disk space that data may take, after which it will reject writes"
      - alert: PontoonMoveDoesNotFit
        expr: max by (cluster) (pontoon_moves_unfit) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "No member has room for {{ $value }} replicas that must move; kv status says how much space they need"
      - alert: PontoonDiskFillsUp
        expr: |
          predict_linear(pontoon_disk_fill_ratio[1h], 6 * 3600) > 1
            or predict_linear(pontoon_disk_free_bytes[1h], 6 * 3600) < 0
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} will run out of disk space within six hours"
      - alert: PontoonMemoryFull
        expr: pontoon_memory_full == 1
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is rejecting writes that store values because it has reached its memory limit"
      - alert: PontoonMemoryAlmostFull
        expr: pontoon_memory_fill_ratio > 0.9
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is above 90% of its memory limit, at which it will reject writes"
      - alert: PontoonValuesDamaged
        expr: pontoon_value_files_damaged > 0 or increase(pontoon_value_damaged_reads_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has found damaged value files: it repairs them from other replicas, but check its disk"
      - alert: PontoonSlowColdReads
        expr: histogram_quantile(0.99, sum by (cluster, instance, le) (rate(pontoon_cold_read_duration_seconds_bucket[5m]))) > 0.25
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "p99 latency of cold reads on {{ $labels.instance }} exceeds 250 ms: its disk is slow, or too little of its data is in memory"
      - alert: PontoonEventLoopDelayed
        expr: histogram_quantile(0.99, sum by (cluster, instance, le) (rate(pontoon_event_loop_delay_seconds_bucket[5m]))) > 0.25
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "p99 event-loop delay on {{ $labels.instance }} exceeds 250 ms: check for CPU starvation or memory pressure"
      - alert: PontoonOverloaded
        expr: rate(pontoon_admission_rejected_total[5m]) > 1 or rate(pontoon_admission_delay_seconds_sum[5m]) > 10
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} gets more requests than it can serve: add CPU time or nodes, or send less"
      - alert: PontoonSlowDisk
        expr: histogram_quantile(0.99, sum by (cluster, instance, le) (rate(pontoon_log_sync_duration_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "p99 fsync latency on {{ $labels.instance }} exceeds 100 ms, which delays writes"
      - alert: PontoonSlowWrites
        expr: histogram_quantile(0.99, sum by (cluster, le) (rate(pontoon_request_duration_seconds_bucket{operation=~"put|delete|ttl|txn"}[5m]))) > 0.5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "p99 write latency exceeds 500 ms"
      - alert: PontoonUnknownOutcomes
        expr: sum by (cluster) (rate(pontoon_answers_total{status="504"}[5m])) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "Writes are failing with 504, so clients do not know their outcome"
      - alert: PontoonElectionsKeepComing
        expr: sum by (cluster) (increase(pontoon_elections_won_total[10m])) > 3 * max by (cluster) (pontoon_partitions)
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Leader elections are frequent: check for a slow disk, network or CPU"
      - alert: PontoonReplicaLags
        expr: max by (cluster, instance) (pontoon_most_lag_entries) > 50000
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "A follower of {{ $labels.instance }} lags by more than 50,000 entries"
      - alert: PontoonClocksApart
        expr: max by (cluster) (abs(pontoon_clock_offset_seconds)) > 5
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Clocks differ by more than 5 s; safety is not affected, but log timestamps are skewed and keys may expire late"
      - alert: PontoonRemembersTooMuch
        expr: max by (cluster) (pontoon_most_remembered_outcomes) > 160000
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "A partition's idempotency table holds over 160,000 of at most 200,000 results; when it is full, idempotent writes get 429"
      - alert: PontoonTurnsManyAway
        expr: sum by (cluster, reason) (rate(pontoon_refused_total{reason!="rate-limited"}[5m])) > 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "More than one request per second is rejected as {{ $labels.reason }}: check for a missing bearer token, a wrong address or an intrusion attempt"
      # These rules read the reports of edge proxies, which need a scrape token without prefixes. The series of a silent
      # proxy end after two minutes: docs/how-to/edge-proxy.md has the alert for that.
      - alert: PontoonOutboxRefusesEntries
        expr: min by (cluster, proxy) (pontoon_edge_reported_outbox_accepting) == 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "The outbox of {{ $labels.proxy }} refuses new entries: raise --outbox-max, or free space on its disk"
      - alert: PontoonOutboxIsPaused
        expr: max by (cluster, proxy) (pontoon_edge_reported_outbox_paused) == 1
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "The outbox of {{ $labels.proxy }} has paused its delivery: kv edges shows the problem and its remedy"
      - alert: PontoonOutboxIsBehind
        expr: |
          max by (cluster, proxy) (pontoon_edge_reported_outbox_oldest_age_seconds) > 900
            unless max by (cluster, proxy) (pontoon_edge_reported_outbox_paused) == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "Entries wait in the outbox of {{ $labels.proxy }} for over 15 minutes, although it delivers: check its line"
      - alert: PontoonOutboxHasRejections
        expr: max by (cluster, proxy) (pontoon_edge_reported_outbox_rejected) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} entries of {{ $labels.proxy }} were not applied: run kv outbox rejected {{ $labels.proxy }}"
      # These rules read the metrics of `kv backup --continuous --metrics`, in a scrape job named pontoon-backup.
      # The first term expires a day after the process has died, and the others take over. They also fire if it never
      # ran, so remove this rule if you take no continuous backup.
      - alert: PontoonBackupIsStale
        expr: |
          time() - max by (repository) (max_over_time(pontoon_backup_last_restorable_timestamp_seconds[1d])) > 300
            or absent(last_over_time(pontoon_backup_last_restorable_timestamp_seconds[12h]))
            or max by (job, instance) (max_over_time(up{job=~".*pontoon.*backup.*"}[12h])) == 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "The backup {{ $labels.repository }}{{ $labels.instance }} has no restorable point in the last five minutes: kv backup is failing, dead, was never started or cannot be scraped"
      - alert: PontoonBackupKeepsFailing
        expr: |
          sum by (repository) (increase(pontoon_backup_generation_failures_total[1h])) > 3
            or sum by (repository) (increase(pontoon_backup_retention_failures_total[3h])) > 1
            or max by (repository) (pontoon_backup_damaged_keys) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "kv backup cannot take a complete base or delete expired generations in {{ $labels.repository }}: read its log"
