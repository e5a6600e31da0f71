# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'answers': { 'link': cli, 'threaded': false },
  'command_line': { 'link': cli, 'threaded': false },
}
