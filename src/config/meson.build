# SPDX-License-Identifier: Apache-2.0
config_sources = files(
  'settings.c',
  'settings_rows.c',
  'users_file.c',
)
