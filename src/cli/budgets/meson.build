# SPDX-License-Identifier: Apache-2.0
cli_sources += files(
  'budget_columns.c',
  'budget_deletion.c',
  'budget_import.c',
  'budget_reader.c',
  'budget_sender.c',
  'budget_table.c',
  'budget_take_over.c',
  'budget_times.c',
  'import_pass.c',
)
