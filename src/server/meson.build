# SPDX-License-Identifier: Apache-2.0
server_sources = files(
  'boot.c',
  'known_hosts.c',
  'memory_limit.c',
  'node_loop.c',
  'notices.c',
  'reload.c',
  'scaling.c',
  'serve.c',
  'service.c',
  'shard_message.c',
  'shard_watch.c',
  'startup.c',
  'startup_session.c',
  'step_down.c',
  'views.c',
  'wait_ledger.c',
)
subdir('disk')
subdir('ops')
subdir('worker')
