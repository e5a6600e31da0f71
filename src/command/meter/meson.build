# SPDX-License-Identifier: Apache-2.0
command_sources += files(
  'calendar.c',
  'leases.c',
  'meters.c',
  'peer_ack.c',
  'time_zone.c',
  'usage_range.c',
)
