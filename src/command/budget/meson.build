# SPDX-License-Identifier: Apache-2.0
command_sources += files(
  'call.c',
  'credits.c',
  'ledger.c',
  'record.c',
  'report.c',
  'run.c',
  'spending.c',
  'steps.c',
  'survey.c',
  'terms.c',
  'words.c',
)
