# SPDX-License-Identifier: Apache-2.0
server_sources += files(
  'audit_log.c',
  'backup.c',
  'loading_wait.c',
  'metrics.c',
  'node_call.c',
)
