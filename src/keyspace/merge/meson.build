# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'commit.c',
  'gc_outage.c',
  'keyspace_drop.c',
  'keyspace_retire.c',
  'keyspace_tidy.c',
  'merge.c',
  'provenance.c',
  'reassign.c',
)
