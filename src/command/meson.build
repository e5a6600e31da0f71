# SPDX-License-Identifier: Apache-2.0
command_sources = files(
  'admin.c',
  'atomic.c',
  'audit.c',
  'blocked.c',
  'consistency.c',
  'context.c',
  'counter.c',
  'fields.c',
  'glob.c',
  'herald.c',
  'jobs.c',
  'key_locks.c',
  'listing.c',
  'loading.c',
  'metric.c',
  'scan.c',
)
