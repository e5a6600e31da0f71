# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'http_access': { 'link': http, 'threaded': false },
  'http_backup': { 'link': http, 'threaded': false },
  'http_counters': { 'link': http, 'threaded': false },
  'http_framing': { 'link': http, 'threaded': false },
  'http_header_cache': { 'link': http, 'threaded': false },
  'http_json': { 'link': http, 'threaded': false },
  'http_routes': { 'link': http, 'threaded': false },
  'http_site': { 'link': http, 'threaded': false },
  'http_watch': { 'link': http, 'threaded': false },
}
