# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'files': { 'link': server, 'threaded': false },
  'keeper': { 'link': server, 'threaded': true },
  'pace': { 'link': server, 'threaded': false },
  'remains': { 'link': server, 'threaded': false },
  'syncer': { 'link': server, 'threaded': true },
}
