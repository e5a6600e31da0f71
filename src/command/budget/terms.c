/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/terms.h"

#include "command/meter/usage_range.h"

#include <math.h>

#define PAST_PERIODS_MAX 100u
#define PERIOD_SCORE_OFFSET 1e15 /* a past period's score is its end minus this, which is below all credits */

/* --- The history --- */

struct bytes request_key_id(struct bytes request)
{
    for (struct bytes rest = request; rest.len > 0; rest = bytes_after(rest, 1)) {
        if (bytes_starts_with(rest, REQUEST_INFIX)) return bytes_after(rest, sizeof REQUEST_INFIX - 1);
    }
    return request;
}

/* Two first budgets may use one id. The braces that an import adds to a name do not change the hash, which is never 0.
 */
static int64_t hash_request(struct bytes request)
{
    const size_t id_at = request.len - request_key_id(request).len;
    struct key_room room;
    size_t len = 0;
    for (size_t i = 0; i < request.len && len < sizeof room.bytes; i++) {
        if (i >= id_at || (request.ptr[i] != '{' && request.ptr[i] != '}')) room.bytes[len++] = request.ptr[i];
    }
    return (int64_t)(request_id_of(bytes_of(room.bytes, len)).low >> 2) + 1;
}

void history_name_credit(struct buffer *out, const struct credit *credit)
{
    word_add(out, bytes_of_text(credit->kind));
    word_add_amount(out, credit->amount);
    word_add_integer(out, credit->end_ms);
    word_add_integer(out, hash_request(credit->request));
    word_add(out, request_key_id(credit->request));
}

bool history_parse_credit(struct bytes member, struct credit *ret_credit)
{
    ret_credit->kind = bytes_equal(word_take(&member), bytes_of_text("refund")) ? "refund" : "topup";
    const bool is_valid = word_take_amount(&member, &ret_credit->amount) &&
                          word_take_time(&member, &ret_credit->end_ms) &&
                          word_take_integer(&member, &ret_credit->hash) && ret_credit->hash != 0;
    ret_credit->request = member;
    return is_valid;
}

/* Adds the run's text. */
static void add_history(struct terms *t, double score)
{
    struct budget_run *r = t->run;
    const struct score_write write = { .kind = CHANGE_SET, .conditions = IF_ABSENT };
    (void)run_write_member(r, run_key(r, t->name, PART_HISTORY), write, buffer_view(&r->text), score);
}

static void store_past_period(struct terms *t)
{
    struct budget_run *r = t->run;
    word_add(run_text(r), bytes_of_text("period"));
    word_add_integer(&r->text, t->past.start_ms);
    word_add_integer(&r->text, t->past.end_ms);
    word_add_amount(&r->text, t->past.allowance);
    word_add_amount(&r->text, t->past.spent);
    add_history(t, (double)t->past.end_ms - PERIOD_SCORE_OFFSET);
    const struct key history = run_key(r, t->name, PART_HISTORY);
    const uint32_t count = run_count_scores(r, history, -INFINITY, 0, NULL);
    if (count > PAST_PERIODS_MAX) run_remove_first(r, history, count - PAST_PERIODS_MAX);
}

/* --- Expiring top-ups --- */

static void add_grant(struct terms *t, int64_t id, const struct credit *credit)
{
    const struct grant g = { .end_ms = credit->end_ms, .amount = credit->amount, .id = id };
    if (t->run->err == ERR_OK) (void)run_note(t->run, credits_add_grant(&t->credits, g));
}

void terms_add_credit(struct terms *t, const struct credit *credit)
{
    struct budget_run *r = t->run;
    history_name_credit(run_text(r), credit);
    add_history(t, (double)r->now_ms);
    t->have_changed = true;
    if (credit->end_ms == 0) return;
    t->exist = true;
    add_grant(t, hash_request(credit->request), credit);
    t->credits.topups_added = run_count_field(r, run_key(r, t->name, PART_SUMS), "expiring");
}

static void restore_grant(void *context, struct scored_member member)
{
    struct terms *t = context;
    struct credit credit;
    if (history_parse_credit(member.name, &credit) && credit.end_ms > t->run->now_ms &&
        credit.end_ms > t->credits.dropped_until_ms && !credits_have_grant(&t->credits, credit.hash))
        add_grant(t, credit.hash, &credit);
}

/* --- The allowance --- */

