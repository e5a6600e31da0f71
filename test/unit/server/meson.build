# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'balance': { 'link': server, 'threaded': false },
  'connections': { 'link': server, 'threaded': false },
  'known_hosts': { 'link': server, 'threaded': false },
  'logins': { 'link': server, 'threaded': true },
  'batching': { 'link': base, 'threaded': false },
  'request_metrics': { 'link': server, 'threaded': false },
  'server_outbox': { 'link': server, 'threaded': false },
  'server_threads': { 'link': server, 'threaded': true },
  'big_reader_lock': { 'link': server, 'threaded': true },
  'wait_ledger': { 'link': server, 'threaded': false },
  'shard_message': { 'link': server, 'threaded': false },
}
