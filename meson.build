# SPDX-License-Identifier: Apache-2.0
project('quipu', 'c',
  version: '1.0.0',
  license: 'Apache-2.0',
  meson_version: '>= 1.0',
  # Debian 12's Meson knows C23 only as gnu2x.
  default_options: ['c_std=gnu2x', 'warning_level=2', 'buildtype=debugoptimized', 'b_lto=true'])

compiler = meson.get_compiler('c')
if compiler.get_id() == 'gcc' and compiler.version().version_compare('< 16') and not get_option('debian_gcc')
  error('Quipu needs GCC 16 or later, but this is GCC @0@. Put a newer gcc first on PATH, or build a package with '
    .format(compiler.version()) + './dev package, which uses Debian\'s compiler')
endif

# Without this, an initializer such as {0} clears only the first member of a union.
add_project_arguments(compiler.get_supported_arguments('-fzero-init-padding-bits=unions'), language: 'c')
add_project_arguments('-Wshadow', '-Wconversion', language: 'c')
# On x86 GCC copies and clears a struct of a few hundred bytes by `rep`, which takes longer to start than libc to end.
add_project_arguments(compiler.get_supported_arguments('-mstringop-strategy=libcall'), language: 'c')
# Else what is loaded ahead to be written comes as a shared copy, and has to be asked for again. Intel's processors
# from before 2014 pass over the instruction.
if host_machine.cpu_family() == 'x86_64'
  add_project_arguments('-mprfchw', language: 'c')
else
  # Nodes of different architectures must compute the same results. x86-64 does both of these by default.
  add_project_arguments('-fsigned-char', '-ffp-contract=off', language: 'c')
endif
if get_option('hardening')
  add_project_arguments(
    compiler.get_supported_arguments('-fstack-protector-strong', '-fstack-clash-protection'),
    language: 'c')
  if get_option('optimization') not in ['0', 'plain'] # a plain build gets it from the packager's flags
    add_project_arguments('-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=2', language: 'c')
  endif
endif
if get_option('b_sanitize').contains('address')
  add_project_arguments('-DQUIPU_CHECK', language: 'c') # src/base/invariant.h
endif

subdir('packaging/release')
subdir('src')
subdir('packaging')
subdir('bench')
subdir('test/preload')

subdir('sim')

cmocka = dependency('cmocka', required: get_option('tests'))
if cmocka.found()
  subdir('test/unit')
  subdir('fuzz')
  alias_target('sanitized-tests', sanitized_programs)
endif
