# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'journal': { 'link': sim, 'threaded': false },
  'journal_headers': { 'link': sim, 'threaded': false },
  'journal_reads': { 'link': sim, 'threaded': false },
  'snapshot': { 'link': sim, 'threaded': false },
}
