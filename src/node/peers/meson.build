# SPDX-License-Identifier: Apache-2.0
node_sources += files(
  'heartbeat.c',
  'initial_sync.c',
  'merge_guard.c',
  'orders.c',
  'outage.c',
  'peer_link.c',
  'peering.c',
  'query.c',
  'readiness.c',
  'region.c',
  'refusal.c',
  'removal.c',
  'roster.c',
  'skew.c',
)
