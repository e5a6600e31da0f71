# SPDX-License-Identifier: Apache-2.0
cli_sources += files(
  'backup.c',
  'bench.c',
  'check.c',
  'cluster.c',
  'counters.c',
  'create_token.c',
  'export.c',
  'import.c',
  'list.c',
  'load.c',
  'restore.c',
  'saving.c',
  'status.c',
  'top.c',
  'verify.c',
  'watch.c',
)
