# SPDX-License-Identifier: Apache-2.0
node_sources += files(
  'cache.c',
  'sharing.c',
)
