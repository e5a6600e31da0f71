# SPDX-License-Identifier: Apache-2.0
# A fuzz target is fuzz_<name>.c, a folder corpus/<name>, perhaps dict/<name>.dict, and one line in this table: its
# library. `./dev test` replays the corpus, and CI does under the sanitizers; `./dev fuzz <name>` looks for more.

fuzz_targets = {
  'activity': command,
  'address': server,
  'beacon': server,
  'block': keyspace,
  'budget': resp,
  'budget_dump': cli,
  'budget_file': cli,
  'copy_intent': keyspace,
  'cursor': resp,
  'decimal': keyspace,
  'event_file': cli,
  'events': node,
  'frame': node,
  'glob': resp,
  'handovers': node,
  'http': http,
  'hyperloglog': keyspace,
  'import': cli,
  'journal': sim,
  'json': http,
  'json_rows': cli,
  'ledger': http,
  'ledger_rows': cli,
  'limit': resp,
  'lineage': cli,
  'lua_struct': resp,
  'lz4': cluster,
  'operations': keyspace,
  'plan_state': command,
  'proof': access,
  'receipts': http,
  'recovery': sim,
  'redis_http': config,
  'resp': resp,
  'score': command,
  'script': resp,
  'settings': server,
  'shard_message': server,
  'shards_file': server,
  'tar': server,
  'times': resp,
  'transfer': resp,
  'users': access,
}

fuzz_harness = static_library('fuzz_harness', 'forge.c', 'harness.c', 'replica_log.c', 'peer_write.c', '../sim/cell.c',
  include_directories: root,
  dependencies: xxhash,
  link_with: node)

fuzz_replay = get_option('fuzzer') ? [] : static_library('fuzz_replay', 'replay.c')

foreach name, library : fuzz_targets
  fuzz_program = executable('fuzz_' + name, 'fuzz_' + name + '.c',
    name == 'operations' ? ['operations_model.c'] : [],
    include_directories: root,
    dependencies: { 'json': jansson, 'ledger_rows': jansson, 'lineage': jansson,
                    'lua_struct': lua, 'redis_http': jansson }.get(name, []),
    link_with: [fuzz_replay, fuzz_harness, library],
    link_args: get_option('fuzzer') ? ['-fsanitize=fuzzer'] : [])
  if not get_option('fuzzer')
    test('fuzz_' + name, fuzz_program, args: meson.current_source_dir() / 'corpus' / name,
      suite: ['unit', 'sanitized'], timeout: 0)
    sanitized_programs += fuzz_program
  endif
endforeach
