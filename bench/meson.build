# SPDX-License-Identifier: Apache-2.0
# Microbenchmarks, and the helpers of ./dev bench. `ninja -C build/release bench/<name>` builds one with release flags;
# test builds compile them all.

bench_programs = {
  'hot_paths': [resp, allocator],
  'integer_load': [base, libm],
  'keyspace_bench': [keyspace, []],
  'link_delay': [[], []],
}
bench_extra_sources = {'integer_load': ['call_load.c']}

foreach name, needs : bench_programs
  executable(name, name + '.c', bench_extra_sources.get(name, []),
    include_directories: root,
    c_args: '-D_GNU_SOURCE',
    link_with: needs[0],
    dependencies: needs[1],
    build_by_default: get_option('tests').allowed())
endforeach

foreach name : ['skip_clock', 'slow_sync']
  shared_library(name, name + '.c',
    c_args: '-D_GNU_SOURCE',
    build_by_default: get_option('tests').allowed(),
    override_options: ['b_sanitize=none', 'b_lto=false'])
endforeach
