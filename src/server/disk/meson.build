# SPDX-License-Identifier: Apache-2.0
server_sources += files(
  'archive.c',
  'files.c',
  'inspect.c',
  'jobs.c',
  'keeper.c',
  'pace.c',
  'remains.c',
  'syncer.c',
)
