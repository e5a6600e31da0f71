# SPDX-License-Identifier: Apache-2.0
resp_sources += files(
  'audience.c',
  'ears.c',
  'notify.c',
)
