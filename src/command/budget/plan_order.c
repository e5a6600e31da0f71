/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/plan_order.h"

#include "command/budget/plan_versions.h"

struct plan_order plan_order_load(const struct terms *t)
{
    return plan_versions_read(t).result.order;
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

static void add_call(struct plan_order *o, int64_t as_of_ms, int64_t digest)
{
    if (as_of_ms > o->as_of_ms) o->calls_count = 0;
    if (o->calls_count == PLAN_ORDER_CALLS_MAX) memmove(o->calls, o->calls + 1, --o->calls_count * sizeof *o->calls);
    o->calls[o->calls_count++] = digest;
    o->as_of_ms = as_of_ms;
}

/* --- Restarts --- */

/* Counts the restart and the scheduled change that have begun since the state was stored. */
static void advance(struct plan_order *o, const struct terms *t)
{
    const int64_t now_ms = later_ms(t->run->now_ms, t->credits.period_start_ms);
    if (o->restart_ms > now_ms) o->restart_ms = 0; /* it began by a clock that was ahead */
    plan_order_advance(o, now_ms);
    if (o->restart_ms > 0 && t->plan.stage == PLAN_SWITCHED) o->restart_ms = later_ms(o->restart_ms, t->plan.switch_ms);
}

static int64_t latest_restart_ms(struct plan_order o, const struct terms *t)
{
    advance(&o, t);
    return o.restart_ms;
}

static bool is_ahead(const struct plan_change *c, const struct terms *t)
{
    return c->start_ms > later_ms(c->now_ms, t->credits.period_start_ms);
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
        o->restart_ms = later_ms(o->restart_ms, c->start_ms);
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

/* An import leaves the provider's events alone, so it ranks like the call before it. */
static void store(struct terms *t, const struct plan_change *c, const struct plan_order *o)
{
    struct plan_stamp *stamp = &t->stamp;
    stamp->changed_ms = later_ms(t->run->now_ms, stamp->changed_ms + 1);
    if (c->as_of_ms > 0)
        stamp->ordering = ORDERED_BY_AS_OF;
    else if (!c->is_import)
        stamp->ordering = c->start_kind == START_RESTART ? ORDERED_BY_START : ORDERED_BY_ARRIVAL;
    stamp->period_base = t->credits.period_base;
    t->have_changed = true;
    plan_versions_store(t, o);
}

/* The stamp's period may have ended. Release 0.9.0 stores no stamp, and begins a period with each new restart. */
static struct period_start current_start(const struct terms *t, const struct plan_order *o)
{
    const int64_t ms = t->credits.period_start_ms;
    if (t->stamp.exists && t->stamp.start.ms == ms) return t->stamp.start;
    const bool has_restarted = !t->stamp.exists && o->restart_ms == ms && t->plan.stage != PLAN_SWITCHED;
    return (struct period_start){ ms, ms, has_restarted ? CAUSE_CALL : CAUSE_RENEWAL };
}

void plan_order_apply(struct balance *b, struct plan_change *c)
{
    struct terms *t = &b->terms;
    struct budget_call *call = b->run->call;
    const struct plan_order stored = plan_order_load(t);
    struct plan_order o = stored;
    const int64_t digest = digest_of(b->run, c);
    call->is_outdated = c->as_of_ms > 0 && c->as_of_ms < o.as_of_ms;
    call->is_replayed = c->as_of_ms > 0 && c->as_of_ms == o.as_of_ms && plan_order_has_call(&o, digest);
    if (call->is_outdated || call->is_replayed) return;
    const struct period_start start = c->period = current_start(t, &o);
    c->latest_restart_ms = latest_restart_ms(o, t);
    if (!plan_change_is_latest(t, c) && plan_change_resolve(t, c)) call->is_outdated = !change_plan(b, c, &o);
    if (call->is_outdated) return;
    if (c->as_of_ms > 0) add_call(&o, c->as_of_ms, digest);
    const bool has_new_order =
        c->as_of_ms > 0 || o.restart_ms != stored.restart_ms || o.next_restart_ms != stored.next_restart_ms;
    if (b->run->err != ERR_OK || !(has_new_order || b->has_new_plan || c->period.cause != start.cause)) return;
    o.exists |= has_new_order;
    t->stamp.start = c->period;
    store(t, c, &o);
}
