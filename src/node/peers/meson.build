# SPDX-License-Identifier: Apache-2.0
node_sources += files(
  'heartbeat.c',
  'initial_sync.c',
  'merge_guard.c',
  'orders.c',
  'peering.c',
  'roster.c',
  'skew.c',
)
