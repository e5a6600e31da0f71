# SPDX-License-Identifier: Apache-2.0
access_sources = files(
  'lines.c',
  'password.c',
  'peer_auth.c',
  'rules.c',
  'secrets.c',
  'users.c',
)
