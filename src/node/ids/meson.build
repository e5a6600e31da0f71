# SPDX-License-Identifier: Apache-2.0
node_sources += files(
  'corrector.c',
  'handover_round.c',
  'id_lease.c',
  'receipt_sync.c',
  'removal_sync.c',
  'step_round.c',
  'step_sync.c',
)
