# SPDX-License-Identifier: Apache-2.0
server_sources += files(
  'archive.c',
  'files.c',
  'inspect.c',
  'origin.c',
  'pace.c',
  'remains.c',
  'snapshotter.c',
  'writer.c',
)
