# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'command': { 'link': resp, 'threaded': false },
  'feed': { 'link': command, 'threaded': true },
}
