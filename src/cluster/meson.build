# SPDX-License-Identifier: Apache-2.0
cluster_sources = files(
  'backoff.c',
  'cluster_id.c',
  'digest.c',
  'frame.c',
  'link.c',
  'member_status.c',
  'membership.c',
  'message.c',
  'quorum.c',
  'backlog.c',
  'relay_message.c',
  'full_scan.c',
)
