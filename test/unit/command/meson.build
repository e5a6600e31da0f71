# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'activity': { 'link': command, 'threaded': false },
  'admission': { 'link': config, 'threaded': false },
  'command': { 'link': resp, 'threaded': false },
  'feed': { 'link': command, 'threaded': true },
}
