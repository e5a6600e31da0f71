# SPDX-License-Identifier: Apache-2.0
sim_sources += files(
  'scenarios.c',
  'stories_application.c',
  'stories_barrier.c',
  'stories_cluster.c',
  'stories_damage.c',
  'stories_hash.c',
  'stories_ids.c',
  'stories_ids_random.c',
  'stories_late.c',
  'stories_lone.c',
  'stories_outage.c',
  'stories_removal.c',
  'stories_reset.c',
  'stories_resync.c',
  'stories_retire.c',
  'stories_store.c',
)
