# SPDX-License-Identifier: Apache-2.0
# One static library per folder. A new file is added to its folder's list, in alphabetic order, and nowhere else.

base_sources = files(
  'base/alloc.c',
  'base/bytes.c',
  'base/err.c',
  'base/lock.c',
  'base/random.c',
)

# Only in the simulator's build of the core.
force_sources = files('base/force.c')

count_sources = files(
  'count/bases.c',
  'count/block.c',
  'count/collector.c',
  'count/entry.c',
  'count/feed.c',
  'count/keyspace.c',
  'count/keyspace_change.c',
  'count/keyspace_commit.c',
  'count/keyspace_drop.c',
  'count/keyspace_ends.c',
  'count/keyspace_explain.c',
  'count/keyspace_follow.c',
  'count/keyspace_form.c',
  'count/keyspace_full.c',
  'count/keyspace_join.c',
  'count/keyspace_held.c',
  'count/keyspace_list.c',
  'count/keyspace_older.c',
  'count/keyspace_packed.c',
  'count/keyspace_pool.c',
  'count/keyspace_prefetch.c',
  'count/keyspace_reset.c',
  'count/keyspace_shard.c',
  'count/keyspace_slab.c',
  'count/keyspace_split.c',
  'count/keyspace_stale.c',
  'count/keyspace_steps.c',
  'count/keyspace_table.c',
  'count/keyspace_tell.c',
  'count/keyspace_tidy.c',
  'count/replicas.c',
  'count/reset.c',
  'count/tidy.c',
  'count/trail.c',
  'count/window.c',
)

journal_sources = files(
  'journal/journal.c',
  'journal/nowhere.c',
  'journal/recovery.c',
  'journal/recovery_begin.c',
  'journal/recovery_segment.c',
  'journal/recovery_snapshot.c',
  'journal/segment.c',
  'journal/snapshot.c',
)

cluster_sources = files(
  'cluster/backoff.c',
  'cluster/digest.c',
  'cluster/frame.c',
  'cluster/link.c',
  'cluster/membership.c',
  'cluster/message.c',
  'cluster/recent.c',
  'cluster/sweep.c',
)

node_sources = files(
  'node/acks.c',
  'node/actions.c',
  'node/behind.c',
  'node/chase.c',
  'node/commit.c',
  'node/deadlines.c',
  'node/fork.c',
  'node/fresh.c',
  'node/gossip.c',
  'node/heartbeat.c',
  'node/skew.c',
  'node/herald.c',
  'node/identity.c',
  'node/lanes.c',
  'node/node.c',
  'node/orders.c',
  'node/peering.c',
  'node/roster.c',
  'node/salvage.c',
  'node/tidy.c',
  'node/view.c',
)

access_sources = files(
  'access/password.c',
  'access/proof.c',
  'access/rules.c',
  'access/users.c',
)

http_sources = files(
  'http/ack.c',
  'http/answer.c',
  'http/backup.c',
  'http/change.c',
  'http/cluster.c',
  'http/counters.c',
  'http/credentials.c',
  'http/exchange.c',
  'http/grammar.c',
  'http/habit.c',
  'http/json.c',
  'http/look.c',
  'http/metrics.c',
  'http/original.c',
  'http/pages.c',
  'http/query.c',
  'http/request.c',
  'http/router.c',
  'http/session.c',
  'http/site.c',
  'http/watch.c',
)

resp_sources = files(
  'resp/admin.c',
  'resp/assign.c',
  'resp/audience.c',
  'resp/chore.c',
  'resp/client.c',
  'resp/clients.c',
  'resp/commands.c',
  'resp/config.c',
  'resp/connection.c',
  'resp/counters.c',
  'resp/ears.c',
  'resp/expiry.c',
  'resp/glob.c',
  'resp/increx.c',
  'resp/info.c',
  'resp/keys.c',
  'resp/login.c',
  'resp/notify.c',
  'resp/own.c',
  'resp/parser.c',
  'resp/reply.c',
  'resp/saving.c',
  'resp/scan.c',
  'resp/session.c',
  'resp/shared.c',
  'resp/sieve.c',
  'resp/slowlog.c',
  'resp/table.c',
  'resp/tally.c',
  'resp/transaction.c',
  'resp/wait.c',
)

