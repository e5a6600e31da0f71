/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/plan_order.h"

#define ORDER_FIELD "plan_order"

/* --- Storage --- */

struct plan_order plan_order_load(const struct terms *t)
{
    struct buffer text = { 0 };
    struct field field = FIELD(ORDER_FIELD);
    struct plan_order o = { 0 };
    (void)run_read_fields(t->run, run_key(t->run, t->name, PART_SUMS), &field, 1, &text);
    const bool is_stored = word_take_time(&field.text, &o.restart_ms) &&
                           word_take_time(&field.text, &o.next_restart_ms) && word_take_time(&field.text, &o.as_of_ms);
    while (o.calls_count < PLAN_ORDER_CALLS_MAX && word_take_integer(&field.text, &o.calls[o.calls_count]))
        o.calls_count++;
    buffer_release(&text);
    return is_stored ? o : (struct plan_order){ 0 };
}

static void store(struct terms *t, const struct plan_order *o)
{
    struct buffer *text = run_text(t->run);
    word_add_integer(text, o->restart_ms);
    word_add_integer(text, o->next_restart_ms);
    word_add_integer(text, o->as_of_ms);
    for (uint32_t i = 0; i < o->calls_count; i++) word_add_integer(text, o->calls[i]);
    run_write_field(t->run, run_key(t->run, t->name, PART_SUMS), bytes_of_text(ORDER_FIELD), 0);
}

/* --- Calls with `as_of` --- */

/* Of the change as the client sent it. */
static int64_t digest_of(struct budget_run *r, const struct plan_change *c)
{
    struct buffer *text = run_text(r);
    allowance_encode(&c->allowance, text);
    word_add_integer(text, c->start_kind);
    return run_note(r, buffer_end(text)) ? (int64_t)(request_id_of(buffer_view(text)).low >> 16) : 0;
}

static bool has_call(const struct plan_order *o, int64_t digest)
{
    for (uint32_t i = 0; i < o->calls_count; i++) {
        if (o->calls[i] == digest) return true;
    }
    return false;
}

static void add_call(struct plan_order *o, int64_t as_of_ms, int64_t digest)
{
    if (as_of_ms > o->as_of_ms) o->calls_count = 0;
    if (o->calls_count == PLAN_ORDER_CALLS_MAX) memmove(o->calls, o->calls + 1, --o->calls_count * sizeof *o->calls);
    o->calls[o->calls_count++] = digest;
    o->as_of_ms = as_of_ms;
}

/* --- Restarts --- */

static int64_t later(int64_t a_ms, int64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

/* Counts the restart and the scheduled change that have begun since the state was stored. */
static void advance(struct plan_order *o, const struct terms *t)
{
    const int64_t now_ms = later(t->run->now_ms, t->credits.period_start_ms);
    if (o->restart_ms > now_ms) o->restart_ms = 0; /* it began by a clock that was ahead */
    if (o->next_restart_ms <= now_ms) {
        o->restart_ms = later(o->restart_ms, o->next_restart_ms);
        o->next_restart_ms = 0;
    }
    if (o->restart_ms > 0 && t->plan.stage == PLAN_SWITCHED) o->restart_ms = later(o->restart_ms, t->plan.switch_ms);
}

static bool is_ahead(const struct plan_change *c, const struct terms *t)
{
    return c->start_ms > later(c->now_ms, t->credits.period_start_ms);
}

/* Rule (2). False if the restart is outdated. */
static bool order_by_start(const struct plan_order *o, const struct terms *t, struct plan_change *c)
{
    if (c->start_ms < (is_ahead(c, t) ? o->next_restart_ms : o->restart_ms)) return false;
    const bool is_repeated = t->credits.period_start_ms > 0 && !plan_change_begins_period(t, c);
    c->keeps_scheduled = !is_ahead(c, t) && (is_repeated || c->start_ms < o->next_restart_ms);
    return true;
}

static void add_restart(struct plan_order *o, const struct terms *t, const struct plan_change *c)
{
    if (!c->keeps_scheduled) o->next_restart_ms = 0;
    if (c->start_kind != START_RESTART) return;
    if (is_ahead(c, t))
        o->next_restart_ms = c->start_ms;
    else if (c->as_of_ms > o->as_of_ms) /* the provider may have withdrawn a change that has taken effect here */
        o->restart_ms = c->start_ms;
    else
        o->restart_ms = later(o->restart_ms, c->start_ms);
}

/* --- Applying --- */

/* For a resolved change. False if it is outdated. */
static bool change_plan(struct balance *b, struct plan_change *c, struct plan_order *o)
{
    struct terms *t = &b->terms;
    advance(o, t);
    c->is_new_restart = c->start_ms > o->restart_ms;
    const bool is_unordered = c->start_kind == START_RESTART && c->as_of_ms <= o->as_of_ms;
    if (is_unordered && !order_by_start(o, t, c)) return false;
    add_restart(o, t, c);
    plan_change_apply(b, c);
    return true;
}

void plan_order_apply(struct balance *b, struct plan_change *c)
{
    struct terms *t = &b->terms;
    struct budget_call *call = b->run->call;
    const struct plan_order stored = plan_order_load(t);
    struct plan_order o = stored;
    const int64_t digest = digest_of(b->run, c);
    call->is_outdated = c->as_of_ms > 0 && c->as_of_ms < o.as_of_ms;
    call->is_replayed = c->as_of_ms > 0 && c->as_of_ms == o.as_of_ms && has_call(&o, digest);
    if (call->is_outdated || call->is_replayed) return;
    if (!plan_change_is_latest(t, c) && plan_change_resolve(t, c)) call->is_outdated = !change_plan(b, c, &o);
    if (call->is_outdated) return;
    if (c->as_of_ms > 0) add_call(&o, c->as_of_ms, digest);
    if (c->as_of_ms > 0 || o.restart_ms != stored.restart_ms || o.next_restart_ms != stored.next_restart_ms)
        store(t, &o);
}
