# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'base': { 'link': base, 'threaded': true },
  'bit_table': { 'link': base, 'threaded': false },
}
