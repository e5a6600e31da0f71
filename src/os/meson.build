# SPDX-License-Identifier: Apache-2.0
os_sources = files(
  'address_space.c',
  'cgroup.c',
  'endpoint.c',
  'entropy.c',
  'histogram.c',
  'log.c',
  'loop.c',
  'loop_task.c',
  'machine.c',
  'notify.c',
  'tar.c',
  'task_pool.c',
  'text.c',
  'zone_file.c',
)
