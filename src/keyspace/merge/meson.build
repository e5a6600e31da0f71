# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'commit.c',
  'merge.c',
  'proposal.c',
  'provenance.c',
  'reassign.c',
  'repairs.c',
)
