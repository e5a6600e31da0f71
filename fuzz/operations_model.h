/* SPDX-License-Identifier: Apache-2.0 */
/* The naive model behind fuzz_operations.c, and the checks that compare the keyspace with it. */
#ifndef QUIPU_FUZZ_OPERATIONS_MODEL_H
#define QUIPU_FUZZ_OPERATIONS_MODEL_H

#include "crdt/block.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"
#include "fuzz/operations_names.h"
#include "fuzz/replica_log.h"
#include "keyspace/keys/named_members.h"
#include "keyspace/replica.h"
#include "keyspace/store/counter.h"
#include "keyspace/store/table.h"

#define REPLICAS_FIRST 4u /* the others are reassigned incarnations */
#define REPLICAS 12u
#define FLIGHTS 3u

/* The seqs of the versions that the keyspace holds for one replica and counter. */
struct held {
    uint64_t seq; /* 0: nothing */
    uint64_t before_images[BEFORE_IMAGES_MAX];
    uint32_t before_images_count;
};

struct counter {
    struct held held[REPLICAS + 1];
    cell_ref cell;    /* where a merge put it */
    struct entry own; /* including pending writes, while there are any */
    bool dirty, is_merged;
    uint64_t commit; /* the last that included it */
    uint32_t in_flight;
};

/* One commit from take to publish. */
struct flight {
    struct batch batch;
    struct buffer out;
    uint64_t to;
};

struct world {
    struct reader in;
    struct replicas *replicas, *fingerprints; /* fingerprints: scratch table for computing them */
    struct keyspace *keyspace;
    struct counter counters[NAMES];
    struct history logs[REPLICAS + 1];
    uint32_t early_of[REPLICAS + 1]; /* if reassigned elsewhere: the replica that it still belongs to here */
    uint32_t count, own;             /* count: one past the last replica */
    struct flight flights[FLIGHTS];
    uint32_t flights_first, flights_count;
    uint64_t commit, incarnation_id; /* the last ones */
    uint64_t now_us;
    enum err refused;
    struct walk walk;            /* a walk that is interleaved with other calls */
    uint64_t fail_allocation_at; /* in each call, this allocation fails */
};

/* A counter and the key that it belongs to. It borrows the model's extras. */
struct key_view {
    struct replica_entry entries[NAMES - FIELD_FIRST][REPLICAS + 1];
    struct counter_view view;
    struct lifetime lifetime;
    struct survey survey; /* of the key */
    uint32_t length;      /* its counters that exist */
};

struct key_ref hash_key(const struct world *w);
const struct entry *entry_of(const struct world *w, uint32_t replica, uint32_t which, uint64_t seq);
uint32_t entries_of(const struct world *w, const struct counter *c, struct replica_entry ret_entries[REPLICAS + 1]);
void key_view_init(struct key_view *key, const struct world *w, uint32_t which, uint32_t writer, uint32_t missed);
struct read_result model_get(const struct world *w, const struct counter *c);
void require_reading(struct read_result got, struct read_result expected);
void check_counter(struct world *w, uint32_t which);
void raise_version(struct world *w, uint32_t replica);
void check_all(struct world *w);

#endif
