# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'resp': { 'link': resp, 'threaded': false },
  'resp_access': { 'link': resp, 'threaded': false },
  'resp_admin': { 'link': resp, 'threaded': false },
  'resp_similar': { 'link': resp, 'threaded': false },
  'resp_counters': { 'link': resp, 'threaded': false },
  'resp_cursors': { 'link': resp, 'threaded': false },
  'resp_subscriptions': { 'link': resp, 'threaded': false },
  'resp_slices': { 'link': resp, 'threaded': false },
  'script': { 'link': resp, 'threaded': false },
  'script_vm': { 'link': resp, 'threaded': false, 'needs': lua },
  'fast_paths': { 'link': resp, 'threaded': false },
  'topology': { 'link': resp, 'threaded': false },
  'write_groups': { 'link': resp, 'threaded': true },
  'transaction': { 'link': resp, 'threaded': false, 'needs': counts_allocations },
}
