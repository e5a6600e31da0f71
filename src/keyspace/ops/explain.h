/* SPDX-License-Identifier: Apache-2.0 */
/* explain: where a counter's value comes from, replica by replica, at one moment and with all that is pending here. The
 * assigned value and what the parts count sum up to the value. Any thread. */
#ifndef QUIPU_COUNT_KEYSPACE_EXPLAIN_H
#define QUIPU_COUNT_KEYSPACE_EXPLAIN_H

#include "keyspace/keyspace.h"

/* Wider than a decimal, since a replica's increments may leave 64 bits. */
struct amount {
    int128 whole;
    int64_t fraction; /* as decimal_fraction */
};

static inline bool amount_is_zero(struct amount a)
{
    return a.whole == 0 && a.fraction == 0;
}
static inline bool amount_is_int64(struct amount a)
{
    return a.fraction == 0 && a.whole >= INT64_MIN && a.whole <= INT64_MAX;
}
struct amount amount_sum(struct amount a, struct amount b);
#define AMOUNT_TEXT_BYTES (INT128_TEXT_BYTES + 1 + DECIMAL_PLACES)
/* Returns `room`. */
const char *amount_text(struct amount a, char room[AMOUNT_TEXT_BYTES]);

struct explained_part {
    struct id128 replica;
    bool is_local;        /* this node drains it */
    uint64_t seq;         /* of its last commit that is known here; 0: of none so far */
    int128 base;          /* what resets, drains and expiry have cleared; 0 once it has decimals, whose unit differs */
    struct amount counts; /* in the value */
    struct amount net;    /* base + counts */
};

struct explanation {
    struct seen seen;
    struct amount value, assigned; /* of an integer or a decimal */
    bool is_assigned;              /* the value goes back to one that was set, and parts count from there */
    struct explained_part *parts;
    uint32_t count;
    uint64_t bytes; /* that the counter takes in memory, its place in the table among them */
};

static inline bool explanation_is_of_number(const struct explanation *e)
{
    return e->seen.exists && e->seen.type == KEY_COUNTER && e->seen.form != VALUE_TEXT;
}

/* Only a number has parts. ERR_NOMEM. */
MUST_USE enum err keyspace_explain(struct keyspace *k, const struct key_ref *key, struct explanation *ret_explanation);
void explanation_release(struct explanation *e);

#endif
