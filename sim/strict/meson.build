# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'admission.c',
  'availability.c',
  'failed_turns.c',
  'identity.c',
  'increments.c',
  'membership.c',
  'proposals.c',
  'safety.c',
  'scripted.c',
  'serializability.c',
  'strict_clients.c',
  'strict_workload.c',
  'takeovers.c',
  'transactions.c',
  'undo.c',
  'voters.c',
)
