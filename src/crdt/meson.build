# SPDX-License-Identifier: Apache-2.0
crdt_sources = files(
  'bases.c',
  'block.c',
  'entry.c',
  'fallback.c',
  'name.c',
  'replicas.c',
  'reset.c',
  'retirement.c',
  'tidy.c',
  'trail.c',
  'window.c',
)
