# SPDX-License-Identifier: Apache-2.0
resp_sources += files(
  'subscriber_counts.c',
  'subscriptions.c',
  'notify.c',
)
