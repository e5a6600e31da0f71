/* SPDX-License-Identifier: Apache-2.0 */
/* serializability: decides whether a history of requests and replies is strictly serializable. It knows no node.
 *
 * A history covers a few keys that no other history uses, so histories can be checked one by one. It is correct if its
 * operations have an order in which the sequential model (model_apply) gives every acknowledged reply, and:
 *  (1) An operation that was acknowledged before another was sent precedes it.
 *  (2) An operation with an unknown outcome is left out, or is executed whole at some point after it was sent.
 *  (3) Once a resend with its id is acknowledged, that point has passed. So the resend has told the true outcome.
 *
 * The search is depth-first, and visits each pair of a set of operations and a state once. */
#ifndef QUIPU_SIM_STRICT_SERIALIZABILITY_H
#define QUIPU_SIM_STRICT_SERIALIZABILITY_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#define HISTORY_KEYS 3u
#define HISTORY_OPS_MAX 64u

/* Each first reads all keys. */
enum strict_op_kind {
    OP_READ,
    OP_ADD,      /* adds `amount`, unless the sum exceeds `limit` or the id has been counted. Keeps an existing TTL */
    OP_CREATE,   /* sets a missing key to `amount` */
    OP_SWAP,     /* sets it to `amount` if it equals `limit` */
    OP_DELETE,   /* if it exists */
    OP_POP,      /* takes 1 */
    OP_TRANSFER, /* moves `amount` to the key `to`, if there is enough and that stays within `limit` */
    OP_KINDS
};

enum strict_effect { EFFECT_NONE, EFFECT_APPLIED, EFFECT_REPLAYED };

struct model_key {
    int32_t value; /* 0: the key does not exist */
    uint32_t ttl;  /* that of the operation which set it; 0: none */
};

struct strict_op {
    enum strict_op_kind kind;
    uint32_t key, to;
    int32_t amount, limit;
    uint32_t ttl, id;     /* 0: none. A resend repeats the whole request */
    uint64_t sent, ended; /* on one logical clock. Ended: the reply arrived, or the connection was lost */
    uint32_t node;        /* only for printing */
    /* The reply. */
    bool is_acknowledged; /* otherwise the outcome is unknown */
    enum strict_effect effect;
    struct model_key seen[HISTORY_KEYS];
};

/* Requests that were refused are not part of it, since they must have no effect. */
struct strict_history {
    struct strict_op ops[HISTORY_OPS_MAX];
    uint32_t count;
    bool deletion_forgets_ids; /* as for a meter's events that have a time */
};

/* The sequential model, for an operation that is not a replay. Returns whether it was applied. */
bool model_apply(struct model_key keys[HISTORY_KEYS], const struct strict_op *op);
/* If not, *ret_stuck is an acknowledged operation that cannot follow the longest valid order. */
bool history_is_serializable(const struct strict_history *h, uint32_t *ret_stuck);
void history_print(const struct strict_history *h, FILE *out);

#endif
