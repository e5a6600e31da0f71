/* SPDX-License-Identifier: Apache-2.0 */
/* effect: how a receipt relates to its counter's entries. Everything here needs the lock of the counter's stripe. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_EFFECT_H
#define QUIPU_KEYSPACE_RECEIPTS_EFFECT_H

#include "keyspace/receipts/receipts.h"
#include "keyspace/replica.h"
#include "keyspace/store/counter.h"

struct open_key;

/* An event that its meter is to remember. */
struct event_attempt {
    struct request_id id;
    decimal amount;
    uint64_t at_ms;
    bool is_dated;
    bool is_stored; /* the meter's blocks have it */
    /* Whether they have this hash; the minute counts from 1970. */
    bool (*blocks_have)(const struct open_key *o, uint64_t hash, uint32_t minute);
};

/* What the meter's receipts of the event show. */
struct event_copies {
    bool counts;          /* one stands for an event that the meter counts, */
    bool has_same_time;   /* ... which has this time */
    bool is_pending;      /* ... or has not been committed */
    bool was_cleared;     /* one above the horizon does not */
    uint64_t earliest_ms; /* of the sealed ones; UINT64_MAX without any */
};

/* --- These need the store's lock. --- */

/* Whether this node holds the increment, or held it until it was garbage-collected. `entry` is the counter's entry for
 * the log's replica, or NULL. */
bool receipt_is_in_force(const struct receipts *r, uint32_t ref, const struct entry *entry);
/* The generation of a sealed receipt's increment; 0 if a reset has cleared it or its owner has discarded it. One that
 * has only ended may yet be extended. */
generation_id receipt_generation(const struct receipts *r, uint32_t ref, struct counter_view view);
/* Whether the increment of a sealed or pending receipt is in the value. The view and the lifetime are its counter's. */
bool receipt_counts(const struct keyspace *k, uint32_t ref, struct counter_view view, const struct lifetime *l);
bool receipt_counts_in_meter(const struct open_key *o, uint32_t ref);
/* The scope of the open meter's ids, or 0 if it has no receipts. */
uint32_t meter_receipt_scope(const struct open_key *o);
/* The cell of the receipt's counter, or 0. */
uint32_t receipt_cell(const struct keyspace *k, const struct stripe *s, uint32_t ref);
/* ERR_EXISTS for a replay, ERR_ID_REUSED, or ERR_OK if the id is new. */
MUST_USE enum err receipt_look_up(const struct keyspace *k, const struct stripe *s, struct counter_name name,
                                  struct request_id id, decimal amount);

/* The receipts that could make an event a replay. Its minute is NO_MINUTE unless it is remembered or dated. */
static inline struct copy_walk copy_walk_of_event(uint32_t scope, struct request_id id, uint32_t minute, bool is_dated)
{
    return (struct copy_walk){
        .scope = scope, .id = is_dated ? twin_id(id, minute) : id, .minute = minute, .takes_untimed = true
    };
}
struct event_copies event_copies_find(const struct open_key *o, const struct event_attempt *event);

/* --- These take it. --- */

/* Call before an increment of a counter or a member, which cannot be undone, and receipt_conclude after it. Fails as
 * receipt_look_up does, or with ERR_IDS_FULL or ERR_NOMEM. */
MUST_USE enum err receipt_reserve(struct keyspace *k, const struct stripe *s, struct counter_name name,
                                  struct request_id id, decimal amount, uint32_t *ret_ref);
/* Instead of that, for an id that the meter has stored: ERR_EXISTS, or ERR_ID_REUSED while a receipt has the amount. */
MUST_USE enum err receipt_check_replay(const struct open_key *o, struct counter_name name, struct request_id id,
                                       decimal amount);
/* Whether a new receipt would be accepted. ERR_IDS_FULL, ERR_NOMEM. */
MUST_USE enum err receipt_check_room(struct keyspace *k, struct counter_name name);
/* After ERR_IDS_FULL from receipt_reserve, under the same lock of the stripe: reserves it anyway. ERR_NOMEM. */
MUST_USE enum err receipt_force(struct keyspace *k, struct counter_name name, struct request_id id, decimal amount,
                                uint32_t *ret_ref);
/* As receipt_reserve, for a budget step that has been admitted. */
MUST_USE enum err receipt_reserve_step(struct keyspace *k, const struct stripe *s, struct counter_name name,
                                       struct request_id id, decimal amount, const struct budget_step_ref *step,
                                       uint32_t *ret_ref);
/* As receipt_reserve, for the leaf of an event that its meter is to remember. An earlier attempt makes it a replay only
 * while that counts. With is_stored the meter has the event, and it always fails. */
MUST_USE enum err receipt_reserve_event(const struct open_key *o, struct counter_name name,
                                        const struct event_attempt *event, uint32_t *ret_ref);
/* The same for the witness of a replay, which has two items. ERR_EXISTS if the replay needs none, because its first
 * attempt is in the same commit. */
MUST_USE enum err receipt_reserve_witness(const struct open_key *o, struct counter_name name,
                                          const struct event_attempt *event, uint32_t ret_refs[2]);
/* Whether the meter has a witness above receipts_settled_ms. */
bool meter_has_witnesses(const struct open_key *o);
bool counter_has_receipts(const struct keyspace *k, struct counter_name name);
/* Keeps a new pending receipt if its increment was applied, and cancels it otherwise. */
void receipt_conclude(const struct keyspace *k, const struct stripe *s, struct counter_name name, uint32_t ref,
                      bool was_applied);

static inline bool keyspace_has_pending_receipts(const struct keyspace *k)
{
    return atomic_load_explicit(&k->receipts->pending, memory_order_relaxed) > 0;
}
/* A commit has sealed the batch's entries from `first` on, without unlocking the stripe since. May set seal_failed. */
void stripe_seal_receipts(const struct keyspace *k, const struct stripe *s, const struct batch *batch, uint32_t first);
/* After an abort: this incarnation writes no more receipts, and from now on only those whose entry is stored are in
 * force, as in any other log. It needs no stripe's lock. */
void receipts_close_own_log(const struct keyspace *k);

#endif
