# SPDX-License-Identifier: Apache-2.0
cli_sources += files(
  'event_columns.c',
  'event_reader.c',
  'event_report.c',
  'event_sender.c',
  'event_time.c',
  'json_cells.c',
  'record.c',
  'record_file.c',
  'report.c',
  'usage.c',
)
