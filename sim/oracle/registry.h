/* SPDX-License-Identifier: Apache-2.0 */
/* registry: the truth about a run, kept outside of all cores: every counter by name, and for every replica id what its
 * owner handed to its journal, entry by entry. Whatever a node shows, sends or keeps is compared with this. */
#ifndef QUIPU_SIM_REGISTRY_H
#define QUIPU_SIM_REGISTRY_H

#include "base/bytes.h"
#include "crdt/name.h"
#include "crdt/replicas.h"

#include <stdbool.h>
#include <stdint.h>

/* One counter and what clients were told of it. */
struct fate {
    char *name;
    uint32_t name_len;
    int128 answered;
    int128 maybe_min, maybe_max; /* of those never answered */
    bool may_expire;             /* a client has given it a TTL, or has created it with SET NX in a run with TTLs */
    bool is_beyond;      /* a drain took all that 64 bits can say, and left the rest: what is there is not followed */
    bool may_lack_drain; /* damage may have taken one from the only disk that had it; no net tells how much it was */
};

/* False for the record that holds a key's TTL, which clients cannot address. */
static inline bool name_holds_value(struct bytes name)
{
    const enum name_kind kind = name_decode(name).kind;
    return kind == NAME_COUNTER || kind == NAME_FIELD;
}

static inline bool fate_holds_value(const struct fate *f)
{
    return name_holds_value(bytes_of(f->name, f->name_len));
}

struct line_entry {
    int128 net;
    uint32_t counter;
    bool is_bare;          /* nothing is in it: it may be dropped (crdt/gc/rules.h) */
    bool is_retired;       /* a node has removed it without a tombstone (crdt/gc/retirement.h) */
    bool has_value;        /* it holds the value of a SET */
    uint32_t extras;       /* a digest of what is beyond net; 0: nothing is */
    uint32_t adds, resets; /* oracle_reset.c: so much of the counter's past is in it */
    uint32_t cleared;      /* of the adds, as its owner knew by then */
    uint64_t assigned;     /* of what was assigned; 0: it says of nothing that it was */
};

struct boot_mark {
    uint64_t nonce, after; /* began after this seq */
};

/* One replica's entries; seq 1 is entries[0]. */
struct line {
    struct line_entry *entries;
    uint64_t count, cap;
    uint64_t written, synced; /* up to here in its owner's file, on its owner's disk */
    uint64_t firm;            /* some node has finalized the boots that start below */
    struct boot_mark *boots;
    uint32_t boots_count, boots_cap;
    uint32_t owner;     /* machine */
    uint32_t first;     /* the first line that was written on the same disk */
    bool is_unheard;    /* its owner was struck off by one that had not heard all of it */
    struct past *pasts; /* by counter; oracle_reset.c */
    uint32_t pasts_cap;
};

/* A short name is found without a look at its fate. */
struct name_slot {
    uint64_t key;     /* the name itself if it fits, else its hash */
    uint32_t len;     /* of the name */
    uint32_t counter; /* one above it; 0: the slot is free */
};

struct registry {
    struct fate *fates;
    uint32_t fates_count, fates_cap;
    struct name_slot *table;
    uint32_t table_slots;
    struct replicas *replicas; /* a line for each, at the same index */
    struct line *lines;
    uint32_t lines_count, lines_cap;
};

void registry_init(struct registry *r);
void registry_release(struct registry *r);
uint32_t registry_counter(struct registry *r, struct bytes name); /* made if there is none */
uint32_t registry_line(struct registry *r, const struct id128 *id);
/* The entry, or NULL if the owner never wrote one of that seq. */
const struct line_entry *line_entry_at(const struct line *l, uint64_t seq);
/* The first bare or retired entry that the owner wrote of the counter from that seq on; 0: there is none. */
uint64_t line_bare_from(const struct line *l, uint32_t counter, uint64_t seq);
void line_append(struct line *l, const struct line_entry *entry);
void line_boot(struct line *l, uint64_t nonce, uint64_t after);
/* The number of the boot that wrote `seq`, and of the one with that nonce; UINT32_MAX if there is none. */
uint32_t line_boot_of(const struct line *l, uint64_t seq);
uint32_t line_boot_find(const struct line *l, uint64_t nonce);

void *sim_grow_more(void *items, uint32_t *cap, uint32_t need, size_t item_bytes);
/* Room for index `need`, new places zeroed. */
static inline void *sim_grow(void *items, uint32_t *cap, uint32_t need, size_t item_bytes)
{
    return need < *cap ? items : sim_grow_more(items, cap, need, item_bytes);
}

#endif
