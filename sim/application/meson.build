# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'application.c',
  'bad_link_run.c',
  'board_client.c',
  'boards.c',
  'client.c',
  'cluster.c',
  'crash_loop.c',
  'encodings.c',
  'client_history.c',
  'memory.c',
  'sequential.c',
  'stalled_disk.c',
  'timeouts.c',
  'transfers.c',
  'typed.c',
  'workloads.c',
)
