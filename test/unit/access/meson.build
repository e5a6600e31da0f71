# SPDX-License-Identifier: Apache-2.0
unit_tests = {
  'access': { 'link': access, 'threaded': false },
  'peer_auth': { 'link': access, 'threaded': false },
}
