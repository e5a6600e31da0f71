/* SPDX-License-Identifier: Apache-2.0 */
/* write: clients' writes to one stored counter, by the rules of crdt/lifetime.h. The cell is a plain counter, a member
 * or, for a TTL, a head. Under the stripe's lock. After an error, no reader sees a difference.
 *
 *  (1) A write joins the live generation of its key that lasts longest (`joined` in crdt/lifetime.h), and
 *      starts one if none lives.
 *  (2) A SET without a TTL always starts one, which leaves concurrent increments with their TTL.
 *  (3) A TTL covers all live generations. While the node catches up, it leaves out those that no TTL covers yet,
 *      except the longest: they may have ended by a TTL that is still in transit. */
#ifndef QUIPU_KEYSPACE_STORE_WRITE_H
#define QUIPU_KEYSPACE_STORE_WRITE_H

#include "keyspace/store/counter.h"

enum ttl_kind { TTL_KEEP, TTL_AT, TTL_AFTER };

struct ttl_request {
    enum ttl_kind kind;
    uint64_t ms; /* a Unix time or EXPIRY_NEVER; or a length */
};

enum assign_kind {
    ASSIGN_DELETE,
    ASSIGN_REMOVE,      /* a DELETE that yields to a concurrent assignment, even an earlier one */
    ASSIGN_SET,         /* without a TTL, unless the request has one */
    ASSIGN_KEEPING_TTL, /* SET KEEPTTL, HSET */
    ASSIGN_IF_ABSENT,   /* the caller has found it absent. It resets nothing, and yields to a value that was not seen */
};

struct assign_request {
    enum assign_kind kind;
    struct value value; /* text may be a view of another counter */
    struct ttl_request ttl;
    generation_id generation; /* of the value; 0: rules (1) and (2) */
    const uint32_t *position; /* of a field that is copied; NULL: by the rules of position.h */
    uint64_t time;            /* the timestamp of the earlier write or DEL that this one continues; 0: now */
    bool spares_ended;        /* the client gets the old value, so it clears only that (crdt/part_baselines.h) */
};

struct add_request {
    int64_t delta, fraction; /* as decimal_whole and decimal_fraction */
    bool is_decimal;         /* the value may be any number, and otherwise only an integer */
    struct ttl_request ttl;
    generation_id generation; /* to add to, even if it has ended; 0: rule (1) */
};

static inline struct add_request add_request_of_decimal(decimal amount)
{
    return (
        struct add_request){ .delta = decimal_whole(amount), .fraction = decimal_fraction(amount), .is_decimal = true };
}

MUST_USE enum err stripe_set_ttl(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                                 struct ttl_request ttl);
/* `conditions` is a set of enum ttl_condition. It needs format version 8. */
MUST_USE enum err stripe_defer_ttl(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                                   struct ttl_request ttl, uint8_t conditions);
MUST_USE enum err stripe_assign(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                                const struct assign_request *request);
/* The same within a change, applied to `entry`: the own one, or a copy. */
MUST_USE enum err own_assign(const struct stripe *s, uint32_t number, const struct own_change *change,
                             struct entry *entry, const struct assign_request *request);
/* The general path of an increment. ERR_RANGE if it would overflow. ERR_NOT_INTEGER, ERR_NOT_NUMBER: the
 * value cannot take it; this is not checked for a request that names its generation. */
MUST_USE enum err stripe_add_general(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                                     const struct add_request *request);
/* Removes this node's increments that count, except for a fraction. `subtracts` leaves them in place and adds their
 * negative instead. */
MUST_USE enum err stripe_drain_local(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                                     bool subtracts, int64_t *ret_amount);
struct collection;
/* The generation that a write to this collection, or to a key without one, starts if none lives. */
generation_id stripe_next_generation(const struct stripe *s, const struct collection *coll, struct reader_view by);
/* The generation that a write enters instead of `g`, the longest of its type in the collection; usually `g`. */
generation_id stripe_joined_generation(const struct stripe *s, const struct collection *coll, generation_id g,
                                       struct reader_view by);
/* Rule (1) for a cell that was created just now. */
generation_id stripe_first_generation(struct stripe *s, const struct cell *c, struct reader_view by);

#endif
