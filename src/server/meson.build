# SPDX-License-Identifier: Apache-2.0
server_sources = files(
  'backup.c',
  'boot.c',
  'errand.c',
  'notices.c',
  'replica.c',
  'serve.c',
  'service.c',
  'startup.c',
  'startup_session.c',
  'views.c',
)
subdir('disk')
subdir('worker')
