# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'bases': { 'link': keyspace, 'threaded': false },
  'block': { 'link': keyspace, 'threaded': false },
  'block_damage': { 'link': keyspace, 'threaded': false },
  'entry': { 'link': keyspace, 'threaded': false },
  'replicas': { 'link': keyspace, 'threaded': true },
  'trail': { 'link': keyspace, 'threaded': false },
}
