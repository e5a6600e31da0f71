# SPDX-License-Identifier: Apache-2.0
# What ./dev bench runs besides the product, and measurements of one part alone. `ninja -C build/release bench/<name>`
# builds one as users' builds are built. Elsewhere they are compiled along with the tests, so that they stay right.

bench_programs = {
  'copy_floor': [base, []],
  'hot_paths': [resp, []],
  'http_floor': [base, [libuv, llhttp]],
  'increments': [base, []],
  'keyspace_bench': [keyspace, []],
  'line_floor': [base, [dependency('threads')]],
  'resp_bench': [resp, []],
  'resp_floor': [base, [libuv, xxhash]],
}

foreach name, needs : bench_programs
  executable(name, name + '.c',
    include_directories: root,
    c_args: '-D_GNU_SOURCE',
    link_with: needs[0],
    dependencies: needs[1],
    build_by_default: get_option('tests').allowed())
endforeach
