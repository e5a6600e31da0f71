# SPDX-License-Identifier: Apache-2.0
node_sources += files(
  'acks.c',
  'apply.c',
  'barrier.c',
  'catch_up.c',
  'chase.c',
  'finalize.c',
  'fork.c',
  'fresh.c',
  'gossip.c',
  'history.c',
  'lanes.c',
  'lock.c',
  'merge_queue.c',
  'replica_sync.c',
  'salvage.c',
)
