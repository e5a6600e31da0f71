# SPDX-License-Identifier: Apache-2.0
cli_sources += files(
  'balances.c',
  'control.c',
  'database.c',
  'database_time.c',
  'driver.c',
  'export.c',
  'libpq.c',
  'postgresql.c',
  'schema.c',
  'sqlite.c',
  'statement.c',
  'stored_text.c',
)
