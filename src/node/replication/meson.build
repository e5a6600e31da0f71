# SPDX-License-Identifier: Apache-2.0
node_sources += files(
  'acks.c',
  'apply.c',
  'barrier.c',
  'catch_up.c',
  'pull.c',
  'finalize.c',
  'divergence.c',
  'frame_cache.c',
  'gossip.c',
  'history.c',
  'send_scheduler.c',
  'lock.c',
  'merge_queue.c',
  'reassembly.c',
  'replica_sync.c',
  'salvage.c',
)
