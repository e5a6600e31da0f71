/* SPDX-License-Identifier: Apache-2.0 */
/* registry: the ground truth of a run, kept outside the cores: every counter by name, and for each replica id (an
 * "origin") every entry that its owner journaled. Everything that a node returns, sends or stores is compared with
 * it. */
#ifndef QUIPU_SIM_ORACLE_REGISTRY_H
#define QUIPU_SIM_ORACLE_REGISTRY_H

#include "base/bytes.h"
#include "crdt/name.h"
#include "crdt/replicas.h"

#include <stdbool.h>
#include <stdint.h>

/* One counter, and the writes to it that clients saw acknowledged. */
struct counter_record {
    char *name;
    uint32_t name_len;
    int128 acknowledged;
    int128 maybe_min, maybe_max; /* bounds on the sum of unacknowledged writes */
    bool may_expire;             /* a client has given it a TTL, or has created it with SET NX in a run with TTLs */
    bool is_untracked;           /* a drain saturated int64 and left the rest, so the value is unknown */
    bool may_lack_drain;         /* corruption may have destroyed the only record of a drain */
};

/* Their values are checked by sim/strict/serializability.h. The other oracles check only their entries. */
#define STRICT_KEY_PREFIX "strict:"

/* False for those keys, the ledger's, and the record that holds a key's TTL, which clients cannot address. */
static inline bool name_holds_value(struct bytes name)
{
    const struct name_parts parts = name_decode(name);
    const size_t prefix_len = sizeof STRICT_KEY_PREFIX - 1;
    if (parts.key.len > prefix_len && memcmp(parts.key.ptr, STRICT_KEY_PREFIX, prefix_len) == 0) return false;
    if (key_is_reserved(parts.key)) return false;
    return parts.kind == NAME_COUNTER || parts.kind == NAME_FIELD;
}

static inline bool counter_record_holds_value(const struct counter_record *f)
{
    return name_holds_value(bytes_of(f->name, f->name_len));
}

struct origin_entry {
    int128 net;
    uint32_t counter;
    bool is_tombstone;     /* it is empty, and may be collected (crdt/gc/rules.h) */
    bool is_retired;       /* a node has removed it without a tombstone (crdt/gc/retirement.h) */
    bool has_value;        /* it holds the value of a SET */
    uint32_t extras;       /* a hash of everything but the net; 0: nothing else */
    uint32_t adds, resets; /* oracle_reset.c: how many commands it covers */
    uint32_t cleared;      /* how many of the adds its owner knew to be cleared */
    uint64_t assigned;     /* the assignment's timestamp; 0: none */
};

struct incarnation_mark {
    uint64_t incarnation_id, after; /* it began after this seq */
};

/* One replica's entries; seq 1 is entries[0]. */
struct origin_log {
    struct origin_entry *entries;
    uint64_t count, cap;
    uint64_t written, synced; /* the last seq that its owner has written, and synced */
    uint64_t published;       /* ... and may have sent. After a power cut, some of those may be on no node */
    uint64_t finalized;       /* some node has finalized the incarnations that start below */
    struct incarnation_mark *incarnations;
    uint32_t incarnations_count, incarnations_cap;
    uint32_t owner;                   /* machine */
    uint32_t first;                   /* the first origin that was written on the same disk */
    uint32_t first_drained;           /* the same, since that disk's last handover of its drains */
    bool is_unreplicated;             /* its owner was removed by a node that lacked some of its entries */
    struct command_log *command_logs; /* by counter; oracle_reset.c */
    uint32_t command_logs_cap;
};

/* Short names are matched in the slot, without reading the counter's record. */
struct name_slot {
    uint64_t key;     /* the name itself if it fits, else its hash */
    uint32_t len;     /* of the name */
    uint32_t counter; /* index + 1; 0: the slot is free */
};

struct registry {
    struct counter_record *counters;
    uint32_t counters_count, counters_cap;
    struct name_slot *table;
    uint32_t table_slots;
    struct replicas *replicas; /* has the same indexes as `origins` */
    struct origin_log *origins;
    uint32_t origins_count, origins_cap;
};

void registry_init(struct registry *r);
void registry_release(struct registry *r);
uint32_t registry_counter(struct registry *r, struct bytes name); /* adds it if it is new */
uint32_t registry_origin(struct registry *r, const struct id128 *id);
/* The entry, or NULL if the owner never wrote one of that seq. */
const struct origin_entry *origin_entry_at(const struct origin_log *l, uint64_t seq);
/* The seq of the counter's first tombstone or retired entry from that seq on; 0: none. */
uint64_t origin_tombstone_from(const struct origin_log *l, uint32_t counter, uint64_t seq);
void origin_append(struct origin_log *l, const struct origin_entry *entry);
void origin_add_incarnation(struct origin_log *l, uint64_t incarnation_id, uint64_t after);
/* The index of the incarnation that wrote `seq`, or that has the id; UINT32_MAX if there is none. */
uint32_t origin_incarnation_of(const struct origin_log *l, uint64_t seq);
uint32_t origin_incarnation_find(const struct origin_log *l, uint64_t incarnation_id);

void *sim_grow_more(void *items, uint32_t *cap, uint32_t need, size_t item_bytes);
/* Grows the array to include index `need`. New items are zeroed. */
static inline void *sim_grow(void *items, uint32_t *cap, uint32_t need, size_t item_bytes)
{
    return need < *cap ? items : sim_grow_more(items, cap, need, item_bytes);
}

#endif
