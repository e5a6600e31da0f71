# SPDX-License-Identifier: Apache-2.0
config_sources = files(
  'config_file.c',
  'help_text.c',
  'memory_defaults.c',
  'settings.c',
  'settings_help.c',
  'settings_rows.c',
  'settings_sources.c',
  'shards_file.c',
  'spelling.c',
  'users_file.c',
)
