# SPDX-License-Identifier: Apache-2.0
os_sources = files(
  'endpoint.c',
  'entropy.c',
  'histogram.c',
  'log.c',
  'tar.c',
  'text.c',
)
