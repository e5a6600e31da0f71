# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'check.c',
  'counter.c',
  'gc_queue.c',
  'increment.c',
  'keyspace_ends.c',
  'keyspace_form.c',
  'keyspace_full.c',
  'keyspace_held.c',
  'keyspace_older.c',
  'keyspace_packed.c',
  'keyspace_pool.c',
  'keyspace_shard.c',
  'keyspace_slab.c',
  'keyspace_table.c',
  'seal.c',
  'serialized.c',
)
