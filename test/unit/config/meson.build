# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'settings': { 'link': server, 'threaded': false },
}
