# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'batch.c',
  'duplicates.c',
  'effect.c',
  'ids.c',
  'receipts.c',
  'retention.c',
  'tables.c',
)
