# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'backoff': { 'link': cluster, 'threaded': false },
  'digest': { 'link': cluster, 'threaded': false },
  'frame': { 'link': cluster, 'threaded': false },
  'membership': { 'link': cluster, 'threaded': false },
  'backlog': { 'link': cluster, 'threaded': false },
  'membership_status': { 'link': cluster, 'threaded': false },
  'full_scan': { 'link': cluster, 'threaded': false },
}
