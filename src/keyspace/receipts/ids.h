/* SPDX-License-Identifier: Apache-2.0 */
/* ids: increments that are safe to retry, as workers see them (docs/internals/IDS.md). Any thread may call these. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_IDS_H
#define QUIPU_KEYSPACE_RECEIPTS_IDS_H

#include "base/bytes.h"
#include "keyspace/change.h"

#define ID_BYTES_MAX 255

/* The 96-bit hash of a client's id, equal on all nodes. */
struct request_id {
    uint64_t low;
    uint32_t high;
};

static inline bool id_is_valid(struct bytes id)
{
    return id.len > 0 && id.len <= ID_BYTES_MAX;
}
struct request_id request_id_of(struct bytes id);
/* A distinct id for each number, such as a position in a batch. */
struct request_id request_id_derive(struct request_id id, uint64_t number);

#define ID_WINDOW_MS_DEFAULT 600000u
#define ID_MEMORY_DEFAULT (UINT64_C(256) << 20)

/* Whether keyspace_add_once would find that the id has been used on this counter, with any amount. */
bool keyspace_has_id(struct keyspace *k, uint64_t hash, struct bytes name, struct request_id id);
/* Whether the id has a receipt on this counter whose increment is still in transit, or was lost. */
bool keyspace_awaits_id(struct keyspace *k, uint64_t hash, struct bytes name, struct request_id id);

/* The budget step that an increment is part of (step_log.h). Its receipt ignores the limit on memory. */
struct budget_step_ref {
    bool is_strict;
    struct request_id id; /* the client's */
    struct bytes spent;   /* the stored name of the first budget's NAME:spent */
    uint64_t spent_hash;
};
/* Call before a step writes a budget_step_ref or a packed record, which need format version 7. */
void keyspace_use_packed_steps(struct keyspace *k);
/* Call before a strict step counts a cost. True if rule (7) of step_log.h leaves the step to the audit. A node without
 * room for such receipts marks the time as unverified instead. */
bool keyspace_submit_step_to_audit(struct keyspace *k);

/* If the counter has had duplicates, replaces *value by the number that it will hold once they are corrected. `stored`
 * is its stored name. Takes time in proportion to those that wait. */
void keyspace_read_corrected(struct keyspace *k, const struct key_ref *key, struct bytes stored, decimal *value);

struct id_stats {
    uint64_t count, bytes, bytes_max;
    uint64_t exempt_bytes;       /* of bytes, those for which no new id is refused */
    uint64_t waiting, corrected; /* duplicates */
    uint64_t stored;             /* ids that this node has handed over to their meters */
    uint64_t late_replays;       /* that only the ids in a meter have recognized */
    uint64_t evicted;            /* ids of untimed events that this node has dropped early, for lack of memory */
    uint64_t abandoned;          /* receipts dropped early, and duplicates found too late */
};
struct id_stats keyspace_id_stats(const struct keyspace *k);
void keyspace_limit_ids(struct keyspace *k, uint32_t window_ms, uint64_t bytes_max);

#endif
