# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'collect.c',
  'discard.c',
  'outage.c',
  'retire.c',
)
