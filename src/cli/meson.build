# SPDX-License-Identifier: Apache-2.0
cli_sources = files(
  'ask.c',
  'client.c',
  'events.c',
  'login.c',
  'nodes.c',
  'options.c',
  'output.c',
  'replies.c',
  'response.c',
  'verbs.c',
)
main_source = files('main.c')
subdir('commands')
subdir('transfer')
