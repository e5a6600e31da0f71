/* SPDX-License-Identifier: Apache-2.0 */
/* The oracle's part about pledges: when a boot of a node is settled for good, so that nobody splits it off any more
 * (node/replication/fork.c). What a node tells others of that is on its disk; its own boot it pledges after every
 * member has shown what it has of this node, and holds for firm when all have pledged, too.
 *
 * A page is one node's, and judged while its replica has one history. */
#ifndef QUIPU_SIM_ORACLE_PLEDGE_H
#define QUIPU_SIM_ORACLE_PLEDGE_H

#include "base/bytes.h"
#include "node/action.h"

#include <stdint.h>

struct sim;

/* Boots of a line that start below are pledged. */
struct pledge {
    uint32_t line;
    uint64_t append, below;
};

/* What a node has to do with another one since its start. */
struct relation {
    bool was_member;  /* at the start, and ever since */
    bool was_excused; /* so the node's own incarnation needs no vote of it */
    bool has_shown;   /* it sent a whole digest here */
};

struct pledges {
    uint64_t *on_disk, *told; /* by line: boots below are */
    uint32_t on_disk_cap, told_cap;
    struct pledge *due; /* in appends that are not synced */
    uint32_t due_count, due_cap;
    struct relation *others; /* by node */
    uint32_t others_cap;
    uint64_t unpledged_to; /* the last own seq that may have left without the pledge of its boot */
};

void pledges_release(struct pledges *p);
void pledges_started(struct sim *s, uint32_t node);
/* The node waits no more for `other`, which may return. */
void pledges_left(struct sim *s, uint32_t node, uint32_t other);
void pledges_excused(struct sim *s, uint32_t node, uint32_t other);
void pledges_record(struct sim *s, uint32_t node, uint64_t append, uint8_t kind, struct bytes record);
void pledges_on_disk(struct sim *s, uint32_t node, uint64_t append);
/* A digest, for that node. */
void pledges_tell(struct sim *s, uint32_t node, uint32_t to, struct bytes digest);

#endif
