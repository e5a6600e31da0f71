# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'availability.c',
  'failed_turns.c',
  'proposals.c',
  'safety.c',
  'scripted.c',
  'serializability.c',
  'strict_clients.c',
  'strict_workload.c',
  'transactions.c',
)
