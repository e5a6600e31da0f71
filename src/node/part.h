/* SPDX-License-Identifier: Apache-2.0 */
/* part: what the header of each part of the node builds on (context.h). Private to src/node. */
#ifndef QUIPU_NODE_PART_H
#define QUIPU_NODE_PART_H

#include "base/alloc.h"
#include "node/event.h"

struct commit;
struct contact;
struct incoming;
struct member;
struct node;
struct node_options;
struct peer_link;
struct record_list;

/* How node.c manages a part. The state starts as zero bytes, and each function may be NULL. */
struct node_part {
    size_t size;
    void (*init)(struct node *n, const struct node_options *options);
    void (*release)(struct node *n);            /* frees what the state points to */
    const char *(*check)(const struct node *n); /* as node_check */
};

#endif
