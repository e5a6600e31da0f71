# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'commit.c',
  'lost_resets.c',
  'merge.c',
  'provenance.c',
  'reassign.c',
)
