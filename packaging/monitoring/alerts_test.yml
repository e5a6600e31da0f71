# SPDX-License-Identifier: Apache-2.0
# Run with: promtool test rules alerts_test.yml
# In each case, instance "bad" must fire the alert and instance "good" must not. Samples are a minute apart.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - { series: 'up{instance="bad",job="quipu"}', values: '0x60' }
      - { series: 'up{instance="good",job="quipu"}', values: '1x59 0' }
    alert_rule_test:
      - alertname: QuipuDown
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical, job: quipu }
            exp_annotations:
              summary: Prometheus cannot scrape the node. Check its process, its log and the scrape credentials.
  - interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{instance="bad"}', values: '1x40 2x5 3x5 4x7' }
      - { series: 'quipu_build_info{instance="bad"}', values: '1x60' }
      - { series: 'process_start_time_seconds{instance="good"}', values: '1x50 2x9' }
      - { series: 'quipu_build_info{instance="good"}', values: '1x60' }
    alert_rule_test:
      - alertname: QuipuRestarting
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: The node keeps restarting. Read the last log line before each start.
  - interval: 1m
    input_series:
      - { series: 'quipu_writes_refused{instance="bad"}', values: '1x60' }
      - { series: 'quipu_writes_refused{instance="good"}', values: '0x59 1' }
    alert_rule_test:
      - alertname: QuipuWritesRefused
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations:
              summary: The node refuses writes, usually because its disk is full. The log gives the cause.
  - interval: 1m
    input_series:
      - { series: 'quipu_disk_stuck{instance="bad"}', values: '1x60' }
      - { series: 'quipu_disk_stuck{instance="good"}', values: '0x59 1' }
    alert_rule_test:
      - alertname: QuipuDiskStuck
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations:
              summary: The node's disk is stuck, so the other members serve its clients. Check the disk, or replace the node.
  - interval: 1m
    input_series:
      - { series: 'quipu_clock_off{instance="bad"}', values: '1x60' }
      - { series: 'quipu_clock_off{instance="good"}', values: '0x59 1' }
    alert_rule_test:
      - alertname: QuipuClockSkewed
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations:
              summary: The node's clock is wrong by over a minute. `quipu status` shows which time it uses. Check NTP.
  - interval: 1m
    input_series:
      - { series: 'quipu_clock_skewed{instance="bad"}', values: '1x60' }
      - { series: 'quipu_clock_off{instance="bad"}', values: '0x60' }
      - { series: 'quipu_clock_skewed{instance="good"}', values: '0x59 1' }
      - { series: 'quipu_clock_skewed{instance="off"}', values: '1x60' }
      - { series: 'quipu_clock_off{instance="off"}', values: '1x60' }
    alert_rule_test:
      - alertname: QuipuClockDrifting
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: The node's clock differs from its peers', or has jumped, by 2 s or more. Check NTP.
  - interval: 1m
    input_series:
      - { series: 'quipu_wait_slow{instance="bad",cause="lock",member="a:8000"}', values: '1x57 0 1 1' }
      - { series: 'quipu_wait_slow{instance="good",cause="lock",member="a:8000"}', values: '0x57 1 0 1' }
    alert_rule_test:
      - alertname: QuipuLongWaits
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning, cause: lock, member: 'a:8000' }
            exp_annotations:
              summary: Requests wait long for a:8000 (cause lock). Run quipu status.
  - interval: 1m
    input_series:
      - { series: 'quipu_request_duration_seconds_bucket{instance="bad",le="0.25"}', values: '0+900x60' }
      - { series: 'quipu_request_duration_seconds_bucket{instance="bad",le="0.5"}', values: '0+1000x60' }
      - { series: 'quipu_request_duration_seconds_bucket{instance="bad",le="+Inf"}', values: '0+1000x60' }
      - { series: 'quipu_request_duration_seconds_bucket{instance="good",le="0.25"}', values: '0+995x60' }
      - { series: 'quipu_request_duration_seconds_bucket{instance="good",le="0.5"}', values: '0+1000x60' }
      - { series: 'quipu_request_duration_seconds_bucket{instance="good",le="+Inf"}', values: '0+1000x60' }
    alert_rule_test:
      - alertname: QuipuSlowRequests
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: Over 1 % of requests take more than 250 ms. Check fsync latency, CPU, SLOWLOG and slow peers.
  - interval: 1m
    input_series:
      - { series: 'quipu_certificate_expiry_timestamp_seconds{instance="bad",certificate="ca"}', values: '1728000x60' }
      - { series: 'quipu_certificate_expiry_timestamp_seconds{instance="good",certificate="ca"}', values: '1900800x60' }
    alert_rule_test:
      - alertname: QuipuCertificateExpiresSoon
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning, certificate: ca }
            exp_annotations:
              summary: The ca certificate expires within 21 days. Replace its file.
  - interval: 1m
    input_series:
      - { series: 'quipu_certificate_expiry_timestamp_seconds{instance="bad",certificate="node"}', values: '60x60' }
      - { series: 'quipu_certificate_expiry_timestamp_seconds{instance="good",certificate="node"}', values: '345600x60' }
    alert_rule_test:
      - alertname: QuipuCertificateExpiring
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical, certificate: node }
            exp_annotations:
              summary: The node certificate has under 3 days left. Replace its file.
  - interval: 1m
    input_series:
      - { series: 'quipu_peer_up{instance="bad",peer="c"}', values: '0x60' }
      - { series: 'quipu_peer_up{instance="good",peer="c"}', values: '1x59 0' }
    alert_rule_test:
      - alertname: QuipuPeerDown
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning, peer: c }
            exp_annotations:
              summary: Peer c is unreachable. Restore it, or remove it with quipu forget.
  - interval: 1m
    input_series:
      - { series: 'quipu_forget_after_seconds{instance="good"}', values: '600x20' }
      - { series: 'quipu_peer_up{instance="good",peer="c"}', values: '0x10 stale' }
      - { series: 'quipu_peer_silence_seconds{instance="good",peer="c"}', values: '0+60x10 stale' }
      - { series: 'quipu_forget_after_seconds{instance="stuck"}', values: '600x20' }
      - { series: 'quipu_peer_up{instance="stuck",peer="c"}', values: '0x20' }
      - { series: 'quipu_peer_silence_seconds{instance="stuck",peer="c"}', values: '0+60x20' }
      - { series: 'quipu_forget_after_seconds{instance="slow"}', values: '86400x20' }
      - { series: 'quipu_peer_up{instance="slow",peer="c"}', values: '0x10 stale' }
      - { series: 'quipu_peer_silence_seconds{instance="slow",peer="c"}', values: '0+60x10 stale' }
    alert_rule_test:
      - alertname: QuipuPeerDown
        eval_time: 10m
        exp_alerts:
          - exp_labels: { instance: slow, severity: warning, peer: c }
            exp_annotations:
              summary: Peer c is unreachable. Restore it, or remove it with quipu forget.
      - alertname: QuipuPeerDown
        eval_time: 16m
        exp_alerts:
          - exp_labels: { instance: stuck, severity: warning, peer: c }
            exp_annotations:
              summary: Peer c is unreachable. Restore it, or remove it with quipu forget.
  - interval: 1m
    input_series:
      - { series: 'quipu_peer_relayed{instance="bad",peer="c",relay="b"}', values: '1x57 stale' }
      - { series: 'quipu_peer_relayed{instance="bad",peer="c",relay="d"}', values: '_x58 1x2' }
      - { series: 'quipu_peer_relayed{instance="good",peer="c"}', values: '0x59 stale' }
      - { series: 'quipu_peer_relayed{instance="good",peer="c",relay="b"}', values: '_x60 1' }
    alert_rule_test:
      - alertname: QuipuLinkRelayed
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning, peer: c }
            exp_annotations:
              summary: The direct link to c is broken or slow. Check the network between the two.
  - interval: 1m
    input_series:
      - { series: 'quipu_peer_excused{instance="bad",peer="c"}', values: '1x60' }
      - { series: 'quipu_peer_excused{instance="good",peer="c"}', values: '0x59 1' }
    alert_rule_test:
      - alertname: QuipuPeerExcused
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning, peer: c }
            exp_annotations:
              summary: Garbage collection runs without c. If it will not return, run quipu forget.
  - interval: 1m
    input_series:
      - { series: 'quipu_replication_lag_seconds{instance="bad",peer="c"}', values: '20x60' }
      - { series: 'quipu_peer_up{instance="bad",peer="c"}', values: '1x60' }
      - { series: 'quipu_replication_lag_seconds{instance="good",peer="c"}', values: '20x60' }
      - { series: 'quipu_peer_up{instance="good",peer="c"}', values: '0x60' }
    alert_rule_test:
      - alertname: QuipuReplicationLag
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning, peer: c }
            exp_annotations:
              summary: Peer c lacks writes from over 10 s ago. Check its disk, CPU and network.
  - interval: 1m
    input_series:
      - { series: 'quipu_initial_sync_ratio{instance="bad"}', values: '0.5x60' }
      - { series: 'quipu_initial_sync_ratio{instance="good"}', values: '0+0.01x60' }
    alert_rule_test:
      - alertname: QuipuInitialSyncStalled
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations:
              summary: A new node receives no data and may serve incomplete values. Run quipu status.
  - interval: 1m
    input_series:
      - { series: 'quipu_barrier_fallbacks_total{instance="bad"}', values: '0+50x60' }
      - { series: 'quipu_barrier_waits_total{instance="bad"}', values: '0+1000x60' }
      - { series: 'quipu_barrier_fallbacks_total{instance="good"}', values: '0+1x60' }
      - { series: 'quipu_barrier_waits_total{instance="good"}', values: '0+1000x60' }
    alert_rule_test:
      - alertname: QuipuBarrierFallbacks
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: Fresh reads miss a member. Restore it, or raise --barrier-timeout-ms if it is only slow.
  - interval: 1m
    input_series:
      - { series: 'quipu_lock_fallbacks_total{instance="bad"}', values: '0+50x60' }
      - { series: 'quipu_lock_fallbacks_total{instance="good"}', values: '50x60' }
    alert_rule_test:
      - alertname: QuipuLockFallbacks
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: Exact commands run without a member. Restore or forget it, or raise --barrier-timeout-ms.
  - interval: 1m
    input_series:
      - { series: 'quipu_duplicates_waiting{instance="bad"}', values: '3x60' }
      - { series: 'quipu_duplicates_waiting{instance="good"}', values: '0x59 3' }
    alert_rule_test:
      - alertname: QuipuDuplicatesWaiting
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: Retried increments count twice until all members are connected. Restore or forget absent ones.
  - interval: 1m
    input_series:
      - { series: 'quipu_ids_abandoned_total{instance="bad"}', values: '0x54 1x5' }
      - { series: 'quipu_ids_abandoned_total{instance="good"}', values: '0x30 1x29' }
    alert_rule_test:
      - alertname: QuipuIdsAbandoned
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations:
              summary: Ids were dropped early, so retries may have counted twice. Check totals and raise --id-memory.
  - interval: 1m
    input_series:
      - { series: 'quipu_usage_unverified{instance="bad"}', values: '0x54 1x5' }
      - { series: 'quipu_usage_unverified{instance="good"}', values: '1x54 0x5' }
    alert_rule_test:
      - alertname: QuipuUsageUnverified
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: Usage may be missing or count twice. Check quipu status, then run quipu accept-usage.
  - interval: 1m
    input_series:
      - { series: 'quipu_ids_refused_total{instance="bad"}', values: '0x54 1x5' }
      - { series: 'quipu_ids_refused_total{instance="good"}', values: '0x30 1x29' }
    alert_rule_test:
      - alertname: QuipuIdsRefused
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations:
              summary: Increments with new ids are refused. Raise --id-memory or shorten --id-window-ms.
  - interval: 1m
    input_series:
      - { series: 'quipu_ids_memory_bytes{instance="bad"}', values: '95x60' }
      - { series: 'quipu_ids_memory_limit_bytes{instance="bad"}', values: '100x60' }
      - { series: 'quipu_ids_memory_bytes{instance="good"}', values: '70x60' }
      - { series: 'quipu_ids_memory_limit_bytes{instance="good"}', values: '100x60' }
      - { series: 'quipu_ids_memory_bytes{instance="outage"}', values: '100x60' }
      - { series: 'quipu_ids_memory_exempt_bytes{instance="outage"}', values: '90x60' }
      - { series: 'quipu_ids_memory_limit_bytes{instance="outage"}', values: '100x60' }
    alert_rule_test:
      - alertname: QuipuIdMemoryHigh
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: Ids use over 80 % of --id-memory. Restore absent members or raise the limit.
  - interval: 1m
    input_series:
      - { series: 'quipu_counters_memory_bytes{instance="bad"}', values: '95x60' }
      - { series: 'quipu_counters_memory_limit_bytes{instance="bad"}', values: '100x60' }
      - { series: 'quipu_counters_memory_bytes{instance="good"}', values: '95x60' }
      - { series: 'quipu_counters_memory_limit_bytes{instance="good"}', values: '0x60' }
    alert_rule_test:
      - alertname: QuipuMemoryHigh
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: Counters use over 90 % of --max-memory. Raise it or delete counters.
              description: Delete unused keys or give them a TTL.
  - interval: 1m
    input_series:
      - { series: 'quipu_counters_memory_bytes{instance="bad"}', values: '110x60' }
      - { series: 'quipu_counters_memory_limit_bytes{instance="bad"}', values: '100x60' }
      - { series: 'quipu_meters_reserve_bytes{instance="bad"}', values: '25x60' }
      - { series: 'quipu_counters_memory_bytes{instance="good"}', values: '110x60' }
      - { series: 'quipu_counters_memory_limit_bytes{instance="good"}', values: '0x60' }
      - { series: 'quipu_meters_reserve_bytes{instance="good"}', values: '0x60' }
    alert_rule_test:
      - alertname: QuipuMeterReserveLow
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations:
              summary: Meters will refuse events once their reserve is used up. Raise --max-memory or delete keys.
              description: Delete unused keys or give them a TTL.
  - interval: 1m
    input_series:
      - { series: 'quipu_memory_refusals_total{instance="bad"}', values: '0x54 1x5' }
      - { series: 'quipu_memory_refusals_total{instance="good"}', values: '0x30 1x29' }
    alert_rule_test:
      - alertname: QuipuOutOfMemory
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations:
              summary: New counters are refused for lack of memory. Raise --max-memory or delete counters.
              description: Delete unused keys or give them a TTL.
  - interval: 1m
    input_series:
      - { series: 'quipu_tombstones_memory_bytes{instance="bad"}', values: '600000000x60' }
      - { series: 'quipu_counters_memory_bytes{instance="bad"}', values: '900000000x60' }
      - { series: 'quipu_tombstones{instance="bad"}', values: '6000000x60' }
      - { series: 'quipu_tombstones_memory_bytes{instance="good"}', values: '600000000x60' }
      - { series: 'quipu_counters_memory_bytes{instance="good"}', values: '900000000x60' }
      - { series: 'quipu_tombstones{instance="good"}', values: '6000000-1000x60' }
    alert_rule_test:
      - alertname: QuipuTombstonesAccumulating
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: Over half of the counters' memory awaits garbage collection. Run quipu status.
  - interval: 1m
    input_series:
      - { series: 'quipu_disk_free_bytes{instance="bad"}', values: '2000000000x60' }
      - { series: 'quipu_snapshot_disk_bytes{instance="bad"}', values: '1000000000x60' }
      - { series: 'quipu_disk_free_bytes{instance="good"}', values: '2000000000x60' }
      - { series: 'quipu_snapshot_disk_bytes{instance="good"}', values: '1000x60' }
    alert_rule_test:
      - alertname: QuipuDiskSpaceLow
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: The next snapshot may not fit on the disk. Free space before the node refuses writes.
  - interval: 1m
    input_series:
      - { series: 'quipu_fsync_duration_seconds_bucket{instance="bad",le="0.1"}', values: '0+900x60' }
      - { series: 'quipu_fsync_duration_seconds_bucket{instance="bad",le="0.25"}', values: '0+1000x60' }
      - { series: 'quipu_fsync_duration_seconds_bucket{instance="bad",le="+Inf"}', values: '0+1000x60' }
      - { series: 'quipu_fsync_duration_seconds_bucket{instance="good",le="0.1"}', values: '0+995x60' }
      - { series: 'quipu_fsync_duration_seconds_bucket{instance="good",le="0.25"}', values: '0+1000x60' }
      - { series: 'quipu_fsync_duration_seconds_bucket{instance="good",le="+Inf"}', values: '0+1000x60' }
    alert_rule_test:
      - alertname: QuipuSlowDisk
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: Over 1 % of journal syncs take more than 100 ms. Check the disk and what else uses it.
  - interval: 1m
    input_series:
      - { series: 'quipu_snapshot_failures_total{instance="bad"}', values: '0x54 1x5' }
      - { series: 'quipu_snapshot_failures_total{instance="good"}', values: '0x30 1x29' }
    alert_rule_test:
      - alertname: QuipuSnapshotsFailing
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: A snapshot failed, so the journal keeps growing. The log gives the cause.
  - interval: 1m
    input_series:
      - { series: 'quipu_journal_holes_total{instance="bad"}', values: '1x60' }
      - { series: 'quipu_journal_holes_total{instance="good"}', values: '0x60' }
    alert_rule_test:
      - alertname: QuipuJournalCorrupt
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations:
              summary: The node found corruption at startup. Run quipu verify and check the disk; see RECOVERY.md.
  - interval: 1m
    input_series:
      - { series: 'quipu_connected_clients{instance="bad"}', values: '95x60' }
      - { series: 'quipu_clients_limit{instance="bad"}', values: '100x60' }
      - { series: 'quipu_connected_clients{instance="good"}', values: '70x60' }
      - { series: 'quipu_clients_limit{instance="good"}', values: '100x60' }
    alert_rule_test:
      - alertname: QuipuConnectionsHigh
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: Over 90 % of client connections are in use. Check pool sizes and the open file limit.
  - interval: 1m
    input_series:
      - { series: 'quipu_clients_evicted_total{instance="bad"}', values: '0x54 1x5' }
      - { series: 'quipu_clients_evicted_total{instance="good"}', values: '0x30 1x29' }
    alert_rule_test:
      - alertname: QuipuClientsEvicted
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: Clients were disconnected. Shorten their pipelines or raise --max-client-memory.
  - interval: 1m
    input_series:
      - { series: 'quipu_unsupported_commands_total{instance="bad"}', values: '0x60' }
      - { series: 'quipu_non_integer_values_total{instance="bad"}', values: '0+1x60' }
      - { series: 'quipu_unsupported_commands_total{instance="good"}', values: '0x58 1 1' }
      - { series: 'quipu_non_integer_values_total{instance="good"}', values: '0x60' }
    alert_rule_test:
      - alertname: QuipuUnsupportedUse
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: A client sends unsupported requests and may hide the errors. The log names it.
  - interval: 1m
    input_series:
      - { series: 'quipu_login_failures_total{instance="bad"}', values: '0+5x60' }
      - { series: 'quipu_login_failures_total{instance="good"}', values: '0x55 2x4' }
    alert_rule_test:
      - alertname: QuipuLoginFailures
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: Logins keep failing. The log names the users and addresses.
  - interval: 1m
    input_series:
      - { series: 'quipu_strict_ready{instance="bad"}', values: '0x60' }
      - { series: 'quipu_strict_used{instance="bad"}', values: '1x60' }
      - { series: 'quipu_strict_failures_tolerated{instance="bad"}', values: '0x60' }
      - { series: 'quipu_strict_voters_reachable{instance="bad"}', values: '1x60' }
      - { series: 'quipu_strict_voters{instance="bad"}', values: '3x60' }
      - { series: 'quipu_strict_ready{instance="good"}', values: '1x60' }
      - { series: 'quipu_strict_used{instance="good"}', values: '1x60' }
      - { series: 'quipu_strict_failures_tolerated{instance="good"}', values: '0x60' }
      - { series: 'quipu_strict_voters_reachable{instance="good"}', values: '2x60' }
      - { series: 'quipu_strict_voters{instance="good"}', values: '3x60' }
      - { series: 'quipu_strict_ready{instance="unused"}', values: '0x60' }
      - { series: 'quipu_strict_used{instance="unused"}', values: '0x60' }
      - { series: 'quipu_strict_failures_tolerated{instance="unused"}', values: '0x60' }
      - { series: 'quipu_strict_voters_reachable{instance="unused"}', values: '1x60' }
      - { series: 'quipu_strict_voters{instance="unused"}', values: '3x60' }
      - { series: 'quipu_strict_ready{instance="behind"}', values: '0x60' }
      - { series: 'quipu_strict_used{instance="behind"}', values: '1x60' }
      - { series: 'quipu_strict_failures_tolerated{instance="behind"}', values: '1x60' }
      - { series: 'quipu_strict_voters_reachable{instance="behind"}', values: '3x60' }
      - { series: 'quipu_strict_voters{instance="behind"}', values: '3x60' }
    alert_rule_test:
      - alertname: QuipuStrictNoMajority
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations:
              summary: >-
                Budgets and strict commands are refused. Start the voters that quipu status names, or forget them
                with --override-vote.
  - interval: 1m
    input_series:
      - { series: 'quipu_strict_refusals_total{instance="bad"}', values: '0+50x60' }
      - { series: 'quipu_strict_refusals_total{instance="good"}', values: '50x60' }
      - { series: 'quipu_strict_refusals_total{instance="brief"}', values: '0x56 50x3' }
    alert_rule_test:
      - alertname: QuipuStrictRefused
        eval_time: 59m
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations:
              summary: Budgets and strict commands keep failing with NOREPLICAS. The node's /readyz/strict says why.
  - interval: 1m
    input_series:
      - { series: 'quipu_ledger_oldest_row_age_seconds{instance="bad"}', values: '0+60x60' }
      - { series: 'quipu_ledger_oldest_row_age_seconds{instance="good"}', values: '1x60' }
      - { series: 'quipu_ledger_oldest_row_age_seconds{instance="brief"}', values: '0+60x9 0x50' }
    alert_rule_test:
      - alertname: QuipuLedgerExportStalled
        eval_time: 10m
      - alertname: QuipuLedgerExportStalled
        eval_time: 12m
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: A ledger row has waited over 10 minutes. Start quipu ledger export, or read its log.
  - interval: 1m
    input_series:
      - { series: 'quipu_ledger_waiting_rows{instance="bad"}', values: '250x60' }
      - { series: 'quipu_ledger_waiting_rows_limit{instance="bad"}', values: '1000x60' }
      - { series: 'quipu_ledger_waiting_rows{instance="good"}', values: '249x60' }
      - { series: 'quipu_ledger_waiting_rows_limit{instance="good"}', values: '1000x60' }
    alert_rule_test:
      - alertname: QuipuLedgerFilling
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations:
              summary: The ledger is a quarter full, and by default refuses charges once full. Run quipu ledger export.
  - interval: 1m
    input_series:
      - { series: 'quipu_ledger_enabled{instance="bad"}', values: '1x60' }
      - { series: 'quipu_ledger_waiting_rows{instance="bad"}', values: '1000x60' }
      - { series: 'quipu_ledger_waiting_rows_limit{instance="bad"}', values: '1000x60' }
      - { series: 'quipu_ledger_enabled{instance="good"}', values: '1x60' }
      - { series: 'quipu_ledger_waiting_rows{instance="good"}', values: '999x60' }
      - { series: 'quipu_ledger_waiting_rows_limit{instance="good"}', values: '1000x60' }
      - { series: 'quipu_ledger_enabled{instance="disabled"}', values: '0x60' }
      - { series: 'quipu_ledger_waiting_rows{instance="disabled"}', values: '1000x60' }
      - { series: 'quipu_ledger_waiting_rows_limit{instance="disabled"}', values: '1000x60' }
    alert_rule_test:
      - alertname: QuipuLedgerFull
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations:
              summary: >-
                The ledger is full, so charges and holds are refused unless it summarizes. Run quipu ledger export.
  - interval: 1m
    input_series:
      - { series: 'quipu_ledger_unlisted_costs_total{instance="bad"}', values: '0+5x60' }
      - { series: 'quipu_ledger_unlisted_costs_total{instance="good"}', values: '0x10 7x50' }
    alert_rule_test:
      - alertname: QuipuLedgerCostsUnlisted
        eval_time: 1h
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations:
              summary: The ledger is full and set to summarize, so costs lose their ids. Run quipu ledger export.
