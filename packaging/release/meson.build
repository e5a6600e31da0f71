# SPDX-License-Identifier: Apache-2.0
# What the program needs in the archives of `./dev dist`; see docs/internals/RELEASING.md.
relocatable = []
if get_option('relocatable')
  # Unlike RUNPATH, the older RPATH also applies to the libraries' own dependencies, so they can stay unmodified.
  # With LTO the linker sees no call to malloc, and would take nothing from a static jemalloc.
  relocatable = declare_dependency(sources: files('compat.c'),
    link_args: ['-Wl,--disable-new-dtags', '-Wl,--undefined=malloc'])
endif
library_path = get_option('relocatable') ? '$ORIGIN/../lib/quipu' : ''
