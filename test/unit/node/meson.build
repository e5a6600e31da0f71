# SPDX-License-Identifier: Apache-2.0
# Two nodes whose journals, memory and disks may fail at any call.
pair = static_library('pair', 'pair.c', include_directories: root, dependencies: [cmocka], link_with: sim)

unit_tests = {
  'cluster_guard': { 'link': sim, 'threaded': false },
  'faults': { 'link': [pair, sim], 'threaded': false },
  'heartbeat': { 'link': node, 'threaded': false },
  'initial_sync': { 'link': sim, 'threaded': false },
  'members_sim': { 'link': sim, 'threaded': false },
  'node': { 'link': sim, 'threaded': false },
  'node_check': { 'link': node, 'threaded': false },
  'node_lifecycle': { 'link': node, 'threaded': false },
  'admin_requests': { 'link': node, 'threaded': false },
  'protocol': { 'link': node, 'threaded': false },
  'protocol_limits': { 'link': node, 'threaded': false },
  'query': { 'link': node, 'threaded': false },
  'records': { 'link': node, 'threaded': false },
  'relay': { 'link': node, 'threaded': false },
  'routing': { 'link': sim, 'threaded': false },
  'wrong_clocks': { 'link': sim, 'threaded': false },
}
