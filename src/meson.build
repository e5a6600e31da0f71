# SPDX-License-Identifier: Apache-2.0
# One static library per layer. Each folder lists its sources in its own meson.build, in alphabetical order.

subdir('base')
subdir('crdt')
subdir('keyspace')
subdir('journal')
subdir('cluster')
subdir('node')
subdir('access')
subdir('command')
subdir('resp')
subdir('http')
subdir('os')
subdir('config')
subdir('net')
subdir('server')
subdir('cli')

# The project root is there for "sim/...", which only tests include.
root = include_directories('.', '..')

xxhash = dependency('libxxhash')
lz4 = dependency('liblz4')
jansson = dependency('jansson')
libuv = dependency('libuv', version: '>=1.44.2')
gnutls = dependency('gnutls')
hiredis = dependency('hiredis', include_type: 'system')
libcsv = meson.get_compiler('c').find_library('csv', has_headers: 'csv.h') # it has no pkg-config file
unistring = meson.get_compiler('c').find_library('unistring', has_headers: 'unistr.h') # nor has this
nettle = dependency('nettle')
glib = dependency('glib-2.0', include_type: 'system')
zlib = dependency('zlib', include_type: 'system')
sqlite = dependency('sqlite3', include_type: 'system')
libdl = meson.get_compiler('c').find_library('dl', required: false) # for libpq; part of libc since glibc 2.34
lua = [dependency('lua5.1', include_type: 'system'), dependency('lua5.1-cjson'), dependency('lua5.1-bitop')]

# Workers allocate what the committing thread frees, which glibc's malloc handles slowly. Sanitizers bring their own.
uses_jemalloc = get_option('b_sanitize') == 'none'
# With LTO the linker sees no call to malloc, and would drop the library as unused.
allocator = uses_jemalloc ? [declare_dependency(link_args: '-Wl,--no-as-needed'), dependency('jemalloc')] : []
allocator_args = ['-DQUIPU_ALLOCATOR="@0@"'.format(uses_jemalloc ? 'jemalloc' : 'libc')]

# Without a system llhttp (Debian 12), compile the sources of node-llhttp, unpacked by ./dev setup or installed.
llhttp = dependency('libllhttp', required: false)
if not llhttp.found()
  fs = import('fs')
  llhttp_root = get_option('llhttp')
  if not fs.is_absolute(llhttp_root)
    llhttp_root = meson.project_source_root() / llhttp_root
  endif
  if not fs.exists(llhttp_root / 'usr/share/llhttp/llhttp.c')
    llhttp_root = '/'
  endif
  if not fs.exists(llhttp_root / 'usr/share/llhttp/llhttp.c')
    error('llhttp is missing: install libllhttp-dev (node-llhttp on Debian 12), or run ./dev setup')
  endif
  llhttp_headers = ['-isystem', llhttp_root / 'usr/share/include/llhttp']
  llhttp = declare_dependency(
    compile_args: llhttp_headers,
    link_with: static_library('llhttp',
      llhttp_root / 'usr/share/llhttp/api.c',
      llhttp_root / 'usr/share/llhttp/http.c',
      llhttp_root / 'usr/share/llhttp/llhttp.c',
      c_args: llhttp_headers + ['-w', '-DLLHTTP_STRICT_MODE=1'],
      override_options: ['warning_level=0', 'werror=false']))
endif

# The order is the layering: a folder sees those above it in this list. The core (base to node) has no I/O.
base = static_library('base', base_sources, include_directories: root, dependencies: [xxhash, unistring])
crdt = static_library('crdt', crdt_sources, include_directories: root, dependencies: xxhash, link_with: base)
libm = meson.get_compiler('c').find_library('m')
keyspace = static_library('keyspace', keyspace_sources, include_directories: root, dependencies: [xxhash, libm],
  link_with: crdt)
journal = static_library('journal', journal_sources, include_directories: root, dependencies: xxhash,

  link_with: keyspace)
cluster = static_library('cluster', cluster_sources, include_directories: root, dependencies: [xxhash, lz4],
  link_with: journal)
node = static_library('node', node_sources, include_directories: root, dependencies: xxhash, link_with: cluster)
crypt = meson.get_compiler('c').find_library('crypt') # yescrypt; it comes with libc6-dev
access = static_library('access', access_sources, include_directories: root, dependencies: [crypt, gnutls],
  link_with: node)
command = static_library('command', command_sources, include_directories: root, dependencies: gnutls,
  link_with: access)
openapi = custom_target('openapi', input: ['../tools/embed.py', 'http/routes/openapi.json'], output: 'openapi.c',
  command: [find_program('python3'), '@INPUT0@', 'http/routes/pages.h', 'page_openapi', '@INPUT1@', '@OUTPUT@'])
dashboard = custom_target('dashboard', input: ['../tools/embed_page.py', 'http/routes/dashboard.html'],
  output: 'dashboard.c',
  command: [find_program('python3'), '-B', '@INPUT0@', 'http/routes/pages.h', 'page_dashboard', '@INPUT1@',
    '@OUTPUT@'], depend_files: '../tools/embed.py')
http = static_library('http', http_sources, openapi, dashboard, include_directories: root,
  dependencies: [jansson, llhttp, nettle, unistring], link_with: command)
resp = static_library('resp', resp_sources, include_directories: root, c_args: allocator_args,
  dependencies: [lua, gnutls], link_with: command)
shell_args = ['-D_GNU_SOURCE', '-DQUIPU_VERSION="@0@"'.format(meson.project_version())]
os = static_library('os', os_sources, include_directories: root, c_args: shell_args, dependencies: libuv,
  link_with: node)
config = static_library('config', config_sources, include_directories: root, c_args: shell_args,
  dependencies: [libuv, xxhash], link_with: [os, http, resp])
net = static_library('net', net_sources, include_directories: root, c_args: shell_args,
  dependencies: [libuv, llhttp, xxhash, gnutls], link_with: config)
server = static_library('server', server_sources, include_directories: root, c_args: shell_args,
  dependencies: [libuv, llhttp, xxhash, gnutls], link_with: net)
cli = static_library('cli', cli_sources, include_directories: root, c_args: shell_args,
  dependencies: [libuv, jansson, llhttp, hiredis, libcsv, zlib, sqlite, libdl, xxhash, gnutls, glib], link_with: server)

# Symbols are bound at the start: to bind one later puts registers on the stack, perhaps with a part of a password.
quipu = executable('quipu', main_source, include_directories: root, c_args: '-D_GNU_SOURCE', link_with: cli,
  dependencies: [allocator, relocatable], install_rpath: library_path,
  link_args: ['-Wl,-z,relro,-z,now'], pie: get_option('hardening'), install: true)
