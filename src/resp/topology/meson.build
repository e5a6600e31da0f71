# SPDX-License-Identifier: Apache-2.0
resp_sources += files(
  'address.c',
  'cluster.c',
  'failover.c',
  'listing.c',
  'redirect.c',
  'role.c',
  'sentinel.c',
  'tips.c',
)
