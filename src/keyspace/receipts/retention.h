/* SPDX-License-Identifier: Apache-2.0 */
/* retention: when receipts are dropped (docs/internals/IDS.md). These functions need the store's lock. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_RETENTION_H
#define QUIPU_KEYSPACE_RECEIPTS_RETENTION_H

#include "keyspace/receipts/receipts.h"

void receipts_raise_horizon(struct receipts *r, uint64_t horizon_ms);
/* The floor of the removal of a member that was last heard at about this time (removals.h). */
uint64_t receipts_choose_floor(const struct receipts *r, uint64_t contact_ms);
bool receipts_have_expired(const struct receipts *r, uint64_t time_ms, uint64_t now_ms);
/* Drops one chunk of expired or obsolete receipts. False if there is none. */
bool receipts_expire(struct receipts *r, uint64_t now_ms);
/* Drops some of the receipts that are kept only for forgotten members (removals.h). False if there are none. */
bool receipts_drop_spare(struct receipts *r);
/* An estimate of the memory that dormant receipts take, apart from kept ones and those of steps. */
uint64_t receipts_dormant_bytes(const struct receipts *r);
/* At the memory limit, drops those that are spare. Then abandons or keeps the receipts of steps, and others that are
 * older than the window. False if that frees too little. */
bool receipts_make_room(struct receipts *r, uint64_t now_ms);
/* Abandons one chunk of steps from after the first window of an outage. False if there is none. */
bool receipts_abandon_late_steps(struct receipts *r, uint64_t now_ms);
/* Call when a peer's step receipts or dormant receipts of this date have arrived. */
void receipts_note_arrival(struct receipts *r, uint64_t time_ms, uint64_t now_ms);
/* Call during recovery and after it. The node may have stopped while it compared a forgotten member's receipts. */
void receipts_note_recovery(struct receipts *r, uint64_t now_ms);

/* The memory of the kept receipts that exceed the limit for ids, and so must fit beside the keys. */
static inline uint64_t receipts_kept_excess_bytes(const struct receipts *r)
{
    return lesser(r->stats.bytes - lesser(r->stats.bytes, r->stats.bytes_max), r->kept_bytes);
}

/* Whether a receipt of this date could have a copy that is still to be corrected. */
static inline bool receipts_may_have_copies(const struct receipts *r, uint64_t time_ms)
{
    return time_ms > 0 && time_ms + r->window_ms > r->horizon_ms;
}

/* The dates of the log's abandoned steps, for as long as they matter. */
static inline struct time_range log_abandoned_range(const struct receipts *r, const struct receipt_log *log)
{
    return receipts_may_have_copies(r, log->steps.abandoned.to_ms) ? log->steps.abandoned : (struct time_range){ 0 };
}

#endif
