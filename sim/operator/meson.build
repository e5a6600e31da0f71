# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'deployment.c',
  'neighbours.c',
  'operator.c',
  'probes.c',
  'procedures.c',
  'requests.c',
  'usage_history.c',
)
