# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'application.c',
  'client.c',
  'history.c',
  'sequential.c',
  'workloads.c',
)
