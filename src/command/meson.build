# SPDX-License-Identifier: Apache-2.0
command_sources = files(
  'glob.c',
  'herald.c',
)
