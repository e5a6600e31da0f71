# SPDX-License-Identifier: Apache-2.0
node_sources += files(
  'checkpoint.c',
  'discards.c',
  'gc.c',
  'horizon.c',
  'outage.c',
  'pending.c',
  'reconcile.c',
  'retire.c',
)
