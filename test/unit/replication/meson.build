# SPDX-License-Identifier: Apache-2.0
damage_stage = static_library('damage_stage', 'damage_stage.c', include_directories: root, dependencies: [cmocka],
  link_with: pair)

unit_tests = {
  'acks': { 'link': node, 'threaded': false },
  'behind': { 'link': node, 'threaded': false },
  'damage': { 'link': [damage_stage, pair, sim], 'threaded': false },
  'damage_forks': { 'link': [damage_stage, pair, sim], 'threaded': false },
  'fork': { 'link': node, 'threaded': false },
  'fork_acks': { 'link': node, 'threaded': false },
  'fork_unknown': { 'link': node, 'threaded': false },
  'fresh': { 'link': node, 'threaded': false },
  'hot': { 'link': sim, 'threaded': false },
  'lanes': { 'link': node, 'threaded': false },
  'replication': { 'link': node, 'threaded': false },
  'returning': { 'link': sim, 'threaded': false },
  'rotation': { 'link': sim, 'threaded': false },
  'tidy': { 'link': [pair, sim], 'threaded': false },
}
