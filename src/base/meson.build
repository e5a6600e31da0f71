# SPDX-License-Identifier: Apache-2.0
base_sources = files(
  'alloc.c',
  'alloc_array.c',
  'alloc_guard.c',
  'bit_table.c',
  'bytes.c',
  'err.c',
  'lock.c',
  'random.c',
)

# Only in the simulator's build of the core.
force_sources = files('force.c')
