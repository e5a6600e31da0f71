# SPDX-License-Identifier: Apache-2.0
resp_sources = files(
  'admission.c',
  'call.c',
  'held_replies.c',
  'incremental.c',
  'claims.c',
  'clients.c',
  'consistency.c',
  'cost.c',
  'executor.c',
  'locking.c',
  'lookahead.c',
  'members_reply.c',
  'parser.c',
  'reply.c',
  'session.c',
  'shared.c',
  'glob_filter.c',
  'table.c',
  'transaction.c',
)
subdir('commands')
subdir('diagnostics')
subdir('pubsub')
subdir('script')
subdir('topology')
