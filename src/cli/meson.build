# SPDX-License-Identifier: Apache-2.0
cli_sources = files(
  'ask.c',
  'client.c',
  'connection.c',
  'events.c',
  'fan_out.c',
  'help.c',
  'json_rows.c',
  'json_tree.c',
  'key_shown.c',
  'kubernetes.c',
  'login.c',
  'nodes.c',
  'option_table.c',
  'options.c',
  'output.c',
  'process_list.c',
  'quiet_request.c',
  'replies.c',
  'response.c',
  'selection.c',
  'shard_set.c',
  'dispatch.c',
)
main_source = files('main.c')
subdir('budgets')
subdir('commands')
subdir('ledger')
subdir('meters')
subdir('table')
subdir('transfer')
