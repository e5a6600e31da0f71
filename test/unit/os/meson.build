# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'cgroup': { 'link': server, 'threaded': false },
  'log': { 'link': server, 'threaded': true },
  'tar': { 'link': server, 'threaded': false },
  'task_pool': { 'link': server, 'threaded': true },
  'text': { 'link': server, 'threaded': false },
}
