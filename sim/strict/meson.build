# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'availability.c',
  'safety.c',
  'scripted.c',
  'strict_clients.c',
)
