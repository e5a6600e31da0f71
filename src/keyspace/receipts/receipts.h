/* SPDX-License-Identifier: Apache-2.0 */
/* receipts: the record of increments that had an id (docs/internals/IDS.md).
 *
 * A receipt is pending until a commit seals its counter's entry. It then gets that entry's seq and the next position in
 * the log of the incarnation that wrote it. Every node has a copy of every log. If two nodes have counted the same id,
 * the later increment is a duplicate, which a correction subtracts (duplicates.h). The store only notes the *suspects*.
 *
 * Each of these layers uses only those before it: the items and their encodings (receipt_data.h, trailers.h,
 * witnesses.h), the memory layout (layout.h), the counters (counters.h), the lists of events (event_list.h), this
 * store, and meter_receipts.h.
 *
 *  (1) A position in a log is never reused, so logs cannot diverge. A copy has gaps where receipts were dropped.
 *  (2) A receipt can exist without its increment, which may be in transit or lost in a crash. It is only used while it
 *      is in force: see receipt_is_in_force in effect.h.
 *  (3) A receipt's *date* is the time of its commit. Receipts up to the *horizon* have expired and are dropped. A
 *      correction is dated no earlier than its duplicate. So for a duplicate above every member's horizon, no
 *      correction has been forgotten.
 *  (4) At --id-memory, a node *abandons* receipts: it drops them before the horizon has passed them (retention.h).
 *      Receipts of meters are not abandoned, because an invoice depends on finding every duplicate. Their chunks are
 *      *kept* instead, and count against --max-memory. So do receipts with a trailer (trailers.h), from the start.
 *      The receipts of strict budget steps follow the rules of step_log.h instead.
 *
 * One lock guards the store. It may be taken while a stripe is locked, but not the reverse. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_RECEIPTS_H
#define QUIPU_KEYSPACE_RECEIPTS_RECEIPTS_H

#include "crdt/decimal.h"
#include "keyspace/receipts/counters.h"
#include "keyspace/receipts/trailers.h"

struct receipts *receipts_new(uint64_t secret); /* NULL without memory */
void receipts_free(struct receipts *r);         /* accepts NULL */
struct receipts *keyspace_receipts(const struct keyspace *k);

/* --- The rest needs the lock. --- */

struct receipt_data receipt_read(const struct receipts *r, uint32_t ref); /* seq and time only if it is not pending */
decimal receipt_amount(const struct receipts *r, uint32_t ref);
struct bytes receipt_name(const struct receipts *r, uint32_t ref);
/* The order in which receipts of one id win, equal on all nodes. Neither may be pending. */
bool receipt_precedes(const struct receipts *r, uint32_t ref, uint32_t other);

/* These return 0 if there is none. */
uint32_t receipts_first(const struct receipts *r, uint32_t scope, struct request_id id); /* or a counter in it */
uint32_t receipts_next(const struct receipts *r, uint32_t ref); /* with the same scope and id */
uint32_t log_seek(const struct receipts *r, const struct receipt_log *log, uint64_t position); /* at or after it */
uint32_t log_find(const struct receipts *r, const struct receipt_log *log, uint64_t position); /* at it */
uint32_t receipt_trailer(const struct receipts *r, uint32_t ref);                              /* of a sealed one */

/* For the ref that receipt_trailer returns. */
struct trailer trailer_at(const struct receipts *r, uint32_t ref);
/* Of a remembered event, pending or sealed, from 1970; otherwise NO_MINUTE. */
uint32_t receipt_minute(const struct receipts *r, uint32_t ref);
/* The trailer that a pending receipt with has_event will get. */
struct trailer receipt_pending_trailer(const struct receipts *r, uint32_t ref);

/* Visits the copies of an event: the receipts with its receipt's id, and those with the twin of that id and the same
 * minute. The caller sets the first group. */
struct copy_walk {
    uint32_t scope;
    struct request_id id; /* of a receipt */
    uint32_t minute;      /* with NO_MINUTE, there are no twins */
    bool takes_untimed;   /* twins without a minute are visited too */

    uint32_t ref;
    bool is_at_twins;
};

struct copy_walk copy_walk_of(const struct receipts *r, uint32_t ref);  /* includes the receipt itself */
uint32_t copy_walk_next(const struct receipts *r, struct copy_walk *w); /* 0 after the last copy */

/* The *contested* request_ids of a meter's scope: those with a suspect, or with a pending receipt that has a copy.
 * Valid until the store changes. */
struct bytes receipts_contested(struct receipts *r, uint32_t scope);
/* The struct suspects of any other counter, whose receipts have not been dropped. The caller may remove some. NULL
 * if there has been none. */
struct buffer *receipts_suspects_of(struct receipts *r, uint32_t counter);

/* These four also need the lock of the counter's stripe. */
MUST_USE enum err receipts_add_pending(struct receipts *r, struct counter_name name, const struct receipt_data *data,
                                       uint32_t *ret_ref);
/* Makes a new pending receipt that of a remembered event in this minute, from 1970. After ERR_NOMEM, cancel it. */
MUST_USE enum err receipt_set_event(struct receipts *r, uint32_t ref, uint32_t minute, bool is_dated);
void receipts_cancel_pending(struct receipts *r, uint32_t ref); /* the counter's newest pending receipt */
MUST_USE enum err receipts_seal_pending(struct receipts *r, uint32_t ref, uint64_t seq, uint64_t now_ms); /* likewise */

/* Finds or creates a log. ERR_NOMEM, ERR_TOO_LONG. */
MUST_USE enum err receipts_log(struct receipts *r, const struct id128 *writer, uint64_t incarnation_id,
                               enum log_kind kind, struct receipt_log **ret_log);
/* Adds a receipt at log->end. */
MUST_USE enum err log_append(struct receipts *r, struct receipt_log *log, struct counter_name name,
                             const struct receipt_data *data);
struct receipt_chunk *log_chunk(const struct receipts *r, const struct receipt_log *log, uint32_t index);
void log_drop_chunk(struct receipts *r, struct receipt_log *log, uint32_t index);
/* Rule (4), for a chunk that is not kept yet. False if it may be abandoned. */
bool receipts_keep_chunk(struct receipts *r, struct receipt_chunk *chunk);

/* The rules of step_log.h, which calls a receipt contested if it may have a copy. The record is NULL unless the receipt
 * is that of a step below strict. */
bool receipt_is_contested(const struct receipts *r, uint32_t ref);
bool receipt_is_obsolete(const struct receipts *r, uint32_t ref);
struct record_ref *receipt_record(const struct receipts *r, uint32_t ref);
struct budget_step_ref receipt_step(const struct receipts *r, uint32_t ref); /* of that record, without spent_hash */
MUST_USE enum err receipt_note_strict_copy(struct receipts *r, uint32_t ref);

#endif
