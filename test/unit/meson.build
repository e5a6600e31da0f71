# SPDX-License-Identifier: Apache-2.0
# A unit test is <folder>/test_<name>.c and one line in that folder's meson.build. Names are unique across folders.
#   link      what it needs: node is the whole core, sim the core with the simulator, then any library of src/
#   needs     optional: external libraries whose headers it includes, or counts_allocations
#   threaded  it starts threads, so `./dev verify` runs it under ThreadSanitizer as well

threads = dependency('threads')
counts_allocations = declare_dependency(sources: files('allocations.c'),
  link_args: '-Wl,--wrap=mem_alloc,--wrap=mem_alloc_zero,--wrap=mem_resize,--wrap=mem_free')
threaded_programs = [quipu] # test_races.py runs it under ThreadSanitizer

# Each takes over ten seconds even without sanitizers, so the quick suite leaves them out.
slow_tests = ['block', 'faults', 'hot', 'node', 'server_threads']

# These do no I/O. Unless a test starts threads, it has no timeout: the simulator limits its steps (sim/world/steps.h).
deterministic_folders = ['base', 'crdt', 'keyspace', 'journal', 'cluster', 'node', 'replication', 'sim']

# The parsers and the journal, as folders or single tests. CI runs these and the fuzz corpora under the sanitizers.
sanitized_folders = ['disk', 'access', 'http', 'os', 'config', 'net', 'cli']
sanitized_tests = ['block_corruption', 'contents', 'decimal', 'entry', 'fast_paths', 'frame', 'journal',
  'journal_headers', 'journal_reads', 'protocol', 'records', 'resp', 'resp_counters', 'script', 'script_vm',
  'shard_message', 'snapshot_blocks']
sanitized_programs = []

foreach folder : ['base', 'crdt', 'keyspace', 'journal', 'cluster', 'node', 'replication', 'sim', 'access',
    'command', 'resp', 'http', 'os', 'config', 'net', 'disk', 'server', 'cli']
  subdir(folder)
  foreach name, how : unit_tests
    test_program = executable('test_' + name, folder / ('test_' + name + '.c'),
      include_directories: root,
      dependencies: [cmocka, threads, llhttp.partial_dependency(compile_args: true), how.get('needs', [])],
      link_with: how['link'])
    is_sanitized = folder in sanitized_folders or name in sanitized_tests
    test(name, test_program,
      suite: (['unit'] + (name in slow_tests ? ['slow'] : []) + (how['threaded'] ? ['threaded'] : []) +
        (is_sanitized ? ['sanitized'] : [])),
      protocol: 'tap',
      env: ['CMOCKA_MESSAGE_OUTPUT=TAP'],
      timeout: folder in deterministic_folders and not how['threaded'] ? 0 : 600)
    threaded_programs += how['threaded'] ? [test_program] : []
    sanitized_programs += is_sanitized ? [test_program] : []
  endforeach
endforeach

alias_target('threaded-tests', threaded_programs)
