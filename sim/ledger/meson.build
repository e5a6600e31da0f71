# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'consumer.c',
  'expected_payers.c',
  'expected_rows.c',
  'ledger_calls.c',
  'row_payers.c',
  'row_store.c',
  'statement.c',
  'step_counts.c',
)
