# SPDX-License-Identifier: Apache-2.0
# As alerts_test.yml, for the rules that need hours or days. test_memory_alerts.py adds realistic curves.
rule_files: [alerts.yml]
evaluation_interval: 1h
tests:
  - interval: 1m
    input_series:
      - { series: 'quipu_counters_memory_bytes{instance="bad"}', values: '530+1x180' }
      - { series: 'quipu_counters_memory_limit_bytes{instance="bad"}', values: '1000x180' }
      - { series: 'quipu_memory_contents_bytes{instance="bad",kind="ended_requests"}', values: '530+1x180' }
      - { series: 'quipu_counters_memory_bytes{instance="good"}', values: '450+1x180' }
      - { series: 'quipu_counters_memory_limit_bytes{instance="good"}', values: '1000x180' }
      - { series: 'quipu_counters_memory_bytes{instance="unlimited"}', values: '530+1x180' }
      - { series: 'quipu_counters_memory_limit_bytes{instance="unlimited"}', values: '0x180' }
    alert_rule_test:
      - alertname: QuipuMemoryFullInHours
        eval_time: 3h
        exp_alerts:
          - exp_labels: { instance: bad, severity: critical }
            exp_annotations:
              summary: At this rate, the memory is full within six hours. Raise --max-memory or keep less data.
              description: Ended requests are the largest part; shorten --budget-id-retention.
  - interval: 1h
    input_series:
      - { series: 'quipu_counters_memory_bytes{instance="bad"}', values: '510+1x168' }
      - { series: 'quipu_counters_memory_limit_bytes{instance="bad"}', values: '1000x168' }
      - { series: 'quipu_memory_contents_bytes{instance="bad",kind="meter_hours"}', values: '510+1x168' }
      - { series: 'quipu_counters_memory_bytes{instance="good"}', values: '480+1x168' }
      - { series: 'quipu_counters_memory_limit_bytes{instance="good"}', values: '1000x168' }
      - { series: 'quipu_counters_memory_bytes{instance="unlimited"}', values: '510+1x168' }
      - { series: 'quipu_counters_memory_limit_bytes{instance="unlimited"}', values: '0x168' }
    alert_rule_test:
      - alertname: QuipuMemoryFullInWeeks
        eval_time: 7d
        exp_alerts:
          - exp_labels: { instance: bad, severity: warning }
            exp_annotations:
              summary: At this rate, the memory is full within two weeks. Raise --max-memory or keep less data.
              description: Meters' hours are the largest part; shorten --meter-hour-retention.
