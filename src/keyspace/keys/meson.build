# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'admission.c',
  'copy_cutoff.c',
  'copy_intent.c',
  'field_order.c',
  'key_job.c',
  'members.c',
  'open_key.c',
  'sample.c',
)
