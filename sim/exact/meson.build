# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'exact.c',
  'linearizability.c',
  'worker.c',
)
