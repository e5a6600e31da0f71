# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'bursts.c',
  'events.c',
)
