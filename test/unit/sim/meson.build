# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'schedule': { 'link': sim, 'threaded': false },
  'serializability': { 'link': sim, 'threaded': false },
}
