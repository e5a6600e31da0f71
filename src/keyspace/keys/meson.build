# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'admission.c',
  'cell_set.c',
  'collection.c',
  'groups.c',
  'key_index.c',
  'key_job.c',
  'key_type.c',
  'members.c',
  'open_key.c',
  'sample.c',
)
