# SPDX-License-Identifier: Apache-2.0
os_sources = files(
  'address_space.c',
  'cgroup.c',
  'endpoint.c',
  'entropy.c',
  'histogram.c',
  'log.c',
  'loop.c',
  'machine.c',
  'notify.c',
  'tar.c',
  'text.c',
  'zone_file.c',
)
