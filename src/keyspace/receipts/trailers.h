/* SPDX-License-Identifier: Apache-2.0 */
/* trailers: what the receipt logs hold of the events that a meter is to remember (docs/internals/METERS.md).
 *
 * A receipt has no room for its event's time. So the next position of the log holds a trailer, with a hash of the id
 * and the minute. It has the form of a correction that no duplicate refers to.
 *
 *  (1) A trailer has the counter, seq, date and tag of its receipt, so it can be evaluated without the receipt.
 *  (2) It is not indexed by id. Instead, each meter lists its trailers in the order of their arrival.
 *  (3) An event with a dated id has its receipt under the twin_id, which differs in each minute. The copies of an event
 *      are the receipts with its receipt's id, and those with the twin of that id and the same minute.
 *  (4) The hash covers the start of the event's minute. Hashes of the exact time are looked up too: release 0.5.0
 *      wrote those, and so does 0.6.0 until it knows its peers' versions.
 *
 * Everything here needs the store's lock. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_TRAILERS_H
#define QUIPU_KEYSPACE_RECEIPTS_TRAILERS_H

#include "keyspace/meter/bucket.h"
#include "keyspace/receipts/receipts.h"

#define TRAILER_MARK UINT32_MAX /* in request_id.high */
#define NO_MINUTE UINT32_MAX

/* The last trailer that was visited. Unlike a reference, it stays safe when that is dropped. Zeroes: none. */
struct trailer_cursor {
    const struct receipt_log *log;
    uint64_t position;
};

struct trailer_list {
    uint32_t oldest, newest, count;
    /* The progress of this node's handovers. */
    uint32_t pass;                /* the latest that has visited the meter */
    uint64_t epoch;               /* under which the trailers ... */
    struct trailer_cursor stored; /* ... up to this one have been handed over */
};

/* Of a meter that has a trailer, a witness, or an id with several receipts. */
struct meter_receipts {
    struct buffer contested; /* struct request_id */
    struct trailer_list trailers;
    uint64_t witness_ms; /* the date of the latest witness */
};

static inline uint64_t event_hash_of(struct request_id id, uint64_t at_ms)
{
    return request_id_derive(id, at_ms % DAY_MS).low;
}

/* The minute counts from 1970. The twin of the twin is the id itself. */
static inline struct request_id twin_id(struct request_id id, uint32_t minute)
{
    return (struct request_id){ id.low ^ (minute + UINT64_C(1)) * UINT64_C(0x9e3779b97f4a7c15), id.high };
}

/* The trailer for a receipt. Its amount is 1 + the event's minute of the day. */
static inline struct receipt_data trailer_of_hash(struct receipt_data receipt, uint64_t hash, uint64_t minute)
{
    return (struct receipt_data){ .id = { hash, TRAILER_MARK },
                                  .delta = (int64_t)(minute % (DAY_MS / MINUTE_MS)) + 1,
                                  .seq = receipt.seq,
                                  .time_ms = receipt.time_ms,
                                  .tag = receipt.tag,
                                  .is_correction = true };
}

/* For a receipt of a bucket. */
static inline bool data_is_trailer(const struct receipt_data *data)
{
    return data->is_correction && data->id.high == TRAILER_MARK && data->fraction == 0 && data->delta > 0 &&
           data->delta <= (int64_t)(DAY_MS / MINUTE_MS);
}

static inline bool receipt_is_trailer(const struct receipt *x)
{
    return x->is_correction && x->is_suspect;
}

/* Of the meter that this counter or scope belongs to; NULL if there are none, or if `counter` is 0. */
static inline struct meter_receipts *meter_receipts_of(const struct receipts *r, uint32_t counter)
{
    if (counter == 0) return NULL;
    const struct receipt_counter *c = handle_item(&r->counters, counter), *scope = handle_item(&r->counters, c->scope);
    return scope->is_meter && scope->meter > 0 ? handle_item(&r->meter_receipts, scope->meter) : NULL;
}

/* Visits the receipts of rule (3). The caller sets the first group. */
struct copy_walk {
    uint32_t scope;
    struct request_id id; /* of a receipt */
    uint32_t minute;      /* with NO_MINUTE, there are no twins */
    bool takes_untimed;   /* twins without a minute are visited too */

    uint32_t ref;
    bool is_at_twins;
};

/* These four are in receipts.c. The first returns 0 after the last copy. */
uint32_t copy_walk_next(const struct receipts *r, struct copy_walk *w);
struct copy_walk copy_walk_of(const struct receipts *r, uint32_t ref); /* includes the receipt itself */
/* Of a remembered event, pending or sealed; otherwise NO_MINUTE. */
uint32_t receipt_minute(const struct receipts *r, uint32_t ref);
/* For a pending receipt whose event_ms is set. */
uint64_t receipt_pending_hash(const struct receipts *r, uint32_t ref);
/* Also in receipts.c: makes a new pending receipt that of a remembered event. After ERR_NOMEM, cancel it. */
MUST_USE enum err receipt_set_event(struct receipts *r, uint32_t ref, uint64_t hashed_ms, bool is_dated);

void trailer_link(struct receipts *r, struct trailer_list *list, uint32_t ref);
void trailer_unlink(struct receipts *r, struct trailer_list *list, uint32_t ref);

/* Calls back with each pending receipt of the scope that will get a trailer. */
void pending_events_visit(const struct receipts *r, uint32_t scope, void (*visit)(void *context, uint32_t ref),
                          void *context);
/* A meter with trailers whose `pass` differs, in this chain of receipts.by_name; NULL if there is none. */
struct trailer_list *trailers_find_unvisited(const struct receipts *r, uint32_t chain, uint32_t pass);

#endif
