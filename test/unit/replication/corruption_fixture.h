/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for two-node disk corruption tests: locating and corrupting blocks, and prepared histories. */
#ifndef QUIPU_TEST_UNIT_REPLICATION_CORRUPTION_FIXTURE_H
#define QUIPU_TEST_UNIT_REPLICATION_CORRUPTION_FIXTURE_H

#include "test/unit/node/pair.h"

#define DISK_BLOCKS_MAX 600u

struct disk_block {
    char file[STORAGE_NAME_MAX];
    uint64_t from, to;
    bool is_in_snapshot;
};

struct disk_blocks {
    struct disk_block items[DISK_BLOCKS_MAX];
    uint32_t count;
};

/* A history that ends with many writes on the first node's disk that its peer never received. */
struct prepared_pair {
    struct pair pair;
    struct id128 owners[2];
};

void list_disk_blocks(const struct disk *disk, struct disk_blocks *ret_blocks);
uint8_t kind_at(const struct disk *disk, const struct disk_block *at);
struct id128 id_of(struct pair *p, uint32_t which);
void prepare_pair(uint64_t seed, uint64_t snapshot_bytes, struct prepared_pair *l);
/* Clones the pair onto copies of its disks. */
void clone_pair(const struct prepared_pair *l, uint64_t seed, struct pair *ret_pair);
void begin_both(struct pair *p, uint64_t seed);
/* Forces one snapshot, and leaves the node stopped. */
void snapshot_now(struct pair *p, uint32_t which);
void flip_footer(struct pair *p, uint32_t which);
void flip_kind(struct pair *p, uint32_t which, uint8_t kind, uint32_t nth);

#endif
