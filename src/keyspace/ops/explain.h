/* SPDX-License-Identifier: Apache-2.0 */
/* explain: an atomic breakdown of a counter's value by replica, including pending changes. The value is the assigned
 * value plus each part's `counts`. Any thread. */
#ifndef QUIPU_KEYSPACE_OPS_EXPLAIN_H
#define QUIPU_KEYSPACE_OPS_EXPLAIN_H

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
    uint64_t seq;         /* of its latest durable version on this node; 0: none yet */
    int128 cleared;       /* by resets, drains and expiry; 0 once it has decimals, whose unit differs */
    struct amount counts; /* its contribution to the value */
    struct amount net;    /* cleared + counts */
};

struct explanation {
    struct read_result reading;
    struct amount value, assigned; /* of an integer or a decimal */
    bool is_assigned;              /* the parts are added to an assigned value */
    struct explained_part *parts;
    uint32_t count;
    uint64_t bytes; /* the counter's memory, including its hash table slot */
};

static inline bool explanation_is_of_number(const struct explanation *e)
{
    return e->reading.exists && e->reading.type == KEY_COUNTER && e->reading.form != VALUE_TEXT;
}

/* Only a number has parts. ERR_NOMEM. */
MUST_USE enum err keyspace_explain(struct keyspace *k, const struct key_ref *key, struct explanation *ret_explanation);
void explanation_release(struct explanation *e);

#endif
