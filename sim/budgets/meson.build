# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'attempts.c',
  'budget_clients.c',
  'budget_model.c',
  'budget_step.c',
  'credit_model.c',
  'forwarding.c',
  'leaks.c',
  'minority.c',
  'period_ends.c',
  'resend_client.c',
  'resends.c',
  'usage_model.c',
)
