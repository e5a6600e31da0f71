/* SPDX-License-Identifier: Apache-2.0 */
/* explain: where a counter's value comes from, replica by replica, at one moment and with all that is pending here. The
 * assigned value and what the parts count sum up to the value. Any thread. */
#ifndef QUIPU_COUNT_KEYSPACE_EXPLAIN_H
#define QUIPU_COUNT_KEYSPACE_EXPLAIN_H

#include "keyspace/keyspace.h"

struct explained_part {
    struct id128 replica;
    uint64_t seq;  /* of its last commit that is known here; 0: of none so far */
    int128 net;    /* all that it ever added */
    int128 base;   /* of that, what was cleared since: by resets, drains, deadlines */
    int128 counts; /* net - base */
};

struct explanation {
    struct seen seen;
    bool is_assigned; /* the value goes back to one that was set, and parts count from there */
    int64_t assigned;
    struct explained_part *parts;
    uint32_t count;
    uint64_t bytes; /* that the counter takes in memory, its place in the table among them */
};

/* A counter that does not exist has no parts. ERR_NOMEM. */
MUST_USE enum err keyspace_explain(struct keyspace *k, uint64_t hash, struct bytes name,
                                   struct explanation *ret_explanation);
void explanation_release(struct explanation *e);

#endif
