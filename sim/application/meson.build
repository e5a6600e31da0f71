# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'application.c',
  'client.c',
  'cluster.c',
  'encodings.c',
  'history.c',
  'sequential.c',
  'timeouts.c',
  'typed.c',
  'workloads.c',
)
