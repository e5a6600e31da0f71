# SPDX-License-Identifier: Apache-2.0
node_sources += files(
  'corrector.c',
  'receipt_sync.c',
)
