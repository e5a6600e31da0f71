# SPDX-License-Identifier: Apache-2.0
access_sources = files(
  'password.c',
  'proof.c',
  'rules.c',
  'users.c',
)
