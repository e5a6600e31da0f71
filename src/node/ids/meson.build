# SPDX-License-Identifier: Apache-2.0
node_sources += files(
  'corrector.c',
  'handover_round.c',
  'receipt_sync.c',
)
