# SPDX-License-Identifier: Apache-2.0
cli_sources += files(
  'accept_usage.c',
  'event_columns.c',
  'event_reader.c',
  'event_report.c',
  'event_sender.c',
  'meter_sums.c',
  'overlap_warning.c',
  'record.c',
  'record_file.c',
  'replacement.c',
  'report.c',
  'usage.c',
)
