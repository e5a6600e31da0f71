# SPDX-License-Identifier: Apache-2.0
command_sources += files(
  'heads.c',
  'ledger.c',
  'queue.c',
  'row.c',
  'settings.c',
)
