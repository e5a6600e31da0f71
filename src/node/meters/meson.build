# SPDX-License-Identifier: Apache-2.0
node_sources += files(
  'confirmation.c',
  'event_acks.c',
  'event_status.c',
  'full_poll.c',
  'lost_members.c',
  'sweeper.c',
)
