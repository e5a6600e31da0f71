# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'op_log.c',
  'op_log_reset.c',
  'oracle.c',
  'oracle_acks.c',
  'oracle_barrier.c',
  'oracle_lower_bound.c',
  'oracle_divergence.c',
  'oracle_frames.c',
  'oracle_audit.c',
  'oracle_members.c',
  'oracle_vote.c',
  'oracle_query.c',
  'oracle_reset.c',
  'oracle_quiescent.c',
  'oracle_revival.c',
  'registry.c',
)
