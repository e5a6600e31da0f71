/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/timeline.h"

#define HOLDS_MAX 128u /* each takes a read of the budget */

struct hold_ends {
    int64_t ms[HOLDS_MAX]; /* distinct, and the latest first */
    uint32_t count;
};

static void note_end(void *context, struct member_value hold)
{
    struct hold_ends *ends = context;
    const int64_t end_ms = (int64_t)hold.score;
    if (ends->count == 0 || ends->ms[ends->count - 1] != end_ms) ends->ms[ends->count++] = end_ms;
}

static decimal sum_events(const struct buffer *list)
{
    const struct credit_event *events = (const void *)list->ptr;
    decimal sum = 0;
    for (size_t i = 0; i < list->len / sizeof *events; i++) sum += events[i].change;
    return sum;
}

/* Adds the events that a read has found from from_ms on. The rest of its difference has lapsed with the holds that
 * expired at that time. False if that is a gain, which only another writer can have caused. */
static bool extend(struct buffer *timeline, const struct buffer *found, int64_t from_ms)
{
    struct credits sink = { .events = timeline };
    const struct credit_event *events = (const void *)found->ptr;
    for (size_t i = 0; i < found->len / sizeof *events; i++) {
        if (from_ms == 0 || (events[i].at_ms >= from_ms && events[i].kind != EVENT_CARRIED_EXPIRY))
            credits_add_event(&sink, events[i]);
    }
    const decimal lapse = sum_events(found) - sum_events(timeline);
    credits_add_event(&sink, (struct credit_event){ EVENT_CARRIED_EXPIRY, from_ms, .change = lapse });
    return lapse <= 0;
}

/* A run of its own keeps the read from changing the caller's. */
static bool extend_until(struct buffer *timeline, const struct balance *b, int64_t from_ms, int64_t until_ms)
{
    const struct budget_run *r = b->run;
    struct budget_call call = { .step = r->call->step, .level = r->call->level };
    struct budget_run run = { .context = r->context,
                              .call = &call,
                              .now_ms = until_ms - 1,
                              .has_all_locks = r->has_all_locks,
                              .ledger = r->ledger };
    struct balance earlier;
    balance_open(&earlier, &run, b->name);
    const bool is_extended = run.err == ERR_OK && extend(timeline, &earlier.terms.events, from_ms);
    balance_close(&earlier);
    buffer_release(&run.text);
    return is_extended;
}

void timeline_follow_holds(struct balance *b)
{
    struct budget_run *r = b->run;
    if (b->terms.events.len == 0 || balance_open_holds(b) == b->holds_count) return;
    const struct credit_event *first = (const void *)b->terms.events.ptr;
    const struct sorted_range expired = { RANGE_BY_SCORE,
                                          .low.score = b->terms.had_carry_overs ? 1 : (double)first->at_ms,
                                          .high.score = (double)r->now_ms,
                                          .is_reversed = true,
                                          .is_limited = true,
                                          .limit = HOLDS_MAX };
    struct hold_ends ends = { 0 };
    run_visit(r, run_key(r, b->name, PART_ENTRIES), &expired, note_end, &ends);

    struct buffer timeline = { 0 };
    int64_t from_ms = 0;
    bool is_whole = true;
    for (uint32_t i = ends.count; is_whole && i-- > 0; from_ms = ends.ms[i])
        is_whole = extend_until(&timeline, b, from_ms, ends.ms[i]);
    if (is_whole && extend(&timeline, &b->terms.events, from_ms) && run_note(r, buffer_end(&timeline))) {
        buffer_clear(&b->terms.events);
        buffer_move(&b->terms.events, &timeline);
        (void)run_note(r, buffer_end(&b->terms.events));
    }
    buffer_release(&timeline);
}
