# SPDX-License-Identifier: Apache-2.0
node_sources += files(
  'checkpoint.c',
  'discards.c',
  'horizon.c',
  'pending.c',
  'reconcile.c',
)