server_sources = files(
  'server/archive.c',
  'server/backup.c',
  'server/beacon.c',
  'server/boot.c',
  'server/connection.c',
  'server/connection_output.c',
  'server/connection_tls.c',
  'server/connections.c',
  'server/discovery.c',
  'server/endpoint.c',
  'server/entropy.c',
  'server/errand.c',
  'server/files.c',
  'server/histogram.c',
  'server/inspect.c',
  'server/jobs.c',
  'server/keeper.c',
  'server/links.c',
  'server/links_dial.c',
  'server/links_io.c',
  'server/listener.c',
  'server/log.c',
  'server/logins.c',
  'server/names.c',
  'server/notices.c',
  'server/outbox.c',
  'server/pace.c',
  'server/remains.c',
  'server/replica.c',
  'server/serve.c',
  'server/service.c',
  'server/settings.c',
  'server/settings_rows.c',
  'server/serving.c',
  'server/sniff.c',
  'server/stand_in.c',
  'server/syncer.c',
  'server/tar.c',
  'server/text.c',
  'server/tls.c',
  'server/tls_door.c',
  'server/tls_keys.c',
  'server/turns.c',
  'server/users_file.c',
  'server/verifier.c',
  'server/views.c',
  'server/worker.c',
)

# Without main.c, which is the program's own.
cli_sources = files(
  'cli/ask.c',
  'cli/backup.c',
  'cli/bench.c',
  'cli/check.c',
  'cli/client.c',
  'cli/cluster.c',
  'cli/counters.c',
  'cli/events.c',
  'cli/import.c',
  'cli/list.c',
  'cli/load.c',
  'cli/login.c',
  'cli/options.c',
  'cli/output.c',
  'cli/replies.c',
  'cli/response.c',
  'cli/restore.c',
  'cli/saving.c',
  'cli/top.c',
  'cli/verbs.c',
  'cli/verify.c',
  'cli/watch.c',
)

# The project root is there for "sim/...", which only tests include.
root = include_directories('.', '..')

xxhash = dependency('libxxhash')
lz4 = dependency('liblz4')
jansson = dependency('jansson')
libuv = dependency('libuv')
gnutls = dependency('gnutls')

# llhttp comes as C sources in a Debian package. They are strangers' code: its warnings are not ours to mend.
fs = import('fs')
llhttp_root = get_option('llhttp')
if not fs.is_absolute(llhttp_root)
  llhttp_root = meson.project_source_root() / llhttp_root
endif
if not fs.exists(llhttp_root / 'usr/share/llhttp/llhttp.c')
  error('no llhttp in', llhttp_root + ': run ./dev setup, or name its place with -Dllhttp=')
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

# The order is the layering: a folder sees those above it in this list. The core (base to node) has no I/O.
base = static_library('base', base_sources, include_directories: root, dependencies: xxhash)
count = static_library('count', count_sources, include_directories: root, dependencies: xxhash, link_with: base)
journal = static_library('journal', journal_sources, include_directories: root, dependencies: xxhash,
  link_with: count)
cluster = static_library('cluster', cluster_sources, include_directories: root, dependencies: [xxhash, lz4],
  link_with: journal)
node = static_library('node', node_sources, include_directories: root, dependencies: xxhash, link_with: cluster)
crypt = meson.get_compiler('c').find_library('crypt') # yescrypt; it comes with libc6-dev
access = static_library('access', access_sources, include_directories: root, dependencies: [crypt, gnutls],
  link_with: node)
openapi = custom_target('openapi', input: ['../tools/embed.py', 'http/openapi.json'], output: 'openapi.c',
  command: [find_program('python3'), '@INPUT0@', 'http/pages.h', 'page_openapi', '@INPUT1@', '@OUTPUT@'])
dashboard = custom_target('dashboard', input: ['../tools/embed_page.py', 'http/dashboard.html'], output: 'dashboard.c',
  command: [find_program('python3'), '-B', '@INPUT0@', 'http/pages.h', 'page_dashboard', '@INPUT1@', '@OUTPUT@'],
  depend_files: '../tools/embed.py')
http = static_library('http', http_sources, openapi, dashboard, include_directories: root,
  dependencies: [jansson, llhttp], link_with: access)
resp = static_library('resp', resp_sources, include_directories: root, link_with: access)
shell_args = ['-D_GNU_SOURCE', '-DQUIPU_VERSION="@0@"'.format(meson.project_version())]
server = static_library('server', server_sources, include_directories: root, c_args: shell_args,
  dependencies: [libuv, llhttp, xxhash, gnutls], link_with: [http, resp])
cli = static_library('cli', cli_sources, include_directories: root, c_args: shell_args,
  dependencies: [libuv, jansson, llhttp], link_with: server)

# Symbols are bound at the start: to bind one later puts registers on the stack, perhaps with a part of a password.
quipu = executable('quipu', 'cli/main.c', include_directories: root, c_args: '-D_GNU_SOURCE', link_with: cli,
  link_args: ['-Wl,-z,relro,-z,now'], install: true)
