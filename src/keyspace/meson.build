# SPDX-License-Identifier: Apache-2.0
keyspace_sources = files(
  'budget_keys.c',
  'feed.c',
  'gate.c',
)
subdir('algebra')
subdir('gc')
subdir('hash')
subdir('hyperloglog')
subdir('keys')
subdir('merge')
subdir('meter')
subdir('ops')
subdir('receipts')
subdir('set')
subdir('sorted_set')
subdir('store')
