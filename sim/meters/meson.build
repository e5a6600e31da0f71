# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'billing.c',
  'losing.c',
  'metering.c',
  'rebuilding.c',
  'recording.c',
  'renaming.c',
)
