# SPDX-License-Identifier: Apache-2.0
node_sources = files(
  'actions.c',
  'boot_marker.c',
  'bottleneck.c',
  'bulk.c',
  'check.c',
  'commit.c',
  'flush.c',
  'identity.c',
  'journal_pause.c',
  'node.c',
  'records.c',
  'rotation.c',
  'routing.c',
  'snapshots.c',
  'staging.c',
  'stall.c',
  'stall_detector.c',
  'view.c',
)
subdir('gc')
subdir('ids')
subdir('meters')
subdir('peers')
subdir('replication')
subdir('scripts')
subdir('strict')
