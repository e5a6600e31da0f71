# SPDX-License-Identifier: Apache-2.0
resp_sources += files(
  'latency.c',
  'monitor.c',
  'monitor_client.c',
  'slowlog.c',
  'command_stats.c',
  'unsupported.c',
)
