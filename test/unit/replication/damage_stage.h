/* SPDX-License-Identifier: Apache-2.0 */
/* For stories of two nodes whose disks are damaged: where the blocks are, and lives to begin with. */
#ifndef QUIPU_TEST_DAMAGE_STAGE_H
#define QUIPU_TEST_DAMAGE_STAGE_H

#include "test/unit/node/pair.h"

#define PLACES_MAX 600u

/* A block on a disk. */
struct place_of_block {
    char file[STORAGE_NAME_MAX];
    uint64_t from, to;
    bool is_in_snapshot;
};

struct places {
    struct place_of_block items[PLACES_MAX];
    uint32_t count;
};

/* A life that ends with much on the first node's disk that its peer never got. */
struct life {
    struct pair pair;
    struct id128 owners[2];
};

void places_on(const struct disk *disk, struct places *ret_places);
uint8_t kind_at(const struct disk *disk, const struct place_of_block *at);
struct id128 id_of(struct pair *p, uint32_t which);
void run_life(uint64_t seed, uint64_t snapshot_bytes, struct life *l);
/* The same pair again on copies of its disks. */
void copy_of(const struct life *l, uint64_t seed, struct pair *ret_pair);
void begin_both(struct pair *p, uint64_t seed);
/* One snapshot, now. */
void snapshot_now(struct pair *p, uint32_t which);
void flip_footer(struct pair *p, uint32_t which);
void flip_kind(struct pair *p, uint32_t which, uint8_t kind, uint32_t nth);

#endif
