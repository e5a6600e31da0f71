# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'copy_check.c',
  'handover.c',
  'id_blocks.c',
  'id_copy.c',
  'id_export.c',
  'open_meter.c',
  'periods.c',
  'recent_ids.c',
  'record.c',
  'reserve.c',
  'sweep.c',
  'usage.c',
)
