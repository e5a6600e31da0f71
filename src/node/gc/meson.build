# SPDX-License-Identifier: Apache-2.0
node_sources += files(
  'checkpoint.c',
  'discards.c',
  'gc.c',
  'horizon.c',
  'outage.c',
  'ownerless.c',
  'progress.c',
  'reconcile.c',
  'resync.c',
  'retire.c',
  'watermarks.c',
)
