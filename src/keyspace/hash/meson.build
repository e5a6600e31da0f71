# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'cell_set.c',
  'fields.c',
  'hash.c',
  'key_index.c',
)
