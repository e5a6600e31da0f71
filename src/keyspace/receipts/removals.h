/* SPDX-License-Identifier: Apache-2.0 */
/* removals: keeps receipts for forgotten members, which may return with duplicates (docs/internals/IDS.md).
 *
 * A removal has a floor: the date after which its member may have missed receipts.
 *
 *  (1) The horizon stays at the lowest floor until that is a week old. The corrector raises dormant_ms instead, and the
 *      receipts up to that date are dormant. No step receipt above a floor becomes obsolete.
 *  (2) A dormant receipt has lapsed: its id may be used again, and that use is no duplicate. The exception is a use
 *      by a forgotten member that has missed the receipt. The receipt of an untimed event lapses only after a day.
 *  (3) What only (1) keeps never causes a refusal. It is dropped as soon as all receipts together reach the limit. The
 *      removals record that, so that a member can tell when it returns (late_return.h).
 *  (4) A correction is still dropped only at or below the horizon.
 *
 * The members merge this state by union, with the latest dormant_ms and the earliest drops. The functions need the
 * store's lock. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_REMOVALS_H
#define QUIPU_KEYSPACE_RECEIPTS_REMOVALS_H

#include "keyspace/receipts/step_log.h"

#define REMOVALS_MAX 128u /* a further one displaces the oldest */
#define REMOVAL_KEPT_MS (7 * UINT64_C(86400000))

struct id128;
struct receipts;

struct removal {
    uint64_t floor_ms;
    uint64_t writer;    /* removal_writer of the member's last known replica ID */
    uint64_t name_hash; /* by which the member finds its removal, since it may have changed that ID */
    /* The earliest date above the floor of an event's or a step's receipt that a node has dropped; 0: none. */
    uint64_t dropped_ms[LOG_KINDS];
};

struct removals {
    uint64_t kept_ms; /* REMOVAL_KEPT_MS, except in tests */
    uint64_t dormant_ms;
    uint32_t count;
    struct removal items[REMOVALS_MAX]; /* by floor */
};

/* Receipts up to this date need no more work, unless a forgotten member has written or missed them. */
uint64_t receipts_settled_ms(const struct receipts *r);

uint64_t removal_writer(const struct id128 *replica);
/* These two return whether the state has changed. */
bool removals_add(struct receipts *r, struct removal removal);
bool removals_raise_dormant(struct receipts *r, uint64_t dormant_ms);
/* Rule (3), for receipts of these dates. */
void removals_note_drop(struct removals *removals, enum log_kind kind, struct time_range dates);
/* The member's latest removal, or NULL. */
const struct removal *removals_find(const struct removals *removals, uint64_t name_hash);
/* Call after the horizon has risen. */
void removals_prune(struct receipts *r);
/* Rule (1), for the horizon that the corrector would choose without removals. */
uint64_t removals_limit_horizon(const struct receipts *r, uint64_t horizon_ms);

/* Whether any forgotten member may have missed a receipt of this date. */
static inline bool removals_cover(const struct removals *removals, uint64_t date_ms)
{
    return removals->count > 0 && date_ms > removals->items[0].floor_ms;
}
/* The same for one member. */
bool removals_cover_writer(const struct removals *removals, const struct id128 *writer, uint64_t date_ms);
/* The latest floor below a date that is covered. */
uint64_t removals_floor_before(const struct removals *removals, uint64_t date_ms);
/* The earliest floor above the date, or UINT64_MAX. */
uint64_t removals_floor_after(const struct removals *removals, uint64_t date_ms);

#endif
