# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'backoff': { 'link': cluster, 'threaded': false },
  'digest': { 'link': cluster, 'threaded': false },
  'frame': { 'link': cluster, 'threaded': false },
  'membership': { 'link': cluster, 'threaded': false },
  'recent': { 'link': cluster, 'threaded': false },
  'standing': { 'link': cluster, 'threaded': false },
  'sweep': { 'link': cluster, 'threaded': false },
}
