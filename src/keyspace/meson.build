# SPDX-License-Identifier: Apache-2.0
keyspace_sources = files(
  'bulk_reset.c',
  'clock.c',
  'collector.c',
  'feed.c',
  'keyspace.c',
  'keyspace_change.c',
  'keyspace_explain.c',
  'keyspace_list.c',
  'keyspace_prefetch.c',
  'merge_gate.c',
  'section.c',
  'tombstones.c',
)
subdir('algebra')
subdir('hash')
subdir('hyperloglog')
subdir('keys')
subdir('merge')
subdir('meter')
subdir('receipts')
subdir('set')
subdir('sorted_set')
subdir('store')
