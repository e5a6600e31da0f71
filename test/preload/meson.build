# SPDX-License-Identifier: Apache-2.0
# Loaded in front of the program by test/process/: power by test_power_loss.py and test_disk.py, clock by test_clock.py,
# and visible_close by test_races.py.
# Never with a sanitizer of its own: the program may bring one, and that one has to come first.

foreach layer : ['power', 'clock', 'visible_close']
  shared_library(layer, layer + '.c',
    dependencies: dependency('threads'),
    c_args: '-D_GNU_SOURCE',
    build_by_default: false,
    override_options: ['b_sanitize=none', 'b_lto=false'])
endforeach
