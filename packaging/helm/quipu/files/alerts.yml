# SPDX-License-Identifier: Apache-2.0
# Prometheus alert rules. QuipuDown needs "quipu" in the name of the scrape job.
groups:
  - name: quipu-availability
    rules:
      - alert: QuipuDown
        expr: up{job=~".*quipu.*"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Prometheus cannot scrape the node. Check its process, its log and the scrape credentials.
      - alert: QuipuRestarting
        expr: changes(process_start_time_seconds[30m]) > 2 and on (job, instance) quipu_build_info
        labels: { severity: warning }
        annotations:
          summary: The node keeps restarting. Read the last log line before each start.
      - alert: QuipuWritesRefused
        expr: quipu_writes_refused == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The node refuses writes, usually because its disk is full. The log gives the cause.
      - alert: QuipuDiskStuck
        expr: quipu_disk_stuck == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The node's disk is stuck, so the other members serve its clients. Check the disk, or replace the node.
      - alert: QuipuStrictNoMajority
        # The last two conditions leave out a node that is only catching up, or whose disk is full.
        expr: >-
          quipu_strict_ready == 0 and quipu_strict_used == 1
          and quipu_strict_failures_tolerated == 0 and quipu_strict_voters_reachable < quipu_strict_voters
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: >-
            Budgets and strict commands are refused. Start the voters that quipu status names, or forget them
            with --override-vote.
      - alert: QuipuStrictRefused
        # The wait is longer than the range, so that the refusals of one restart do not count.
        expr: rate(quipu_strict_refusals_total[3m]) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Budgets and strict commands keep failing with NOREPLICAS. The node's /readyz/strict says why.
      - alert: QuipuClockSkewed
        expr: quipu_clock_off == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The node's clock is wrong by over a minute. `quipu status` shows which time it uses. Check NTP.
      - alert: QuipuClockDrifting
        expr: quipu_clock_skewed == 1 unless quipu_clock_off == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The node's clock differs from its peers', or has jumped, by 2 s or more. Check NTP.
      - alert: QuipuLongWaits
        expr: avg_over_time(quipu_wait_slow[5m]) > 0.5
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Requests wait long for {{ $labels.member }} (cause {{ $labels.cause }}). Run quipu status.
      - alert: QuipuSlowRequests
        expr: histogram_quantile(0.99, rate(quipu_request_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Over 1 % of requests take more than 250 ms. Check fsync latency, CPU, SLOWLOG and slow peers.
      - alert: QuipuCertificateExpiresSoon
        expr: quipu_certificate_expiry_timestamp_seconds - time() < 21 * 86400 >= 3 * 86400
        labels: { severity: warning }
        annotations:
          summary: The {{ $labels.certificate }} certificate expires within 21 days. Replace its file.
      - alert: QuipuCertificateExpiring
        expr: quipu_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        labels: { severity: critical }
        annotations:
          summary: The {{ $labels.certificate }} certificate has under 3 days left. Replace its file.
  - name: quipu-replication
    rules:
      - alert: QuipuPeerDown
        # A replaced machine is down until --forget-after-ms removes it. The alert waits for that, up to an hour.
        expr: >
          quipu_peer_up == 0
          unless quipu_peer_silence_seconds < ignoring (peer) group_left () (quipu_forget_after_seconds <= 3600)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Peer {{ $labels.peer }} is unreachable. Restore it, or remove it with quipu forget.
      - alert: QuipuLinkRelayed
        expr: max without (relay) (quipu_peer_relayed) == 1  # a change of relay does not restart the wait
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The direct link to {{ $labels.peer }} is broken or slow. Check the network between the two.
      - alert: QuipuPeerExcused
        expr: quipu_peer_excused == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: Garbage collection runs without {{ $labels.peer }}. If it will not return, run quipu forget.
      - alert: QuipuReplicationLag
        expr: quipu_replication_lag_seconds > 10 and quipu_peer_up == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Peer {{ $labels.peer }} lacks writes from over 10 s ago. Check its disk, CPU and network.
      - alert: QuipuInitialSyncStalled
        expr: quipu_initial_sync_ratio < 1 and changes(quipu_initial_sync_ratio[5m]) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: A new node receives no data and may serve incomplete values. Run quipu status.
      - alert: QuipuBarrierFallbacks
        expr: rate(quipu_barrier_fallbacks_total[5m]) / rate(quipu_barrier_waits_total[5m]) > 0.01
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Fresh reads miss a member. Restore it, or raise --barrier-timeout-ms if it is only slow.
      - alert: QuipuLockFallbacks
        expr: rate(quipu_lock_fallbacks_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Exact commands run without a member. Restore or forget it, or raise --barrier-timeout-ms.
  - name: quipu-ids
    rules:
      - alert: QuipuDuplicatesWaiting
        expr: quipu_duplicates_waiting > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Retried increments count twice until all members are connected. Restore or forget absent ones.
      - alert: QuipuIdsAbandoned
        expr: increase(quipu_ids_abandoned_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: Ids were dropped early, so retries may have counted twice. Check totals and raise --id-memory.
      - alert: QuipuUsageUnverified
        expr: quipu_usage_unverified == 1
        labels: { severity: warning }
        annotations:
          summary: Usage may be missing or count twice. Check quipu status, then run quipu accept-usage.
      - alert: QuipuIdsRefused
        expr: increase(quipu_ids_refused_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: Increments with new ids are refused. Raise --id-memory or shorten --id-window-ms.
      - alert: QuipuIdMemoryHigh
        # Releases up to 0.8.0 do not export the exempt bytes.
        expr: >-
          (quipu_ids_memory_bytes - quipu_ids_memory_exempt_bytes or quipu_ids_memory_bytes)
          / (quipu_ids_memory_limit_bytes > 0) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Ids use over 80 % of --id-memory. Restore absent members or raise the limit.
  - name: quipu-ledger
    rules:
      - alert: QuipuLedgerExportStalled
        expr: quipu_ledger_oldest_row_age_seconds > 600
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A ledger row has waited over 10 minutes. Start quipu ledger export, or read its log.
      - alert: QuipuLedgerFilling
        expr: quipu_ledger_waiting_rows / (quipu_ledger_waiting_rows_limit > 0) >= 0.25
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The ledger is a quarter full, and by default refuses charges once full. Run quipu ledger export.
      - alert: QuipuLedgerFull
        expr: quipu_ledger_waiting_rows >= quipu_ledger_waiting_rows_limit and quipu_ledger_enabled == 1
        labels: { severity: critical }
        annotations:
          summary: The ledger is full, so charges and holds are refused unless it summarizes. Run quipu ledger export.
      - alert: QuipuLedgerCostsUnlisted
        expr: increase(quipu_ledger_unlisted_costs_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: The ledger is full and set to summarize, so costs lose their ids. Run quipu ledger export.
  - name: quipu-storage
    rules:
      - alert: QuipuMemoryHigh
        expr: quipu_counters_memory_bytes / (quipu_counters_memory_limit_bytes > 0) > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Counters use over 90 % of --max-memory. Raise it or delete counters.
          description: &memory_advice >-
            {{ $kind := "" }}
            {{- $contents := printf "quipu_memory_contents_bytes{job=%q,instance=%q}" $labels.job $labels.instance }}
            {{- range printf "topk(1, %s)" $contents | query }}{{ $kind = .Labels.kind }}{{ end }}
            {{- if eq $kind "ended_requests" }}Ended requests are the largest part; shorten --budget-id-retention.
            {{- else if eq $kind "meter_minutes" }}Meters' minutes are the largest part;
            shorten --meter-minute-retention, or restore any absent member.
            {{- else if eq $kind "meter_hours" }}Meters' hours are the largest part; shorten --meter-hour-retention.
            {{- else if eq $kind "meter_days" }}Meters' days are the largest part; shorten --meter-day-retention.
            {{- else if eq $kind "meter_ids" }}Meters' ids are the largest part; shorten --meter-id-retention.
            {{- else if eq $kind "tombstones" }}Tombstones are the largest part; restore or forget any absent member.
            {{- else }}Delete unused keys or give them a TTL.{{ end }}
      - alert: QuipuMeterReserveLow
        expr: >-
          (quipu_counters_memory_bytes - quipu_counters_memory_limit_bytes) / (quipu_meters_reserve_bytes > 0) > 0.25
        labels: { severity: critical }
        annotations:
          summary: Meters will refuse events once their reserve is used up. Raise --max-memory or delete keys.
          description: *memory_advice
      - alert: QuipuOutOfMemory
        expr: increase(quipu_memory_refusals_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: New counters are refused for lack of memory. Raise --max-memory or delete counters.
          description: *memory_advice
      - alert: QuipuTombstonesAccumulating
        expr: >-
          quipu_tombstones_memory_bytes > 64 * 2^20 > quipu_counters_memory_bytes / 2
          and delta(quipu_tombstones[30m]) >= 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: Over half of the counters' memory awaits garbage collection. Run quipu status.
      - alert: QuipuDiskSpaceLow
        expr: quipu_disk_free_bytes < 2 * quipu_snapshot_disk_bytes + 256 * 2^20
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The next snapshot may not fit on the disk. Free space before the node refuses writes.
      - alert: QuipuSlowDisk
        expr: histogram_quantile(0.99, rate(quipu_fsync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Over 1 % of journal syncs take more than 100 ms. Check the disk and what else uses it.
      - alert: QuipuSnapshotsFailing
        expr: increase(quipu_snapshot_failures_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: A snapshot failed, so the journal keeps growing. The log gives the cause.
      - alert: QuipuJournalCorrupt
        expr: quipu_journal_holes_total > 0
        labels: { severity: critical }
        annotations:
          summary: The node found corruption at startup. Run quipu verify and check the disk; see RECOVERY.md.
  # Ended requests and meters' buckets are freed in batches, so both forecasts follow the daily peak. The quantiles
  # ignore a single step, such as an import. The interval is long because the rules read many samples.
  - name: quipu-forecast
    interval: 2m
    rules:
      - alert: QuipuMemoryFullInHours
        expr: >-
          quipu_counters_memory_bytes
          + 6 * 3600 * quantile_over_time(0.5, deriv(quipu_counters_memory_bytes[5m])[1h:5m])
          > (quipu_counters_memory_limit_bytes > 0)
          unless max_over_time(quipu_counters_memory_bytes[1d]) + 6 * (
            max_over_time(quipu_counters_memory_bytes[1d]) - max_over_time(quipu_counters_memory_bytes[1d] offset 1h)
          ) < quipu_counters_memory_limit_bytes
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: At this rate, the memory is full within six hours. Raise --max-memory or keep less data.
          description: *memory_advice
      - alert: QuipuMemoryFullInWeeks
        # Either the peak grows on most of at least five days, or it has grown in each of the last two weeks. The second
        # form covers traffic that falls at weekends.
        expr: >-
          max_over_time(quipu_counters_memory_bytes[1d]) + 14 * quantile_over_time(0.25, (
            max_over_time(quipu_counters_memory_bytes[1d]) - max_over_time(quipu_counters_memory_bytes[1d] offset 1d)
          )[7d:1d]) > (quipu_counters_memory_limit_bytes > 0)
          and count_over_time(present_over_time(quipu_counters_memory_bytes[1d])[7d:1d]) > 5
          or max_over_time(quipu_counters_memory_bytes[7d]) + 2 * (
            max_over_time(quipu_counters_memory_bytes[1d]) - max_over_time(quipu_counters_memory_bytes[1d] offset 7d)
          ) > (quipu_counters_memory_limit_bytes > 0)
          and max_over_time(quipu_counters_memory_bytes[7d]) + 2 * (
            max_over_time(quipu_counters_memory_bytes[1d] offset 7d)
            - max_over_time(quipu_counters_memory_bytes[1d] offset 14d)
          ) > quipu_counters_memory_limit_bytes
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: At this rate, the memory is full within two weeks. Raise --max-memory or keep less data.
          description: *memory_advice
  - name: quipu-clients
    rules:
      - alert: QuipuConnectionsHigh
        expr: quipu_connected_clients / quipu_clients_limit > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Over 90 % of client connections are in use. Check pool sizes and the open file limit.
      - alert: QuipuClientsEvicted
        expr: increase(quipu_clients_evicted_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Clients were disconnected. Shorten their pipelines or raise --max-client-memory.
      - alert: QuipuUnsupportedUse
        expr: increase(quipu_unsupported_commands_total[5m]) > 0 or increase(quipu_non_integer_values_total[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A client sends unsupported requests and may hide the errors. The log names it.
      - alert: QuipuLoginFailures
        expr: increase(quipu_login_failures_total[10m]) > 10
        labels: { severity: warning }
        annotations:
          summary: Logins keep failing. The log names the users and addresses.
