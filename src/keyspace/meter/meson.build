# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'copy.c',
  'eviction.c',
  'handover.c',
  'id_blocks.c',
  'id_export.c',
  'open_meter.c',
  'periods.c',
  'recent_ids.c',
  'record.c',
  'sweep.c',
  'untimed_ids.c',
  'usage.c',
  'void_buckets.c',
)
