# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'range_snapshot.c',
  'ranges.c',
  'score.c',
  'score_index.c',
  'scores.c',
)
