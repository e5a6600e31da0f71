# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'activity': { 'link': command, 'threaded': false },
  'command': { 'link': resp, 'threaded': false },
  'consistency': { 'link': command, 'threaded': false },
  'feed': { 'link': command, 'threaded': true },
}
