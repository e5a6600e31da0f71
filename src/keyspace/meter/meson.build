# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'copy_check.c',
  'open_meter.c',
  'periods.c',
  'record.c',
  'reserve.c',
  'sweep.c',
  'usage.c',
)
