# SPDX-License-Identifier: Apache-2.0
corruption_fixture = static_library('corruption_fixture', 'corruption_fixture.c', include_directories: root,
  dependencies: [cmocka], link_with: pair)

unit_tests = {
  'acks': { 'link': node, 'threaded': false },
  'resync': { 'link': node, 'threaded': false },
  'corruption': { 'link': [corruption_fixture, pair, sim], 'threaded': false },
  'corruption_divergence': { 'link': [corruption_fixture, pair, sim], 'threaded': false },
  'divergence': { 'link': node, 'threaded': false },
  'divergence_acks': { 'link': node, 'threaded': false },
  'finalization': { 'link': node, 'threaded': false },
  'unknown_incarnation': { 'link': node, 'threaded': false },
  'frame_cache': { 'link': node, 'threaded': false },
  'hot': { 'link': sim, 'threaded': false },
  'send_scheduler': { 'link': node, 'threaded': false },
  'reassembly': { 'link': node, 'threaded': false },
  'replication': { 'link': node, 'threaded': false },
  'returning': { 'link': sim, 'threaded': false },
  'rotation': { 'link': sim, 'threaded': false },
  'cluster_gc': { 'link': [pair, sim], 'threaded': false },
}
