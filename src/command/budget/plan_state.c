/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/plan_state.h"

#include "command/budget/words.h"

#define KEPT_CYCLE_WORD "renewal"
#define STAMP_WORD "changed"

static const char *const stage_names[] = { [PLAN_SCHEDULED] = "next", [PLAN_SWITCHED] = "previous" };

/* Consumes the next word only if it is this one. */
static bool take_keyword(struct bytes *text, const char *keyword)
{
    struct bytes rest = *text;
    if (!bytes_equal(word_take(&rest), bytes_of_text(keyword))) return false;
    *text = rest;
    return true;
}

/* --- The allowance --- */

static void encode_stamp(const struct plan_stamp *s, struct buffer *out)
{
    const int64_t integers[] = { s->changed_ms,       s->ordering,    s->start.ms,
                                 s->start.renewal_ms, s->start.cause, s->version };
    word_add(out, bytes_of_text(STAMP_WORD));
    for (size_t i = 0; i < sizeof integers / sizeof *integers; i++) word_add_integer(out, integers[i]);
    word_add_amount(out, s->period_base);
}

static struct plan_stamp take_stamp(struct bytes *text)
{
    struct plan_stamp s = { .exists = true };
    int64_t ordering, cause;
    const bool is_valid = take_keyword(text, STAMP_WORD) && word_take_time(text, &s.changed_ms) &&
                          word_take_integer(text, &ordering) && ordering >= 0 && ordering < ORDERINGS &&
                          word_take_time(text, &s.start.ms) && word_take_time(text, &s.start.renewal_ms) &&
                          word_take_integer(text, &cause) && cause >= 0 && cause < CAUSES &&
                          word_take_integer(text, &s.version) && word_take_amount(text, &s.period_base);
    if (!is_valid) return (struct plan_stamp){ 0 };
    s.ordering = (enum plan_ordering)ordering;
    s.start.cause = (enum period_cause)cause;
    return s;
}

static struct plan take_plan(struct bytes *text)
{
    struct plan p = { 0 };
    if (take_keyword(text, stage_names[PLAN_SCHEDULED]))
        p.stage = PLAN_SCHEDULED;
    else if (take_keyword(text, stage_names[PLAN_SWITCHED]))
        p.stage = PLAN_SWITCHED;
    if (p.stage == PLAN_STEADY || !word_take_time(text, &p.switch_ms) || !allowance_decode(text, &p.other) ||
        p.other.period == PERIOD_NONE)
        return (struct plan){ 0 };
    p.keeps_cycle = take_keyword(text, KEPT_CYCLE_WORD);
    p.stored_stage = p.stage;
    return p;
}

void plan_state_encode(const struct plan_state *s, struct buffer *out)
{
    allowance_encode(&s->allowance, out);
    if (s->plan.stage != PLAN_STEADY) {
        word_add(out, bytes_of_text(stage_names[s->plan.stage]));
        word_add_integer(out, s->plan.switch_ms);
        allowance_encode(&s->plan.other, out);
        if (s->plan.keeps_cycle) word_add(out, bytes_of_text(KEPT_CYCLE_WORD));
    }
    encode_stamp(&s->stamp, out);
}

bool plan_state_decode(struct bytes *text, struct plan_state *ret_state)
{
    struct allowance a;
    if (!allowance_decode(text, &a) || a.period == PERIOD_NONE) return false;
    ret_state->allowance = a;
    ret_state->plan = take_plan(text);
    ret_state->stamp = take_stamp(text);
    return true;
}

/* --- The order --- */

void plan_order_encode(const struct plan_order *o, struct buffer *out)
{
    word_add_integer(out, o->restart_ms);
    word_add_integer(out, o->next_restart_ms);
    word_add_integer(out, o->as_of_ms);
    for (uint32_t i = 0; i < o->calls_count; i++) word_add_integer(out, o->calls[i]);
}

struct plan_order plan_order_decode(struct bytes text)
{
    struct plan_order o = { 0 };
    o.exists = word_take_time(&text, &o.restart_ms) && word_take_time(&text, &o.next_restart_ms) &&
               word_take_time(&text, &o.as_of_ms);
    while (o.calls_count < PLAN_ORDER_CALLS_MAX && word_take_integer(&text, &o.calls[o.calls_count])) o.calls_count++;
    return o.exists ? o : (struct plan_order){ 0 };
}

bool plan_order_has_call(const struct plan_order *o, int64_t digest)
{
    for (uint32_t i = 0; i < o->calls_count; i++) {
        if (o->calls[i] == digest) return true;
    }
    return false;
}

void plan_order_advance(struct plan_order *o, int64_t now_ms)
{
    if (o->next_restart_ms > now_ms) return;
    o->restart_ms = later_ms(o->restart_ms, o->next_restart_ms);
    o->next_restart_ms = 0;
}
