# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'limit_keys.c',
  'limit_log.c',
  'limits.c',
)
