# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'attempts.c',
  'budget_clients.c',
  'budget_model.c',
  'budget_step.c',
  'credit_model.c',
  'footprint.c',
  'forwarding.c',
  'leaks.c',
  'long_outage.c',
  'minority.c',
  'paid_traffic.c',
  'period_ends.c',
  'plan_model.c',
  'resend_client.c',
  'resends.c',
  'usage_model.c',
)
