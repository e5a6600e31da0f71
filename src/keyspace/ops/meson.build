# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files(
  'budget_names.c',
  'bulk_reset.c',
  'change.c',
  'explain.c',
  'handover_table.c',
  'key_type.c',
  'keyspace.c',
  'list.c',
  'memory_contents.c',
  'named_members.c',
  'receipt_transfer.c',
  'snapshot_blocks.c',
  'step_audit.c',
  'tombstones.c',
)
