# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'ended.c',
  'fields.c',
)
