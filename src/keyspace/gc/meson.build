# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'collect.c',
  'discard.c',
  'retire.c',
)
