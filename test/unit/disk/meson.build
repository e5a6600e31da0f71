# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'files': { 'link': server, 'threaded': false },
  'flush': { 'link': server, 'threaded': false },
  'throttle': { 'link': server, 'threaded': false },
  'slow_delete': { 'link': server, 'threaded': false },
  'writer': { 'link': server, 'threaded': true },
}
