# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'gc_outage.c',
  'keyspace_commit.c',
  'keyspace_drop.c',
  'keyspace_join.c',
  'keyspace_retire.c',
  'keyspace_split.c',
  'keyspace_steps.c',
  'keyspace_tidy.c',
)
