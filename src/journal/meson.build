# SPDX-License-Identifier: Apache-2.0
journal_sources = files(
  'check.c',
  'journal.c',
  'null_storage.c',
  'recovery.c',
  'recovery_begin.c',
  'recovery_io.c',
  'recovery_segment.c',
  'recovery_snapshot.c',
  'segment.c',
  'snapshot.c',
  'state.c',
)
