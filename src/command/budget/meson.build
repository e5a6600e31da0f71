# SPDX-License-Identifier: Apache-2.0
command_sources += files(
  'call.c',
  'carried.c',
  'carried_holds.c',
  'credits.c',
  'ledger.c',
  'plan.c',
  'record.c',
  'report.c',
  'run.c',
  'spending.c',
  'steps.c',
  'survey.c',
  'terms.c',
  'transfer.c',
  'usage.c',
  'words.c',
)
