/* SPDX-License-Identifier: Apache-2.0 */
/* ids: increments that are safe to retry, as workers see them (docs/internals/IDS.md). Any thread may call these. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_IDS_H
#define QUIPU_KEYSPACE_RECEIPTS_IDS_H

#include "keyspace/change.h"
#include "keyspace/receipts/request_id.h"

#define ID_WINDOW_MS_DEFAULT 600000u
#define ID_MEMORY_DEFAULT (UINT64_C(256) << 20)

/* Whether keyspace_add_once would find that the id has been used on this counter, with any amount. */
bool keyspace_has_id(struct keyspace *k, uint64_t hash, struct bytes name, struct request_id id);

struct id_stats {
    uint64_t count, bytes, bytes_max;
    uint64_t waiting, corrected; /* duplicates */
    uint64_t stored;             /* ids that this node has handed over to their meters */
    uint64_t late_replays;       /* that only the ids in a meter have recognized */
    uint64_t abandoned;          /* receipts dropped early, and duplicates found too late */
};
struct id_stats keyspace_id_stats(const struct keyspace *k);
void keyspace_limit_ids(struct keyspace *k, uint32_t window_ms, uint64_t bytes_max);

#endif
