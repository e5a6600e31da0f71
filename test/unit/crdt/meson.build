# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'baselines': { 'link': keyspace, 'threaded': false },
  'block': { 'link': keyspace, 'threaded': false },
  'block_corruption': { 'link': keyspace, 'threaded': false },
  'contents': { 'link': keyspace, 'threaded': false },
  'decimal': { 'link': keyspace, 'threaded': false },
  'encodable': { 'link': keyspace, 'threaded': false },
  'entry': { 'link': keyspace, 'threaded': false },
  'gc': { 'link': keyspace, 'threaded': false },
  'legacy_ttl': { 'link': keyspace, 'threaded': false },
  'lifetime': { 'link': keyspace, 'threaded': false },
  'replicas': { 'link': keyspace, 'threaded': true },
  'incarnations': { 'link': keyspace, 'threaded': false },
}
