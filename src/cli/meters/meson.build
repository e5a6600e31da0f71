# SPDX-License-Identifier: Apache-2.0
cli_sources += files(
  'event_reader.c',
  'event_report.c',
  'event_sender.c',
  'event_time.c',
  'record.c',
  'record_file.c',
  'report.c',
  'usage.c',
)
