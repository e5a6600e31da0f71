# SPDX-License-Identifier: Apache-2.0
project('quipu', 'c',
  version: '0.3.0-dev',
  license: 'Apache-2.0',
  meson_version: '>= 1.0',
  default_options: ['c_std=gnu17', 'warning_level=2', 'werror=true', 'buildtype=debugoptimized'])

add_project_arguments('-Wshadow', '-Wconversion', language: 'c')
# On x86 GCC copies and clears a struct of a few hundred bytes by `rep`, which takes longer to start than libc to end.
add_project_arguments(meson.get_compiler('c').get_supported_arguments('-mstringop-strategy=libcall'), language: 'c')
# Else what is loaded ahead to be written comes as a shared copy, and has to be asked for again. Intel's processors
# from before 2014 pass over the instruction.
if host_machine.cpu_family() == 'x86_64'
  add_project_arguments('-mprfchw', language: 'c')
endif
if get_option('b_sanitize').contains('address')
  add_project_arguments('-DQUIPU_CHECK', language: 'c') # src/base/invariant.h
endif

subdir('src')
subdir('packaging')
subdir('bench')
subdir('test/preload')

subdir('sim')

cmocka = dependency('cmocka', required: get_option('tests'))
if cmocka.found()
  subdir('test/unit')
  subdir('fuzz')
endif
