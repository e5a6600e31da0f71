# SPDX-License-Identifier: Apache-2.0
server_sources = files(
  'audit_log.c',
  'backup.c',
  'boot.c',
  'loading_wait.c',
  'node_call.c',
  'node_thread.c',
  'notices.c',
  'reload.c',
  'serve.c',
  'service.c',
  'startup.c',
  'startup_session.c',
  'views.c',
)
subdir('disk')
subdir('worker')
