# SPDX-License-Identifier: Apache-2.0
resp_sources += files(
  'analysis.c',
  'api.c',
  'commands.c',
  'convert.c',
  'dispatch.c',
  'engine.c',
  'growth.c',
  'guards.c',
  'missing.c',
  'sandbox.c',
  'source.c',
  'struct_library.c',
  'vm.c',
)
