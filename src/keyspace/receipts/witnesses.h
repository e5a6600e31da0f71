/* SPDX-License-Identifier: Apache-2.0 */
/* witnesses: how the receipt logs hold a replay that a node answered without a lease (docs/internals/METERS.md).
 *
 * A witness belongs to an increment of 0, which shows whether a deletion has seen it. It takes two positions: a receipt
 * with the event's amount and its id, masked by a nonce, and then a correction with the nonce and the event's time.
 * Their ids are unique, so no lookup finds them. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_WITNESSES_H
#define QUIPU_KEYSPACE_RECEIPTS_WITNESSES_H

#include "keyspace/meter/bucket.h"
#include "keyspace/receipts/receipts.h"

#define WITNESS_MARK (UINT32_MAX - 1)       /* in request_id.high of the second item, */
#define DATED_WITNESS_MARK (UINT32_MAX - 2) /* ... or this for a dated id, */
#define WITNESS_ZERO_BITS UINT64_C(0xffff)  /* ... and these bits of request_id.low are 0 */

struct witness {
    struct request_id id;
    decimal amount;
    uint64_t at_ms;
    bool has_other_time; /* the meter had the id with another time, so only a receipt could recognize it */
    bool is_dated;
};

/* For a receipt of a bucket. The amount is 1 + the event's time of day, negated with has_other_time. */
static inline bool data_ends_witness(const struct receipt_data *data)
{
    const bool is_marked = data->id.high == WITNESS_MARK || data->id.high == DATED_WITNESS_MARK;
    return data->is_correction && is_marked && (data->id.low & WITNESS_ZERO_BITS) == 0 && data->fraction == 0 &&
           data->delta != 0 && data->delta >= -(int64_t)DAY_MS && data->delta <= (int64_t)DAY_MS;
}

/* These need the store's lock. */

/* False unless the receipt is the first item of a sealed witness. */
bool witness_read(const struct receipts *r, uint32_t ref, struct witness *ret_witness);
/* Like receipts_add_pending. Conclude the two items in this order. */
MUST_USE enum err witness_add_pending(struct receipts *r, struct counter_name name, const struct witness *witness,
                                      uint32_t ret_refs[2]);

struct witness_state {
    bool is_missing;      /* the meter ought to count the event, and does not */
    bool is_pending;      /* it counts by an increment that has not been committed */
    uint64_t earliest_ms; /* of the event's receipts; UINT64_MAX without any */
};

/* How the layer above examines a meter, which is locked. Only `examine` runs under the store's lock. */
struct open_key;
struct witness_hooks {
    struct witness_state (*examine)(const struct open_key *o, const struct witness *witness);
    enum err (*restore)(struct open_key *o, const struct witness *witness);
};

#endif
