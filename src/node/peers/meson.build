# SPDX-License-Identifier: Apache-2.0
node_sources += files(
  'heartbeat.c',
  'initial_sync.c',
  'link_monitor.c',
  'merge_guard.c',
  'admin_requests.c',
  'peer_link.c',
  'peering.c',
  'query.c',
  'readiness.c',
  'region.c',
  'refusal.c',
  'relay.c',
  'removal.c',
  'roster.c',
  'skew.c',
  'tunnel.c',
)
