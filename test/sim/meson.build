# SPDX-License-Identifier: Apache-2.0
# The simulator runs of `./dev test`. CI and the full suite run every scenario, whether or not it is listed here.

quick_scenarios = [
  'SIM-2h', 'SIM-3', 'SIM-13', 'SIM-15', 'SIM-16', 'SIM-18', # replication, partitions and disks
  'SIM-8', 'SIM-8b', 'SIM-8d', 'SIM-50', 'SIM-50f', 'SIM-52', 'SIM-60', 'SIM-70', 'SIM-70f', # deletes and GC
  'SIM-25', 'SIM-25f', 'SIM-25h', # ids and meters
  'SIM-28', 'SIM-41', 'SIM-41o', 'SIM-41q', 'SIM-80', 'SIM-81', 'SIM-82', # TTLs, exact consistency and all types
  'SIM-83', # cursors
  'SIM-66', # whole transactions
  'SIM-43', 'SIM-43c', 'SIM-43j', 'SIM-43m', 'SIM-43o', 'SIM-43p', 'SIM-43q', # strict consistency
  'SIM-90', 'SIM-90b', 'SIM-90c', # budgets
  'SIM-91', # rate limits
]

foreach line : import('fs').read('../../sim/seeds.txt').split('\n')
  if line != '' and not line.startswith('#')
    run = line.split(' -- ')[0]
    test('seed ' + run, quipu_sim, args: ['--seed', run.split()],
      suite: ['sim'] + (line.contains(' -- slow') ? ['slow'] : []), timeout: 600)
  endif
endforeach

foreach name : quick_scenarios
  test('scenario ' + name, quipu_sim, args: ['--seed', '1', '--scenario', name], suite: 'sim', timeout: 600)
endforeach
