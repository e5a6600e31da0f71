# SPDX-License-Identifier: Apache-2.0
server_sources += files(
  'archive.c',
  'boot_id.c',
  'files.c',
  'inspect.c',
  'origin.c',
  'throttle.c',
  'slow_delete.c',
  'snapshotter.c',
  'writer.c',
)
