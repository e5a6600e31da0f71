# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'discovery': { 'link': server, 'threaded': false },
  'links': { 'link': server, 'threaded': false },
  'tls': { 'link': server, 'threaded': false },
}
