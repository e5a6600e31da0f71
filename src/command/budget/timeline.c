/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/timeline.h"

#include "command/budget/carried_holds.h"
#include "command/budget/hold_sums.h"
#include "command/budget/plan.h"

#define HOLDS_MAX 128u /* each may add a row to the step's commit */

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

/* The earliest end of a hold that may have kept credit since the terms were stored. */
static int64_t first_relevant_ms(const struct balance *b, struct bytes stored_carried)
{
    if (!b->terms.had_carry_overs) return ((const struct credit_event *)(const void *)b->terms.events.ptr)->at_ms;
    struct carried stored = { 0 };
    const bool is_valid = carried_decode(stored_carried, &stored);
    buffer_release(&stored.items);
    return is_valid ? stored.counted_ms + 1 : b->run->now_ms;
}

static void advance(struct terms *t, int64_t ms, decimal lasting)
{
    t->run->now_ms = ms;
    plan_advance(t, lasting);
}

/* Ends the credits that are due before this time, and then the holds that expire at it. */
static void expire_holds(struct terms *t, int64_t end_ms, decimal lasting)
{
    advance(t, end_ms - 1, lasting);
    const decimal before = credits_balance(&t->credits, lasting);
    carried_holds_expire(t, end_ms, lasting);
    const decimal change = credits_balance(&t->credits, lasting) - before;
    credits_add_event(&t->credits, (struct credit_event){ EVENT_CARRIED_EXPIRY, end_ms, .change = change });
}

/* Loads the terms as they were before the first of these holds expired, and moves them to the present. A run of its
 * own keeps that from changing the caller's. */
static void replay(struct balance *b, struct bytes stored_terms, const struct hold_ends *ends)
{
    struct budget_run *r = b->run;
    const int64_t first_ms = ends->ms[ends->count - 1];
    const decimal lasting = balance_lasting_credit(b);
    const uint32_t first_open = b->holds_count - balance_open_holds(b);
    const uint32_t expired =
        run_count_scores(r, run_key(r, b->name, PART_ENTRIES), (double)first_ms, (double)r->now_ms, NULL);
    const decimal held = b->held + hold_sums_valid_total(r, b->name, first_open - expired, expired);

    struct budget_call call = { .step = r->call->step, .level = r->call->level };
    struct budget_run run = { .context = r->context,
                              .call = &call,
                              .now_ms = first_ms - 1,
                              .has_all_locks = r->has_all_locks,
                              .ledger = r->ledger };
    /* Loading replaces the copied credits, except for what the balance has passed to them. */
    struct terms t = { .run = &run, .name = b->name, .credits = b->terms.credits };
    REQUIRE(stored_terms.ptr);
    terms_load(&t, stored_terms, b->terms.credits.spent, lasting, held);
    t.credits.events = &t.events;
    for (uint32_t i = ends->count; run.err == ERR_OK && i-- > 0;) expire_holds(&t, ends->ms[i], lasting);
    if (run.err == ERR_OK) advance(&t, r->now_ms, lasting);

    /* Only another writer can have caused a difference. A loss counts as credit that has lapsed. */
    const decimal difference = sum_events(&b->terms.events) - sum_events(&t.events);
    credits_add_event(&t.credits, (struct credit_event){ EVENT_CARRIED_EXPIRY, ends->ms[0], .change = difference });
    if (run.err == ERR_OK && difference <= 0 && run_note(r, buffer_end(&t.events))) {
        buffer_clear(&b->terms.events);
        buffer_move(&b->terms.events, &t.events);
        (void)run_note(r, buffer_end(&b->terms.events));
    }
    terms_close(&t);
    buffer_release(&run.text);
}

void timeline_follow_holds(struct balance *b)
{
    struct budget_run *r = b->run;
    if (b->terms.events.len == 0 || balance_open_holds(b) == b->holds_count) return;
    enum { TERMS, CARRIED, FIELDS };
    struct field fields[FIELDS] = { FIELD("terms"), FIELD("carried") };
    struct buffer text = { 0 };
    (void)run_read_fields(r, run_key(r, b->name, PART_SUMS), fields, FIELDS, &text);
    const struct sorted_range latest = { RANGE_BY_SCORE,
                                         .low.score = (double)first_relevant_ms(b, fields[CARRIED].text),
                                         .high.score = (double)r->now_ms,
                                         .is_reversed = true,
                                         .is_limited = true,
                                         .limit = HOLDS_MAX };
    struct hold_ends ends = { 0 };
    run_visit(r, run_key(r, b->name, PART_ENTRIES), &latest, note_end, &ends);
    if (r->err == ERR_OK && ends.count > 0) replay(b, fields[TERMS].text, &ends);
    buffer_release(&text);
}