/* A stored zone that is missing is this node's fault. A granted request then goes on in the stored period. */
static bool load_zone(struct budget_run *r, const char *name, bool is_stored, struct buffer *file,
                      struct time_zone *ret_zone)
{
    char detail[METER_DETAIL_BYTES];
    const struct service *service = r->context->service;
    const enum err err = time_zone_load(bytes_of_text(name), service->ops->read_zone, file, ret_zone, detail);
    if (err != ERR_INVALID) return run_note(r, err);
    if (!is_stored) return run_refuse(r, REFUSAL_INVALID, "%s", detail);
    if (service->ops->report_missing_zone) service->ops->report_missing_zone(service->server, name);
    if (budget_step_follows_hold(r->call->step)) return false;
    return run_refuse(r, REFUSAL_NO_ZONE, "this node's tzdata lacks the budget's time zone %s; use another node", name);
}

static void apply_allowance(struct terms *t, const struct allowance *a, bool is_zone_stored)
{
    struct buffer file = { 0 };
    struct time_zone zone;
    if (load_zone(t->run, a->zone, is_zone_stored, &file, &zone))
        (void)run_note(t->run, credits_set_allowance(&t->credits, a, t->run->now_ms, &zone));
    buffer_release(&file);
    t->exist = t->have_changed = true;
}

void terms_set_allowance(struct terms *t, const struct allowance *a)
{
    apply_allowance(t, a, strcmp(a->zone, t->credits.allowance.zone) == 0);
    allowance_encode(a, run_text(t->run));
    run_write_field(t->run, run_key(t->run, t->name, PART_SUMS), bytes_of_text("allowance"), 0);
}

/* --- Loading and storing --- */

static void advance(struct terms *t, decimal lasting)
{
    struct credits *credits = &t->credits;
    const bool is_in_period = credits_are_in_period(credits, t->run->now_ms);
    if (is_in_period && (credits->count == 0 || credits->grants[0].end_ms > t->run->now_ms)) return;
    const struct jump_origin origin = credits->origin;
    struct buffer file = { 0 };
    struct time_zone zone = { 0 };
    if (is_in_period || load_zone(t->run, credits->allowance.zone, true, &file, &zone))
        t->past = credits_advance(credits, t->run->now_ms, &zone, lasting);
    t->have_changed = true;
    t->has_jumped = memcmp(&origin, &credits->origin, sizeof origin) != 0;
    buffer_release(&file);
}

/* Rule (2). It comes before the division, since the other region's costs may have been paid by what it restores. */
static void restore(struct terms *t)
{
    struct budget_run *r = t->run;
    struct field fields[] = { FIELD("allowance"), FIELD("expiring"), FIELD("origin") };
    struct buffer text = { 0 };
    struct allowance a;
    struct jump_origin o;
    int64_t added;
    (void)run_read_fields(r, run_key(r, t->name, PART_SUMS), fields, 3, &text);
    if (word_take_time(&fields[2].text, &o.start_ms) && word_take_time(&fields[2].text, &o.end_ms) &&
        word_take_amount(&fields[2].text, &o.covered_base))
        t->credits.origin = o;
    if (allowance_decode(&fields[0].text, &a) && a.period != PERIOD_NONE &&
        !allowance_equal(&a, &t->credits.allowance)) {
        const struct grant *period = credits_current_period(&t->credits);
        if (period && period->end_ms <= r->now_ms)
            t->credits.allowance = a; /* for the renewal */
        else
            apply_allowance(t, &a, true);
    }
    if (word_take_integer(&fields[1].text, &added) && added != t->credits.topups_added) {
        const struct sorted_range credits = { RANGE_BY_SCORE, .low.score = 1, .high.score = INFINITY };
        run_visit(r, run_key(r, t->name, PART_HISTORY), &credits, restore_grant, t);
        t->credits.topups_added = added;
        t->have_changed = true;
    }
    buffer_release(&text);
}

void terms_load(struct terms *t, struct bytes state, decimal spent, decimal lasting)
{
    t->exist = state.ptr != NULL;
    const enum err err = t->exist ? credits_decode(state, &t->credits) : ERR_OK;
    if (err == ERR_CORRUPT) run_refuse_stored(t->run, t->name, PART_SUMS, state, "an allowance");
    if (!run_note(t->run, err)) return;
    if (t->exist) restore(t);
    credits_divide(&t->credits, spent, lasting);
    advance(t, lasting);
}

void terms_close(struct terms *t)
{
    struct budget_run *r = t->run;
    if (r->has_written && t->exist && t->have_changed && r->call->level == CONSISTENCY_STRICT) {
        credits_encode(&t->credits, run_text(r));
        run_write_field(r, run_key(r, t->name, PART_SUMS), bytes_of_text("terms"), 0);
        word_add_integer(run_text(r), t->credits.origin.start_ms);
        word_add_integer(&r->text, t->credits.origin.end_ms);
        word_add_amount(&r->text, t->credits.origin.covered_base);
        if (t->has_jumped) run_write_field(r, run_key(r, t->name, PART_SUMS), bytes_of_text("origin"), 0);
        if (t->past.end_ms > 0) store_past_period(t);
    }
    credits_release(&t->credits);
}
