# SPDX-License-Identifier: Apache-2.0
crdt_sources = files(
  'baselines.c',
  'block_read.c',
  'block_write.c',
  'contents.c',
  'decimal.c',
  'entry.c',
  'gc/receiver.c',
  'gc/retirement.c',
  'gc/rules.c',
  'legacy/legacy_ttl.c',
  'lifetime.c',
  'name.c',
  'replicas.c',
  'reset.c',
  'incarnations.c',
  'value.c',
)
