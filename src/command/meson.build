# SPDX-License-Identifier: Apache-2.0
# The simulator runs these too.
claim_sources = files('audit.c', 'blocked.c', 'jobs.c', 'key_claims.c', 'key_locks.c')
command_sources = claim_sources + files(
  'activity.c',
  'admin.c',
  'algebra.c',
  'atomic.c',
  'bucket_text.c',
  'consistency.c',
  'context.c',
  'counter.c',
  'data_type.c',
  'fields.c',
  'glob.c',
  'dispatcher.c',
  'hyperloglog.c',
  'key_ranking.c',
  'listing.c',
  'loading.c',
  'memory.c',
  'metric.c',
  'prefix_counts.c',
  'ranking.c',
  'receipts.c',
  'remainder.c',
  'sample.c',
  'scan.c',
  'sets.c',
  'score_text.c',
  'shard_table.c',
  'sorted_sets.c',
)
subdir('meter')
