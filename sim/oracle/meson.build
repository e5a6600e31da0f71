# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'deeds.c',
  'deeds_reset.c',
  'oracle.c',
  'oracle_acks.c',
  'oracle_barrier.c',
  'oracle_floor.c',
  'oracle_fork.c',
  'oracle_frames.c',
  'oracle_look.c',
  'oracle_members.c',
  'oracle_pledge.c',
  'oracle_query.c',
  'oracle_reset.c',
  'oracle_rest.c',
  'oracle_revival.c',
  'registry.c',
)
