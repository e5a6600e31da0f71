# SPDX-License-Identifier: Apache-2.0
# The simulator: virtual network, disk and clock around the core, and an oracle. It has a core of its own, the same
# sources built with -DQUIPU_FORCE, in which rare branches can be forced. Tests link it, and `./dev sim` runs it.

core_forced = static_library('core_forced',
  base_sources, force_sources, crdt_sources, keyspace_sources, journal_sources, cluster_sources, node_sources,
  access_sources, command_sources,
  include_directories: root, dependencies: [xxhash, lz4, libm, crypt, gnutls, unistring],
  c_args: '-DQUIPU_FORCE', build_by_default: false)

sim_sources = files(
  'cell.c',
  'dump.c',
  'report.c',
  'run.c',
)
subdir('application')
subdir('budgets')
subdir('bulk')
subdir('exact')
subdir('ledger')
subdir('limits')
subdir('strict')
subdir('meters')
subdir('operator')
subdir('oracle')
subdir('scale')
subdir('scenarios')
subdir('types')
subdir('world')

# The health checks need the objects of src/http. Its library would bring a second copy of the core.
sim = static_library('sim', sim_sources, objects: http.extract_all_objects(recursive: false),
  include_directories: root, dependencies: [xxhash, jansson, llhttp, nettle], c_args: '-DQUIPU_FORCE',
  link_with: core_forced, build_by_default: false)

executable('quipu-sim', 'main.c', 'options.c', include_directories: root,
  c_args: ['-D_GNU_SOURCE', '-DQUIPU_FORCE'], link_with: sim, build_by_default: false)

# What a cluster costs, by its size: `./dev scale`. The core as it ships, but for the allocator, which counts.
executable('quipu-scale', scale_sources, include_directories: root,
  c_args: '-D_GNU_SOURCE', dependencies: xxhash, link_with: node, build_by_default: false)
