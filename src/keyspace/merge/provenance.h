/* SPDX-License-Identifier: Apache-2.0 */
/* steps: what is behind the bases of a counter's entries (bases.h), written by who resets it and read by all. Private
 * to the keyspace's replica side; always used under the shard's lock. */
#ifndef QUIPU_COUNT_KEYSPACE_STEPS_H
#define QUIPU_COUNT_KEYSPACE_STEPS_H

#include "keyspace/store/counter.h"

/* Before a commit takes the cell's own entry, or one that it has seen is split: puts steps behind what it says of loose
 * boots, as long as their older versions are here. ERR_NOMEM: a part is done, and the same call goes on with it. */
MUST_USE enum err shard_write_steps(struct keyspace *k, struct shard *s, uint32_t number);
/* What the own entry is about to take over must be of its own history: passes over bases of others' that are not, and
 * tells whether there were any. */
bool view_doubt(struct keyspace *k, struct counter_view view, uint32_t own);
/* When an entry is about to come to the cell (0: there is none yet), or a share of it to be split. ends_reserve and
 * shard_expand were called before. */
void shard_read_steps(struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                      const struct fork *fork);
void entry_read_steps(struct keyspace *k, const struct entry *entry);

#endif
