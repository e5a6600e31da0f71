# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'bad_link.c',
  'by_name.c',
  'clients.c',
  'commands.c',
  'disk.c',
  'disk_file.c',
  'faults.c',
  'forces.c',
  'frames.c',
  'lifecycle.c',
  'inspect.c',
  'machine.c',
  'network.c',
  'schedule.c',
  'tunnels.c',
  'world.c',
)
