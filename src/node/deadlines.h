/* SPDX-License-Identifier: Apache-2.0 */
/* deadlines: what passing time and others' deadlines leave to do here, in slices. A million counters may end in the
 * same second, and after a start or a pause any number may have to follow what was heard meanwhile; each step does a
 * part of it, and the next comes at once while there is more. Private to src/node. */
#ifndef QUIPU_NODE_DEADLINES_H
#define QUIPU_NODE_DEADLINES_H

#include "keyspace/merge/keyspace_replica.h"

#include <stdbool.h>

struct deadlines {
    struct follow follow;
    bool more; /* the next step is wanted now */
};

struct node;
/* Own shares may not have gone under deadlines that are known here: all are looked at. */
void deadlines_follow(struct node *n);
/* timed: counters may have ended since the last time. */
void deadlines_step(struct node *n, bool timed);

#endif
