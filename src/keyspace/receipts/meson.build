# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'batch.c',
  'duplicates.c',
  'effect.c',
  'ids.c',
  'receipts.c',
  'request_id.c',
  'retention.c',
  'tables.c',
  'trailers.c',
  'witnesses.c',
)
